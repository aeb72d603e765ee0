-- The application's tables and functions. saas_deploy runs this.

-- The tenant of this transaction. It is never NULL, because Rowbell reads a NULL scope as "all tenants".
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
  done   boolean not null default false,
  unique (tenant, id)
);

-- A child table repeats the tenant, because a scope is a column of the changed row. The foreign key keeps it true.
create table comments (
  id      bigint generated always as identity primary key,
  tenant  text not null default current_tenant(),
  task_id bigint not null,
  body    text not null,
  foreign key (tenant, task_id) references tasks (tenant, id) on delete cascade
);
create index on comments (tenant, task_id);

-- Which webhook belongs to which tenant. Each can have ten.
create table endpoints (
  name   text primary key default gen_random_uuid(),
  tenant text not null default current_tenant() references tenants,
  nth    int not null constraint ten_endpoints_at_most check (nth <= 10),
  unique (tenant, nth)
);

alter table tasks enable row level security;
alter table comments enable row level security;
create policy own_rows on tasks to saas_app using (tenant = current_tenant());
create policy own_rows on comments to saas_app using (tenant = current_tenant());
grant select, insert, update, delete on tasks, comments to saas_app;
grant select on tenants to saas_app;

-- Values and search documents do not pass through policies, so Rowbell gives saas_app neither. The functions below
-- run as saas_deploy, and confine their caller to the current tenant.

-- Adds a webhook with values. Plain HTTP is only for trying it on this machine.
create function add_endpoint(url text) returns table (name text, secret text)
language sql security definer set search_path = pg_catalog, pg_temp as $$
  with endpoint as (
    insert into public.endpoints (nth)
    select min(n) from generate_series(1, 11) n
     where n not in (select nth from public.endpoints where tenant = public.current_tenant())
    returning *)
  select e.name, w.secret
    from endpoint e,
         rowbell.add_webhook(e.name, url, '{tasks.*,comments.*}', scope => e.tenant, options => jsonb_build_object(
           'include', array['title', 'done', 'task_id', 'body'],
           'allow_http', url ~ '^http://127[.]0[.]0[.]1:[0-9]+/')) w
$$;

-- Finds tasks by the words of their titles and comments.
create function search_tasks(words text) returns table (id bigint, title text)
language sql security definer set search_path = pg_catalog, pg_temp as $$
  select key::bigint, document ->> 'title' from rowbell.search_prefix(words, scope => public.current_tenant())
$$;

revoke execute on function add_endpoint, search_tasks from public;
grant execute on function add_endpoint, search_tasks to saas_app;
