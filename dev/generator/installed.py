"""Writes the lists of docs/setup/installed.md from the catalog of a new installation."""
import json
import re
import sys
from collections.abc import Iterable

from database import Row, query, rows

FUNCTIONS = """
  select f.proname as name, f.prosecdef as runs_as_owner, d.kind, coalesce(d.audience, '{}') as audience
    from pg_proc f left join (select distinct name, kind, audience from rowbell.function_table()) d on d.name = f.proname
   where f.pronamespace = 'rowbell'::regnamespace order by f.proname"""
RELATIONS = "select relkind as kind from pg_class where relnamespace = 'rowbell'::regnamespace"
# What each role may do beyond what every login may.
ROLES = """
  select r.rolname as name, functions.*, relations.* from pg_roles r,
         lateral (select count(*) as executes, count(*) filter (where f.prosecdef) as as_owner from pg_proc f
                   where f.pronamespace = 'rowbell'::regnamespace and has_function_privilege(r.oid, f.oid, 'execute')
                     and not has_function_privilege('public', f.oid, 'execute')) functions,
         lateral (select count(*) filter (where has_any_column_privilege(r.oid, c.oid, 'select')) as reads,
                         count(*) filter (where has_any_column_privilege(r.oid, c.oid, 'insert, update')
                                             or has_table_privilege(r.oid, c.oid, 'delete')) as writes
                    from pg_class c
                   where c.relnamespace = 'rowbell'::regnamespace and c.relkind in ('r', 'v')
                     and not has_any_column_privilege('public', c.oid, 'select')) relations
   where r.rolname ~ '^rowbell_' and r.rolname <> 'rowbell_owner' order by r.rolname"""
# One table of each form, named as the page calls that form.
TRIGGERS = """
  begin;
  set local client_min_messages = error;
  create table plain (id serial primary key);
  create table "with values" (id serial primary key, title text);
  create table partitioned (id serial primary key) partition by hash (id);
  create table part partition of partitioned for values with (modulus 1, remainder 0);
  select rowbell.publish_table('plain'), rowbell.publish_table('"with values"', '{"name": "valued", "include": ["title"]}'),
         rowbell.publish_table('partitioned');
  select jsonb_agg(t order by cardinality(t.tables) desc, t.name) from (
    select regexp_replace(g.tgname, '[0-9]+$', 'ID') as name, min(pg_get_triggerdef(g.oid)) as definition,
           bool_or(f.prosecdef) as runs_as_owner, array_agg(c.relname order by c.relname) as tables
      from pg_trigger g join pg_class c on c.oid = g.tgrelid join pg_proc f on f.oid = g.tgfoid
     where c.relnamespace = 'public'::regnamespace and not c.relispartition group by 1) t;
  rollback;"""


def table(heading: str, lines: Iterable[Iterable[object]]) -> str:
    body = "".join(f"| {' | '.join(map(str, cells))} |\n" for cells in lines)
    return f"| {heading} |\n|{'---|' * (heading.count('|') + 1)}\n{body}"


def objects(relations: list[Row], functions: list[Row]) -> str:
    kinds = [relation["kind"] for relation in relations]
    for_everybody = [f for f in functions if f["audience"] == ["everybody"]]
    return table("in the schema `rowbell` | number", [
        ("tables", kinds.count("r")),
        ("views", kinds.count("v")),
        ("functions, in SQL and PL/pgSQL", f"about {round(len(functions), -2):,}"),
        ("functions of the [public interface](../reference/sql.md)", sum(f["kind"] == "public" for f in functions)),
        ("functions that every login may execute", len(for_everybody)),
        ("those of them that run as the owner", sum(f["runs_as_owner"] for f in for_everybody)),
    ])


def trigger_cells(trigger: Row) -> tuple[str, ...]:
    (event, level), = re.findall(r" ((?:BEFORE|AFTER) .*?) ON .* FOR EACH (\w+)", trigger["definition"])
    tables = "all" if "plain" in trigger["tables"] else ", ".join(trigger["tables"])
    return (f"`{trigger['name']}`", tables, event.lower().replace(" or ", ", "), level.lower(),
            "Rowbell's owner" if trigger["runs_as_owner"] else "the writer")


def render(url: str, page: str) -> str:
    """It publishes tables and rolls them back, which uses their ids up."""
    functions = rows(url, FUNCTIONS)
    parts = {
        "objects": objects(rows(url, RELATIONS), functions),
        "triggers": table("trigger | on which tables | fires | for each | runs as",
                          map(trigger_cells, json.loads(query(url, TRIGGERS).splitlines()[-1]))),
        "roles": table("group | functions | of them as the owner | tables and views read | written",
                       ((f"`{r['name']}`", r["executes"], r["as_owner"], r["reads"], r["writes"]) for r in rows(url, ROLES))),
    }
    for name, part in parts.items():
        before, mark, rest = page.partition(f"<!-- generated: {name} -->\n")
        if not mark:
            sys.exit(f'error: docs/setup/installed.md has lost its comment "generated: {name}".')
        page = f"{before}{mark}\n{part}\n{rest[rest.index('<!-- end -->'):]}"
    return page
