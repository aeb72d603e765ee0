-- One row: the mark of the database, or NULL; why its deliveries wait, or NULL. Locks: none.
select rowbell.environment_mark() as environment, case when rowbell.is_copy() then rowbell.copy_error() end as error;
