-- Advances sequences that are behind their tables. One row for each: sequence, next. Locks: rowbell.installation, if
-- there is one.
select r.sequence::text, r.next from rowbell.raise_sequences() r;
