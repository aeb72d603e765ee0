-- Changes a subscription. $1 name, $2 changes jsonb. One row: whether it was found. Locks: its row.
select rowbell.subscription_set_as(null, $1, $2::jsonb) as found;
