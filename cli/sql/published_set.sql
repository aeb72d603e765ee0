-- Changes the given options of a published table. $1 to $9 as in publish.sql; $10 text[] the flags to unset. One row.
-- Locks: as publish.sql, if triggers must change.
select rowbell.set_published($1::oid::regclass,
         coalesce((select jsonb_object_agg(replace(replace(u, 'no-webhook', 'webhook'), '-', '_'), null::text) from unnest($10::text[]) u), '{}')
         || jsonb_strip_nulls(jsonb_build_object(
              'scope', ($2::name[])[1], 'subscope', ($2::name[])[2:], 'soft_delete', $3::name, 'watch', $4::name[], 'key', $5::name[],
              'name', $6::text, 'webhook', $7::boolean, 'capture', $8::text, 'lastval', $9::boolean)));
