-- The database as a document. $1 the name of the file, or NULL. One row: jsonb. Locks: none.
select rowbell.export($1);
