-- Raises sequences that are behind their tables.
-- Rows: one for each: sequence, next. Locks: rowbell.installation, only if one is behind.
select r.sequence::text, r.next from rowbell.raise_sequences() r
