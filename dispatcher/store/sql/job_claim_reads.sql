-- A part of a claim: whether any subscription needs rowbell.claim_values for the event `v`, as an object event or one
-- whose type has a body does. Only a claim with a domain event looks up the types.
(rowbell.may_have_document(v)
 or v.op is null and v.type_id = any ((select rowbell.body_types(@subscription_ids::int[]))::int[]))
