-- Reads a time as a user typed it. PostgreSQL's casts know the calendar and the zones. They also guess, by DateStyle
-- and timezone_abbreviations, and know words such as allballs. So they get only parts that have one meaning.
-- Parameters:
--   @age_ms  the time before now, or NULL
--   @text    the time, or NULL with an age. Without a zone, it is in UTC
-- One row: the time, the time in words, and why it is refused or NULL. A cast may raise an error of class 22.
-- Locks: none.
with typed as (
  -- `date` prints the year after the clock: "Tue Dec 1 20:00:05 CET 2026" becomes "dec 1 2026 20:00:05 cet".
  select regexp_replace(regexp_replace(lower(@text::text collate "C"), '^(mon|tue|wed|thu|fri|sat|sun)[a-z]*[, ]+', ''),
                        '^([a-z]+ +\d\d?) +(\d\d?:.*) (\d{4})\M', '\1 \3 \2') as words
), parts as (
  select t.words, regexp_replace(m[1], '[-/., ]+', '-', 'g') as day, m[2]::int as first_number,
         m[3]::int as second_number, m[4] as year, m[5] as hour, m[6] as minute, m[7] as second, m[8] as fraction,
         m[9] as half, m[10] as zone, m[11] as shift
    from typed t, regexp_match(t.words, '(?x) ^
           ( \d{4} [-/.] (?: \d\d? | [a-z]{3,9} ) [-/.] \d\d? | \d{8}
           | (\d\d?) [-/.] (\d\d?) [-/.] (\d{4})
           | (?: \d\d? [-/.\ ]+ [a-z]{3,9} | [a-z]{3,9} [-/.\ ]+ \d\d? ) [-/.,\ ]+ \d{4}
           | yesterday | today | tomorrow | epoch$ | -?infinity$ )
           (?: (?: t | [,\ ]+ ) (\d\d | \d(?!\d)) (?: :? (\d\d) (?: :? (\d\d) (?: [.,] (\d{1,9}) )? )? )?
               \s* ([ap]m\M)? )?
           \s* ([a-z]+ (?: [-/_] [a-z]+ )*)? \s* ([-+] \d\d? (?: :? \d\d )?)? $') as m
-- These have one meaning, unlike CST, IST, PST or BST. People also write CET in summer and mean CEST, so a place tells
-- the season.
), abbreviations (name, shift, place) as (
  values ('z', '+0', null), ('ut', '+0', null), ('utc', '+0', null), ('gmt', '+0', null), ('msk', '+3', null),
         ('sast', '+2', null), ('eat', '+3', null), ('pkt', '+5', null), ('hkt', '+8', null), ('sgt', '+8', null),
         ('jst', '+9', null), ('kst', '+9', null), ('awst', '+8', null), ('aest', '+10', null), ('hst', '-10', null),
         ('wet', '+0', 'Europe/Lisbon'), ('west', '+1', 'Europe/Lisbon'),
         ('cet', '+1', 'Europe/Berlin'), ('cest', '+2', 'Europe/Berlin'),
         ('eet', '+2', 'Europe/Athens'), ('eest', '+3', 'Europe/Athens'),
         ('nzst', '+12', 'Pacific/Auckland'), ('nzdt', '+13', 'Pacific/Auckland'), ('aedt', '+11', 'Australia/Sydney'),
         ('est', '-5', 'America/New_York'), ('edt', '-4', 'America/New_York'),
         ('mdt', '-6', 'America/Denver'), ('pdt', '-7', 'America/Los_Angeles')
-- This and the next are materialized, so that no cast gets a text that is refused.
), checked as materialized (
  select case when p.year is null then p.day
              else concat_ws('-', p.year, least(p.first_number, p.second_number),
                             greatest(p.first_number, p.second_number)) end as day,
         concat(coalesce(p.hour, '0'), ':', coalesce(p.minute, '00'), ':', coalesce(p.second, '00'),
                '.' || left(p.fraction, 6), p.half) as clock,
         coalesce(p.shift, a.shift, case when p.zone is null then '+0' end) as shift,
         case when p.zone like '%/%' then p.zone else a.place end as place,
         case when p.words ~ '^(\d\d?[-/. ]+(\d\d?|[a-z]{3,9})|[a-z]{3,9}[-/. ]+\d\d?)[-/., ]+\d\d?(?![\d:])'
                or p.first_number <> p.second_number and greatest(p.first_number, p.second_number) <= 12
              then 'the order of day, month and year is not clear: write the date as 2026-11-29'
              when p.zone is not null and p.shift is not null
              then 'UTC+2 is east of Greenwich to people and west to POSIX: write only the offset, as in '
                   '2026-11-29T20:00+02:00'
              when p.day is null or p.hour is null and p.shift like '-%'
              then 'expected a time (2026-11-29T20:00Z) or an age (2h)'
              when p.zone not like '%/%' and a.name is null
              then 'the name of its zone is unknown or has several meanings: write an offset (+05:30) or a place '
                   '(Asia/Kolkata)' end as refusal
    from parts p left join abbreviations a on a.name = p.zone
   where @age_ms::bigint is null
), local_time as materialized (
  select day::date + clock::time as at, place,
         extract(timezone from ('00:00' || shift)::timetz) * interval '1 second' as shift
    from checked where refusal is null
-- If the clocks change near the time, the day before and the day after have the two offsets that a place may mean.
), readings as (
  select now() - @age_ms * interval '1 millisecond' as at where @age_ms is not null
  union
  select r.at
    from local_time l, lateral (values (l.at - interval '1 day'), (l.at + interval '1 day')) as near (at),
         coalesce(l.shift, near.at - (near.at at time zone l.place at time zone 'UTC')) as tried (shift),
         lateral (select (l.at - tried.shift) at time zone 'UTC') as r (at)
   where l.place is null or r.at at time zone l.place = l.at
)
select min(at)::text, coalesce(to_char(min(at), 'FMDD FMMonth YYYY, HH24:MI:SS "UTC"'), min(at)::text),
       coalesce((select refusal from checked),
                case when count(*) = 1 then null
                     when count(*) > 1 then 'that hour comes twice there, because the clocks go back'
                     when (select shift from checked) is null
                     then 'that hour is left out there, because the clocks go forward'
                     else 'that zone''s name belongs to the other half of the year'
                end || ': write an offset such as +02:00')
  from readings;
