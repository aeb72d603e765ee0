"""A migration as a script for others to run. It knows nothing of its database, so it decides there what is pending.

A script is a list of parts, because the flags of `rowbell migrate` are known only when it is printed.
"""
from typing import Literal, NamedTuple

from steps import AFTER_BOOTSTRAP, BEGIN, LOCK_KEY, LOCK_TIMEOUT, RENEWAL_BEGIN, SETTING_NAMES, SETTINGS, Step, statement


class Part(NamedTuple):
    """See struct migration_part."""
    kind: Literal["text", "if_roles", "no_roles", "trusted", "owner"]
    text: str = ""


def parts(*pieces: str | Part) -> list[Part]:
    return [Part("text", piece) if isinstance(piece, str) else piece for piece in pieces]


SCHEMA = statement("cli/migrate/sql/migration_schema.sql")
RENEWALS = statement("cli/migrate/sql/migration_renewals.sql")
LAST_STEPS = f"{statement('cli/migrate/sql/migration_note.sql')};\n{statement('cli/migrate/sql/raise_sequences.sql')};\n"
HAS_ROLES = "current_setting('rowbell.no_roles') = 'off'"

MODE = parts("set local rowbell.no_roles = ", Part("no_roles"), ";\n",
             "set local rowbell.trusted = ", Part("trusted"), ";\n",
             "set local rowbell.owner = ", Part("owner"), ";\n",
             statement("migrations/untested_server.sql"), ";\n")

# What follows the advisory lock: the flags, whether an existing installation has roles, and verify.sql as an error.
VERIFY = parts(LOCK_TIMEOUT, *MODE, rf"""do $$ begin
  perform set_config('rowbell.no_roles', case when s.owned_by_role then 'off' else 'on' end, true) from (
{SCHEMA}) as s where s.owned_by_role or s.without_roles;
end $$;
do $verify$
declare
  problems text;
begin
  select string_agg(format('%s: %s: %s', v.place, v.problem, v.remedy), e'\n') into problems from (
{statement('migrations/verify.sql')}) as v;
  if problems is not null then
    raise exception e'rowbell: nothing of the schema was read or changed:\n%', problems;
  end if;
end $verify$;
""")

# With an older snapshot, verify.sql and the records would miss what was committed before we got the lock.
ISOLATION_CHECK = """\
if current_setting('transaction_isolation') not in ('read committed', 'read uncommitted') then
  raise exception 'rowbell: this script cannot run in a % transaction', current_setting('transaction_isolation')
    using errcode = 'invalid_transaction_state',
          hint = 'Begin the transaction with: set transaction isolation level read committed';
end if;
"""


def version_of(steps: list[Step]) -> int:
    return max(step.version for step in steps)


def plan_check(steps: list[Step]) -> str:
    """The script's form of migration_plan_check: it stops if the database has a newer or a changed migration."""
    checksums = ",".join(f"\n     {step.sha256}" for step in steps if step.kind == "tables")
    return f"""do $$
declare
  other text;
begin
  select max(name) into other from rowbell.migrations
   where version is not null and checksum <> all ('{{{checksums}}}');
  if other is not null then
    raise exception 'rowbell: this script does not know migration % of this database: \
print it again with the rowbell that applied it, or a newer one', other;
  end if;
end $$;
"""


def functions_pending(steps: list[Step]) -> str:
    """The script's form of migration_plan.functions_pending."""
    rows = ",".join(f"\n  ('{step.name}', '{step.sha256}')" for step in steps if step.kind in ("tables", "functions"))
    return f"""functions_pending := exists (values{rows}
  except select name, checksum from rowbell.migrations)
  or (select s.privileges_lost from (
{SCHEMA}) as s);
"""


def is_pending(step: Step) -> str:
    return f"not exists (select from rowbell.migrations where name = '{step.name}')"


def if_roles(*pieces: str | Part) -> list[Part]:
    return [Part("if_roles", part.text) for part in parts(*pieces)]


def for_psql(steps: list[Step]) -> list[Part]:
    """A transaction of its own, and then one for each renewal."""
    script = parts(f"-- The schema of Rowbell, version {version_of(steps)}. Run it with psql:  psql -X -f FILE\n",
                   "\\set ON_ERROR_STOP on\n", BEGIN, SETTINGS,
                   f"select pg_advisory_xact_lock({LOCK_KEY}) as locked \\gset\n", *VERIFY)
    for step in steps:
        if step.kind == "roles":
            script += if_roles(f"select {HAS_ROLES} as has_roles \\gset\n\\if :has_roles\n", step.sql, "\\endif\n")
        elif step.kind == "bootstrap":
            script += parts(step.sql, AFTER_BOOTSTRAP, plan_check(steps))
        elif step.kind == "tables":
            script += parts(f"select {is_pending(step)} as pending \\gset\n\\if :pending\n", step.sql, "\\endif\n")
        else:
            script += parts(step.sql)
    # \gexec sends each row as one command, which commits the previous transaction and begins its own.
    renewals = f"select $begin$commit;\n{RENEWAL_BEGIN}$begin$ || r.statement from (\n{RENEWALS}) r \\gexec\n"
    outdated = f"{statement('cli/migrate/sql/end_outdated_sessions.sql')};\n"
    return script + parts(LAST_STEPS, "commit;\n", RENEWAL_BEGIN, outdated, renewals, "commit;\n")


def dollar_quoted(tag: str, *pieces: str | Part) -> list[Part]:
    """Only the texts can contain the tag, because a flag's value is written without a dollar sign."""
    while any(f"${tag}" in part.text for part in parts(*pieces)):
        tag += "_"
    return parts(f"${tag}$\n", *pieces, f"${tag}$")


def execute(*statements: str | Part) -> list[Part]:
    """EXECUTE parses its text only when it runs: with our settings, and after the objects that it names were made."""
    return parts("execute ", *dollar_quoted("step", *statements), ";\n")


def block(steps: list[Step]) -> list[Part]:
    """A block of PL/pgSQL, which may be part of the caller's transaction, and leaves its settings as they were."""
    # The caller's search path is in force until the settings are ours, so these names are qualified.
    script = parts(f"""declare
  functions_pending boolean;
  renewal pg_catalog.text;
  callers_settings constant pg_catalog.jsonb := (
    select pg_catalog.jsonb_object_agg(name, pg_catalog.current_setting(name, true))
      from pg_catalog.unnest('{{{','.join(SETTING_NAMES)}}}'::pg_catalog.text[]) as name);
begin
""")
    script += parts(*execute(SETTINGS), ISOLATION_CHECK, f"perform pg_advisory_xact_lock({LOCK_KEY});\n", *execute(*VERIFY))
    for step in steps:
        if step.kind == "roles":
            script += if_roles(f"if {HAS_ROLES} then\n", *execute(step.sql), "end if;\n")
        elif step.kind == "bootstrap":
            script += parts(*execute(step.sql, AFTER_BOOTSTRAP, plan_check(steps)), functions_pending(steps))
        elif step.kind == "tables":
            script += parts(f"if {is_pending(step)} then\n", *execute(step.sql), "end if;\n")
        elif step.kind == "functions":
            script += parts("if functions_pending then\n", *execute(step.sql), "end if;\n")
        else:
            script += execute(step.sql)
    # Writers would wait for a changed sequence until the caller commits, so the sequences are left to the dispatchers.
    return script + parts(*execute(LAST_STEPS), f"""for renewal in execute $renewals$select r.statement from (
{RENEWALS}) r where r.of_tables$renewals$ loop
  execute renewal;
end loop;
perform set_config(key, value, true) from jsonb_each_text(callers_settings) where value is not null;
end
""")


def for_package(steps: list[Step]) -> list[Part]:
    """One statement that runs the block, unless the schema is as new or newer.

    The version comes from the comment of migration_note.sql: reading the catalog needs no privilege, and runs no code
    of the schema. The caller's next statements will run that code, so a schema that stays is checked as at a login.
    """
    look = f"""declare
  callers_path constant pg_catalog.text := pg_catalog.current_setting('search_path');
  is_current boolean;
begin
set local search_path = pg_catalog, pg_temp;
is_current := exists (
  select from pg_class c, regexp_matches(obj_description(c.oid, 'pg_class'), '^([0-9]+)_', 'gn') as applied (version)
   where c.relnamespace = to_regnamespace('rowbell') and c.relname = 'migrations'
     and applied.version[1]::int >= {version_of(steps)});
if is_current then
{statement('common/db/sql/schema_check.sql')};
end if;
perform set_config('search_path', callers_path, true);
if is_current then
  return;
end if;
"""
    return parts("do ", *dollar_quoted("install", look, *block(steps), ";\nend\n"), ";")
