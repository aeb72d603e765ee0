-- Declares a type, or changes one. NULL keeps what it has.
-- Parameters:
--   @type
--   @description
--   @webhook
-- Locks: the type's row; for a new type, the publication lock. Index: event_types_type_key.
select rowbell.declare_type(@type, coalesce(@description, l.description), coalesce(@webhook::boolean, l.webhook))
  from (select) always
  left join rowbell.list_types(types => array[@type]) l on l.type = @type;
