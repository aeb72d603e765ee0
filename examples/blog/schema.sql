-- The blog's tables. dev/up runs this file at each start.
set client_min_messages = warning;
create table if not exists posts (
  id         text primary key,
  tenant     text not null,
  title      text not null,
  updated_at timestamptz not null default now()
);
alter table posts add column if not exists created_at timestamptz not null default now();
create table if not exists comments (
  id      bigint generated always as identity primary key,
  post_id text not null references posts on update cascade on delete cascade,
  body    text not null
);
create index if not exists comments_of_post on comments (post_id);
-- Dispatchers read these tables for the search index and for the partner's objects.
grant select on posts, comments to rowbell_dispatcher;
