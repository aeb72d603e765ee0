-- The blog's tables. dev/up runs this file at each start.
set client_min_messages = warning;
-- The samples come only with the table, so that a deleted one stays deleted.
do $$
begin
  if to_regclass('posts') is null then
    create table posts (
      id         text primary key,
      tenant     text not null,
      title      text not null,
      updated_at timestamptz not null default now()
    );
    insert into posts (id, tenant, title) values
      ('p1', 'acme', 'A first post'), ('p2', 'acme', 'A second post'), ('p3', 'globex', 'A third post');
  end if;
end $$;
alter table posts add column if not exists created_at timestamptz not null default now();
create table if not exists comments (
  id      bigint generated always as identity primary key,
  post_id text not null references posts on update cascade on delete cascade,
  body    text not null
);
-- The page chooses this key, so that a repeated request adds no second comment.
alter table comments add column if not exists key uuid unique;
create index if not exists comments_of_post on comments (post_id);
-- Dispatchers read these tables for the search index and for the partner's objects.
grant select on posts, comments to rowbell_dispatcher;
