-- Indexes, builders and trackers tell the reader of documents what to read in a type of its own.
-- compatible_from: 68
-- Runs once, as the schema's owner, in one transaction.

create type rowbell.reading as (
  owner       name,
  columns     text[],
  names       text[],
  tree        jsonb,
  joins       text[],
  scope_node  int,
  whole_scope boolean,
  links       text[],
  links_given boolean,
  inputs      text[],
  computes_by regproc,
  computed    jsonb,
  checked     oid[]
);

alter type rowbell.object_plan
  drop attribute reader,
  add attribute name text,
  add attribute reading rowbell.reading,
  add attribute condition jsonpath,
  add attribute condition_columns text[],
  add attribute condition_sides text[];

alter type rowbell.object_change
  add attribute was_poisoned boolean,
  add attribute has_departed boolean,
  add attribute slow_member text;

create type rowbell.built_object as (
  seq         bigint,
  occurred_at timestamptz,
  type_id     int,
  scope       text,
  subject     text,
  data        jsonb,
  document    jsonb,
  sources     jsonb,
  cause       bigint,
  has_context boolean,
  note        text
);
