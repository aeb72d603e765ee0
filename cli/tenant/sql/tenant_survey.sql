-- What the source of a move has of a scope.
-- Parameters:
--   @scope
-- One row: the survey (JSON), the id of an earlier move or NULL, timers, schedules. Locks: none. Index: timers_turn.
select s.survey, s.survey ->> 'move' as move, s.survey -> 'timers' as timers, s.survey -> 'schedules' as schedules
  from rowbell.tenant_survey(@scope::text) as s (survey);
