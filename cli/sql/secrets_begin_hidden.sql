-- Makes an upgraded installation seal headers and secret URLs. Fails beside an older dispatcher.
-- One empty row. Locks: the row of sealing_deferred.
select rowbell.hidden_sealing_begin();
