-- Makes the database the original. One row: its mark, or NULL. Locks: see schema/housekeeping/home.sql.
select rowbell.environment_claim() as environment;
