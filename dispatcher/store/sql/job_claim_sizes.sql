-- A part of a claim: the stored size of the row values of `found`. It runs only if some job needs its values.
value_sizes as (select rowbell.values_sizes(array_agg(f.event_seq)) as by_seq from found f),
