-- The mark of the database. One row; NULL if it has none. Locks: none.
select rowbell.environment_mark() as environment;
