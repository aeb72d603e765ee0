"""Renders schema/samples.md: a call of each function that writes SQL, with its output."""
import json
import re
import sys
import textwrap
from pathlib import Path

from database import query

SCHEMA = Path(__file__).resolve().parents[2] / "schema"
BUILDER = re.compile(r"^create (?:or replace )?function rowbell\.(\w+_sql|capture_body)\(", re.M)
LINE_WIDTH = 120

# Only built-in types, because their OIDs are the same in every database.
EXAMPLE = """\
create table tags (name text primary key, tenant int, hidden boolean);
create table users (id int primary key, age int);
create table posts (id int primary key, user_id int references users, likes int);
create table stock (id int primary key, amount int);
create table orders (id int primary key, status text, total int);
select rowbell.publish('tags', scope => 'tenant', soft_delete => 'hidden', watch => '{name}');
select rowbell.publish('users');
select rowbell.publish('posts');
select rowbell.publish_table('stock', '{"include": ["amount"], "context": true}');
select rowbell.publish_table('orders', '{"include": ["total"], "watch": ["status", "total"], "net": true}');
select rowbell.add_index('feed', '{posts.*}',
  options => '{"target": "postgres", "columns": ["likes"], "join": ["users.age"]}');
create table lines (id int primary key, order_id int references orders, amount int);
select rowbell.publish_table('lines', '{"include": ["order_id"]}'), rowbell.set_stream(false);
select rowbell.declare_type('order.large'), rowbell.set_type_source('order.large',
  '{"from": "orders", "columns": ["total"], "join": ["lines.amount"], "condition": "$.new.total > 99"}');"""

NAMES = """\
from rowbell.published_named('tags') as tags, rowbell.published_named('users') as users,
     rowbell.published_named('posts') as posts, rowbell.published_named('stock') as stock,
     rowbell.published_named('orders') as orders, rowbell.subscriptions as feed, pg_attribute as age,
     rowbell.index_reading(feed, posts) as reading, rowbell.object_types as large
where feed.name = 'feed' and age.attrelid = 'users'::regclass and age.attname = 'age'"""

HEADER = f"""\
# Samples of the generated SQL

Each function that writes SQL, with a call and its output. Long lines are wrapped. `dev/generate` writes this page from
the calls in [`samples.py`](../dev/generator/samples.py). [`capture_body`](#capture_body) shows the whole trigger function
for an UPDATE, without row values (`users`) and with them (`stock`).

## The example

```sql
{EXAMPLE}
```

Each call runs as `select rowbell.CALL`, followed by:

```sql
{NAMES}
```"""

CALLS = (
    "builder_loop_sql('CHANGES', ' CLAUSES')",
    "builder_read_sql((rowbell.object_plans(large.subscription_id))[1], alone => true)",
    "builder_sql(large.subscription_id, alone => false)",
    "backup_grants_sql('backup')",
    "capture_adapt_sql(tags, 'update')",
    "capture_body(stock, 'update')",
    "capture_body(users, 'update')",
    "capture_check_sql(stock)",
    "capture_context_sql(stock, 'insert into rowbell.events ...')",
    "capture_cursors_sql(users)",
    "capture_deleted_sql(tags, 'delete', '{7}', '{}')",
    "capture_end_sql(tags)",
    "capture_entry_sql(stock, 'update')",
    "capture_event_key_sql(posts, 'r')",
    "capture_events_sql(users, 'delete')",
    "capture_gone_sql(tags, 'r')",
    "capture_image_sql(tags, 'r')",
    "capture_key_sql(tags.relation, tags.key, 'r')",
    "capture_keyless_sql(users)",
    "capture_moved_sql(users)",
    "capture_queries_sql(users, 'update')",
    "capture_unusual_sql()",
    "capture_name_sql(users.relation)",
    "capture_needs_sql(tags)",
    "capture_overlap_sql(stock, 'create')",
    "capture_pairing_sql(users, false)",
    "capture_rows_sql(users, 'create')",
    "capture_scope_sql(tags, 'r')",
    "capture_scopes_sql(users, 'delete')",
    "capture_shared_sql(stock)",
    "capture_side_sql(users, 'new')",
    "capture_stays_sql(users, 'o', 'n')",
    "capture_steps_sql(orders, 'select ...')",
    "capture_stranger_sql(users, true)",
    "quiet_probe_sql(orders.id, orders.relation, 'UPDATE')",
    "capture_subject_sql(posts, 's.key')",
    "capture_text_sql(age, 'r.age')",
    "capture_truncate_sql(users)",
    "capture_unfit_sql(tags, 'r')",
    "capture_updated_rows_sql(users)",
    "capture_value_image_sql(orders, 'r')",
    "capture_value_pairing_sql(stock, 'update')",
    "capture_value_rows_sql(stock, 'create')",
    "capture_value_side_sql(stock, 'create', 'old', 'KEY')",
    "capture_value_updated_rows_sql(orders)",
    "capture_value_updated_rows_sql(stock)",
    "capture_values_before_sql(stock, 'o', 'n')",
    "capture_values_declare_sql(stock, 'update')",
    "capture_values_sql(stock, 'r')",
    "column_bytes_sql('text'::regtype, 'r.name')",
    "column_json_sql('text'::regtype, 'r.name')",
    "compute_query_sql(rowbell.compute_parse('select count(*) from public.tags where name = new.status', 'public'), "
    "orders, false)",
    "document_sql(reading, posts, '$1')",
    "documents_sql(rowbell.reading_of(current_user, '{}'), users)",
    """join_scope_sql(jsonb_populate_record(reading, '{"whole_scope": true}'), """
    "jsonb_populate_record(posts, jsonb_build_object('subscope', array['id'])), null)",
    "join_links_sql(users.relation, '{id}', '{[7],[8]}')",
    "join_fits_sql('BYTES')",
    "join_list_sql('r.{name} as l{place}', '{a,b}')",
    "json_object_sql(array['$$id$$, r.id', '$$likes$$, r.likes'])",
    "join_match_sql('{owner_id,owner_type}', 'parent', '{id}', 'Post')",
    """former_document_sql(jsonb_populate_record(reading, jsonb_build_object(
                           'links_given', true, 'tree', reading.tree || '{"ways": [2, 2], "call": "CALL", "guard": "GUARD"}')), posts)""",
    "join_former_sql(reading, array[posts, users], 2, 'MATCHES', 'ALIVE', 'PRESENT', false)",
    "join_links_given_sql(posts, '{id}', true)",
    "join_object_sql(reading, array[posts, users], 1)",
    "join_parents_sql(reading, posts, 2, null)",
    "key_values_sql(users, '$1')",
    "row_alive_sql(tags)",
    "row_key_columns_sql(users)",
    "row_scope_sql(tags)",
    "stamp_sql('{users}', array[current_user], null, null)",
    "table_page_sql(users, true, 'public.users', '')",
    """whole_digest_sql(jsonb_populate_record(reading, jsonb_build_object(
                        'tree', jsonb_set(reading.tree, '{joined,1,whole}', 'true'))), array[posts, users], 1)""",
)


def run_calls(url: str) -> dict[str, str]:
    """The output of each call. The example is rolled back, but its ids are used up, so the database must be new."""
    calls = ", ".join(f"rowbell.{call}" for call in CALLS)
    printed = query(url, f"""begin; set local client_min_messages = error; {EXAMPLE}
                             select to_json(array[{calls}]) {NAMES}; rollback;""")
    return dict(zip(CALLS, json.loads(printed.splitlines()[-1])))


def wrap(sql: str) -> str:
    # Plans and OIDs differ from one database to the next.
    sql = re.sub(r"""E?'(\{")?\(1,(?:[^']|'')*'""", lambda plan: "PLANS" if plan[1] else "PLAN", sql)
    sql = re.sub(r"\d{5,}(?='?::(oid|regclass))|(?<=trusted\(')\d+|(?<=accepted\(')\d+", "OID", sql)
    lines = []
    for line in textwrap.dedent(sql).strip("\n").splitlines():
        indent = " " * (len(line) - len(line.lstrip()) + 4)
        # A quoted name or text stays on one line.
        line = re.sub(r""""[^"]*"|'[^']*'""", lambda quoted: quoted[0].replace(" ", "\0"), line)
        lines.append(textwrap.fill(line, LINE_WIDTH, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False))
    return "\n".join(lines).replace("\0", " ")


def render(url: str) -> str:
    outputs = run_calls(url)
    blocks = [HEADER]
    for path in sorted(SCHEMA.glob("*/*.sql")):
        builders = BUILDER.findall(path.read_text())
        if builders:
            blocks.append(f"## {path.relative_to(SCHEMA)}")
        for builder in builders:
            calls = [call for call in CALLS if call.startswith(f"{builder}(")]
            if not calls or not all(outputs[call] for call in calls):
                sys.exit(f"error: rowbell.{builder} has no sample. Give it a call that returns SQL in dev/generator/samples.py.")
            blocks.append(f"### {builder}")
            blocks += [f"`{call}`\n\n```sql\n{wrap(outputs[call])}\n```" for call in calls]
    return "\n\n".join(blocks) + "\n"
