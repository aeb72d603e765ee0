-- Finds the customers of tokens that this process has not seen yet.
-- Parameters:
--   @tokens  separated by spaces
-- Rows, in the order of the tokens: the customer's key, or NULL if the token is not valid.
-- Locks: none. Index: that of the tokens' digests.
select (select r.customer_key from rowbell.portal_request(t.token, 'get_session', '{}', null, null) r)
  from string_to_table(@tokens::text, ' ') with ordinality t(token, place)
 order by t.place;
