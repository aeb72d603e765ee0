-- Sets the body of a type, and checks it against the type's schema.
-- Parameters:
--   @type
--   @body  the text null removes it
-- Locks: the type's rows; for its first body, the webhooks that get it and the publication lock.
-- Index: event_types_type_key.
select rowbell.set_type_body(@type, nullif(@body, 'null'));
