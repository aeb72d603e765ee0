-- One row: true if no table is published and no type is declared. Locks: none. Index: none, it stops at the first.
select not exists (select from rowbell.published)
   and not exists (select from rowbell.event_types t
                    where t.published_id is null and not starts_with(t.type, 'rowbell.')) as unused;
