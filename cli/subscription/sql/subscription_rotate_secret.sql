-- A new secret for an endpoint.
-- Parameters:
--   @name
--   @grace_ms
--   @secret    as it is stored, or NULL: the database makes it
-- One row: the secret that the database made, or NULL; when the old ones end if they get the grace; the time.
-- Locks: the subscription.
select rowbell.rotate_secret(@name, @grace_ms::bigint * interval '1 millisecond', @secret) as secret,
       now() + @grace_ms::bigint * interval '1 millisecond' as old_until, now();
