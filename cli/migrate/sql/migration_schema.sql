-- Checks the schema, its owner, the migrations table, and the caller's right to create a schema. missing_grant: the
-- grant that the caller needs to become the schema's owner, or NULL. One row. Locks: none. Reads only the catalog,
-- because an untrusted role may own these objects.
-- without_roles: Rowbell was installed with --no-roles. The schema's owner tells that in every version.
-- privileges_lost: PUBLIC has other rights than closed.sql gave it, as after a restore without privileges. An internal
-- and a public function stand for all.
-- may_use_roles: the caller can create the groups and become rowbell_owner, or an administrator has done that for it.
-- Before PostgreSQL 16, CREATEROLE could also join an existing rowbell_owner, which may own other teams' installations.
select n.nspname is not null as schema_exists,
       coalesce(pg_get_userbyid(n.nspowner) = 'rowbell_owner', false) as owned_by_role,
       exists (select from pg_class c where c.relnamespace = n.oid and c.relname = 'migrations') as recorded,
       exists (select from pg_class c where c.relnamespace = n.oid and c.relname = 'installation') as has_tables,
       current_user as who,
       has_database_privilege(current_database(), 'create') as may_create,
       case when not pg_has_role(n.nspowner, case when has_options then 'set' else 'member' end)
            then format('grant %s to %I%s', n.nspowner::regrole, current_user,
                        case when has_options then ' with set true' else '' end) end as missing_grant,
       exists (select from pg_class c where c.relnamespace = n.oid and c.relname = 'migrations')
         and pg_get_userbyid(n.nspowner) <> 'rowbell_owner' as without_roles,
       exists (select from pg_proc f
                where f.pronamespace = n.oid and f.proname in ('caller_of', 'caller_ticket')
                  and has_function_privilege('public', f.oid, 'execute') = (f.proname = 'caller_of'))
         as privileges_lost,
       (select case when to_regrole('rowbell_owner') is null then r.rolsuper or r.rolcreaterole
                    when not has_options then pg_has_role(to_regrole('rowbell_owner'), 'member')
                    else pg_has_role(to_regrole('rowbell_owner'), 'set, member with admin option') end
          from pg_roles r where r.rolname = current_user) as may_use_roles
  from (values (current_setting('server_version_num')::int >= 160000)) as since_16 (has_options)
  left join pg_namespace n on n.nspname = 'rowbell';
