-- The application's tables and functions. saas_deploy runs this.

-- The tenant of this transaction. Raises an error if none is set.
create function current_tenant() returns text language plpgsql stable as $$
begin
  if coalesce(current_setting('saas.tenant', true), '') = '' then
    raise exception 'no tenant is set';
  end if;
  return current_setting('saas.tenant');
end $$;

create table tenants (
  name  text primary key,
  token text not null unique default gen_random_uuid()   -- stands in for your sign-in
);

create table tasks (
  id     bigint generated always as identity primary key,
  tenant text not null default current_tenant() references tenants,
  title  text not null,
  done   boolean not null default false
);
create index on tasks (tenant, id);

-- A comment needs no tenant column: it reaches webhooks, search and the live page as a part of its task.
create table comments (
  id      bigint generated always as identity primary key,
  task_id bigint not null references tasks on delete cascade,
  body    text not null
);
create index on comments (task_id);

alter table tasks enable row level security;
alter table comments enable row level security;
create policy own_rows on tasks to saas_app using (tenant = current_tenant());
create policy own_rows on comments to saas_app using (exists (select from tasks t where t.id = task_id));
grant select, insert, update, delete on tasks, comments to saas_app;
grant select on tenants to saas_app;

-- Values and search documents do not pass through policies, so Rowbell gives saas_app neither. The functions below
-- run as saas_deploy, and confine their caller to the current tenant.

-- Makes a link to the portal, where the tenant manages its webhooks. Plain HTTP is only for trying it on this machine.
-- Undelivered events expire, so that an abandoned endpoint does not fill the disk.
create function webhook_portal() returns text
language sql security definer set search_path = pg_catalog, pg_temp as $$
  select link from rowbell.portal_link('http://127.0.0.1:8090', public.current_tenant(), '{task.changed,task.done}',
    options => '{"max_endpoints": 10, "expire_after": "5 days", "allow_http": true}')
$$;

-- Finds tasks by the words of their titles and comments.
create function search_tasks(words text) returns table (id bigint, title text)
language sql security definer set search_path = pg_catalog, pg_temp as $$
  select key::bigint, document ->> 'title' from rowbell.search_prefix(words, scope => public.current_tenant())
$$;

revoke execute on function webhook_portal, search_tasks from public;
grant execute on function webhook_portal, search_tasks to saas_app;
