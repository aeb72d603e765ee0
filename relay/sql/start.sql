-- Where the search for waiting events starts after connecting: 0, unless vacuum is behind. Rows: one. Locks: none.
-- Index: subscription_state_pkey.
select rowbell.events_start()
