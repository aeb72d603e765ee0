"""Renders schema/tables.sql from the catalog of a migrated database."""
import re
import sys
import textwrap

from database import Row, rows

HEADER = """\
-- The present tables and types, for reading. dev/generate writes this file from a migrated database, and nothing loads it.
-- To change one, add a migration. To change a comment, edit schema/base/comments.sql.
-- docs/reference/sql.md says which tables are public.
"""
# The table's comment in the database holds data.
MIGRATIONS_COMMENT = "The files that `rowbell migrate` has applied. The table's comment repeats them for dumps without data."
LINE_WIDTH = 140
CODE_WIDTH = 54  # a longer column has its comment on the next line

TABLES = """
  select c.oid, c.relname as name, c.relkind = 'c' as is_type, c.reloptions as options, c.relreplident = 'f' as identity_full,
         coalesce(obj_description(c.oid, 'pg_class'), obj_description(c.reltype, 'pg_type')) as comment
    from pg_class c where c.relnamespace = 'rowbell'::regnamespace and c.relkind in ('r', 'p', 'c')
   order by is_type, c.relname = 'migrations', c.oid"""
COLUMNS = """
  select a.attrelid as table, a.attnum as number, quote_ident(a.attname) as name, a.attnotnull as not_null,
         format_type(a.atttypid, a.atttypmod) as type, a.attidentity as identity,
         pg_get_expr(d.adbin, d.adrelid, true) as default, col_description(a.attrelid, a.attnum) as comment
    from pg_attribute a join pg_class c on c.oid = a.attrelid
    left join pg_attrdef d on d.adrelid = a.attrelid and d.adnum = a.attnum
   where c.relnamespace = 'rowbell'::regnamespace and a.attnum > 0 and not a.attisdropped order by a.attnum"""
CONSTRAINTS = """
  select k.conrelid as table, k.conkey as columns, pg_get_constraintdef(k.oid, true) as definition, i.reloptions as options
    from pg_constraint k left join pg_class i on i.oid = k.conindid and k.contype in ('p', 'u')
   where k.connamespace = 'rowbell'::regnamespace and k.contype in ('p', 'u', 'f', 'c', 'x')
   order by position(k.contype::text in 'pufcx'), k.conname"""
INDEXES = """
  select i.indrelid as table, pg_get_indexdef(i.indexrelid, 0, true) as definition
    from pg_index i join pg_class c on c.oid = i.indexrelid
   where c.relnamespace = 'rowbell'::regnamespace
     and not exists (select from pg_constraint k where k.conindid = i.indexrelid and k.conrelid = i.indrelid)
   order by c.relname"""


def tidy(sql: str) -> str:
    """PostgreSQL's rendering, in the style of our own SQL. Quoted text stays as it is."""
    def unquoted(text: str) -> str:
        text = re.sub(r"\s+", " ", text.lower())
        text = re.sub(r"^::\w+(\[\])?| using btree| not valid", "", text)  # the cast of a literal comes first
        text = text.replace("timestamp with time zone", "timestamptz")
        return re.sub(r"\binteger\b", "int", text)

    pieces = re.split(r"""('[^']*'|"[^"]*")""", sql)
    text = "".join(piece if i % 2 else unquoted(piece) for i, piece in enumerate(pieces))
    return re.sub(r"= any \(array\[(.*?)\]\)", r"in (\1)", text)


def storage(row: Row) -> str:
    return f" with ({', '.join(row['options']).replace('=', ' = ')})" if row["options"] else ""


def column_definition(column: Row, constraints: list[Row]) -> str:
    own = [re.sub(r"^(PRIMARY KEY|UNIQUE) \(.*?\)|^FOREIGN KEY \(.*?\) ", r"\1", k["definition"]) + storage(k)
           for k in constraints if k["columns"] == [column["number"]]]
    words = [column["type"]]
    if column["identity"]:
        words.append(f"generated {'always' if column['identity'] == 'a' else 'by default'} as identity")
    elif column["not_null"] and not any(k.startswith("PRIMARY KEY") for k in own):
        words.append("not null")
    if column["default"]:
        words.append(f"default {column['default']}")
    return tidy(" ".join(words + own))


def table_definition(table: Row, columns: list[Row], constraints: list[Row], indexes: list[Row]) -> str:
    name = f"rowbell.{table['name']}"
    comment = MIGRATIONS_COMMENT if table["name"] == "migrations" else table["comment"]
    missing = [f"{name}.{c['name']}" for c in columns if not c["comment"]] + ([] if comment else [name])
    if missing:
        sys.exit(f"error: no comment for {', '.join(missing)}. Add it to schema/base/comments.sql.")

    name_width = max(len(c["name"]) for c in columns)
    items = [(f"  {c['name']:{name_width}} {column_definition(c, constraints)}", c["comment"]) for c in columns]
    items += [(f"  {tidy(k['definition'])}{storage(k)}", "") for k in constraints if len(k["columns"] or []) != 1]

    lines = [f"-- {line}" for line in textwrap.wrap(comment, LINE_WIDTH - 3)]
    lines.append(f"create type {name} as (" if table["is_type"] else f"create table {name} (")
    for number, (code, note) in enumerate(items, 1):
        code += "," if number < len(items) else ""
        if len(code) > CODE_WIDTH:
            lines += textwrap.wrap(code, LINE_WIDTH, subsequent_indent=" " * (name_width + 5), break_on_hyphens=False)
            code = ""
        for line in textwrap.wrap(note, LINE_WIDTH - CODE_WIDTH - 5):
            lines.append(f"{code:{CODE_WIDTH}}  -- {line}")
            code = ""
        lines += [code] if code else []
    lines.append(f"){storage(table)};")
    lines += [f"{tidy(index['definition'])};" for index in indexes]
    lines += [f"alter table {name} replica identity full;"] if table["identity_full"] else []
    return "\n".join(lines) + "\n"


def render(url: str) -> str:
    parts = [rows(url, sql) for sql in (COLUMNS, CONSTRAINTS, INDEXES)]
    return "\n".join([HEADER] + [
        table_definition(table, *([row for row in part if row["table"] == table["oid"]] for part in parts))
        for table in rows(url, TABLES)])
