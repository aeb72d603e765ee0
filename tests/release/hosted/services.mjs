// The logins and owners of hosted services, as their manuals describe them (docs/setup/hosted.md, "References").
// `main` is the login that the team gets, and `postgres` the provider's own superuser.
//   roles      what the provider makes in the server
//   owner      the owner of the database
//   inside     what the provider makes in the database
//   tablesOf   the owner of the application's tables, if it is not `main`

const SUPABASE = {
  roles: `create role anon; create role authenticated; create role service_role bypassrls; create role supabase_auth_admin;
    create role main login createrole createdb replication bypassrls in role anon, authenticated, service_role, pg_monitor`,
  owner: 'main',
  inside: `create schema auth authorization supabase_auth_admin create table users (id uuid primary key);
    grant usage on schema auth to main; grant all on auth.users to main;
    ${['tables', 'sequences', 'functions'].map(kind => `alter default privileges for role main in schema public
      grant all on ${kind} to anon, authenticated, service_role;`).join('')}`,
};

export const SERVICES = {
  'RDS': {
    roles: `create role rds_superuser in role pg_monitor, pg_signal_backend;
      create role main login createrole createdb in role rds_superuser`,
    owner: 'main',
  },
  'Cloud SQL': {
    roles: `create role cloudsqlsuperuser createrole createdb in role pg_monitor, pg_signal_backend;
      create role main login createrole createdb in role cloudsqlsuperuser`,
    owner: 'cloudsqlsuperuser',
  },
  'Azure': {
    roles: `create role azure_pg_admin in role pg_monitor, pg_signal_backend;
      create role main login createrole createdb in role azure_pg_admin`,
    owner: 'main',
    inside: 'alter schema public owner to azure_pg_admin',
  },
  'Supabase': SUPABASE,
  'Supabase with Prisma': {
    ...SUPABASE,
    inside: `${SUPABASE.inside} create role prisma login bypassrls createdb role main; grant all on schema public to prisma`,
    tablesOf: 'prisma',
  },
  'Neon': {
    roles: `create role neon_superuser createrole createdb bypassrls in role pg_read_all_data, pg_write_all_data, pg_monitor;
      create role main login createrole createdb replication bypassrls in role neon_superuser`,
    owner: 'main',
  },
};
