-- Notes which events each batch had, so that a customer can find their attempts by the batch's id.
-- Parameters:
--   @subscription_ids  all parameters are arrays with an element for each batch
--   @batch_ids
--   @seqs              each is an array, as text
-- Rows: an empty one. Locks: the row of a batch that was sent before. Indexes: the keys of subscriptions and
-- endpoint_batches.
select rowbell.batches_note(@subscription_ids::int[], @batch_ids::text[], @seqs::text[]);
