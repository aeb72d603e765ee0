-- Which of the tables in `relations` are a framework's, and what they hold: migrations or sessions. It is a part of
-- rowbell.framework_tables, and of init, which runs without the schema.
--
-- An application's own table can have a common name such as sessions, so there the columns decide: the table must have
-- `columns`, and no others if `has_no_others` is true. Names are compared without case and underscores.
with listed (holds, names, columns, has_no_others) as (
  select 'migrations', array[
    'schema_migrations',                                    -- Rails, Ecto, golang-migrate, dbmate, Sequel
    'ar_internal_metadata',                                 -- Rails
    'django_migrations', 'alembic_version', '_yoyo_migration', '_yoyo_log', '_yoyo_version', 'yoyo_lock', 'aerich',
    'flyway_schema_history', 'play_evolutions', 'play_evolutions_lock',
    'databasechangelog', 'databasechangeloglock',           -- Liquibase
    '_prisma_migrations', 'knex_migrations', 'knex_migrations_lock', 'typeorm_metadata', 'SequelizeMeta',
    'SequelizeData', '__drizzle_migrations', 'kysely_migration', 'kysely_migration_lock', 'mikro_orm_migrations',
    'pgmigrations', 'adonis_schema', 'adonis_schema_versions',
    '__EFMigrationsHistory',
    'goose_db_version', 'gorp_migrations', 'atlas_schema_revisions', 'bun_migrations', 'bun_migration_locks',
    '_sqlx_migrations', '__diesel_schema_migrations', 'seaql_migrations', 'refinery_schema_history',
    'doctrine_migration_versions', 'phinxlog'], '{}'::text[], false
  union all values
    ('migrations', '{migrations}'::text[], '{id, migration, batch}'::text[], true),               -- Laravel
    ('migrations', '{migrations}', '{id, timestamp, name}', true),                                -- TypeORM
    ('migrations', '{migrations}', '{id, name, run_on}', true),                                   -- db-migrate
    ('migrations', '{migrations}', '{id, name, hash, executed_at}', true),                        -- postgres-migrations
    ('migrations', '{schema_version, schema_info, data_migrations}', '{version}', true),          -- tern, Sequel, Rails
    ('migrations', '{schema_version}', '{installed_rank, checksum}', false),                      -- Flyway before 5
    ('migrations', '{SchemaVersions}', '{SchemaVersionsId, ScriptName, Applied}', true),          -- DbUp
    ('migrations', '{VersionInfo}', '{Version, AppliedOn, Description}', true),                   -- FluentMigrator
    ('sessions', '{django_session, spring_session, spring_session_attributes, ci_sessions}', '{}', false),
    ('sessions', '{authtoken_token}', '{}', false)                                                -- Django REST
  union all
  select 'sessions', '{session, sessions, user_session, user_sessions, http_sessions}', s.* from (values
    ('{sid, sess}'::text[], false),                                           -- connect-pg-simple, connect-session-knex
    ('{sid, expires, data}', false),                                          -- connect-session-sequelize
    ('{sid, expires_at, data}', false),                                       -- prisma-session-store
    ('{id, expired_at, json}', false),                                        -- connect-typeorm
    ('{session_token, expires}', false),                                      -- Auth.js
    ('{token, expires_at, ip_address, user_agent}', false),                   -- Better Auth
    ('{id, user_id, expires_at}', true),                                      -- Lucia
    ('{payload, last_activity}', false),                                      -- Laravel
    ('{sess_id, sess_data}', false),                                          -- Symfony
    ('{id, session_id, data, created_at, updated_at}', true),                 -- activerecord-session_store
    ('{id, user_id, ip_address, user_agent, created_at, updated_at}', true),  -- Rails 8
    ('{id, session_id, data, expiry}', true),                                 -- Flask-Session
    ('{token, data, expiry}', true),                                          -- SCS
    ('{key, data, expires_on}', false),                                       -- pgstore
    ('{id, data, expiry_date}', true)) s),                                    -- tower-sessions
known as materialized (
  select replace(lower(n collate "C"), '_', '') as name, l.holds, l.has_no_others,
         array(select replace(lower(c collate "C"), '_', '') from unnest(l.columns) as c) as columns
    from listed l cross join unnest(l.names) as n),
given as materialized (
  select r as oid, (select replace(lower(c.relname), '_', '') from pg_class c where c.oid = r) as name
    from unnest(relations) as r)
select distinct g.oid, k.holds
  from given g join known k on k.name = g.name
 where (select coalesce(array_agg(replace(lower(a.attname), '_', '')), '{}') @> k.columns
               and (not k.has_no_others or count(*) = cardinality(k.columns))
          from pg_attribute a where a.attrelid = g.oid and a.attnum > 0 and not a.attisdropped)
