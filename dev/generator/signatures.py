"""Puts the signatures of each function below its heading in docs/reference/sql.md."""
import re
import sys

from database import Row, rows

FUNCTIONS = """
  select proname as name, pg_get_function_arguments(oid) as arguments, pg_get_function_result(oid) as result,
         has_function_privilege('rowbell_app', oid, 'execute')
           and not has_function_privilege('public', oid, 'execute') as for_applications
    from pg_proc where pronamespace = 'rowbell'::regnamespace order by arguments"""


def signature(function: Row) -> str:
    form = "rowbell.{name}({arguments})\n  returns {result}\n" if function["result"] else "call rowbell.{name}({arguments})\n"
    text = re.sub(r"\bIN ", "", form.format(**function))  # only a procedure's arguments have a mode
    text = re.sub(r", (kept|ticket) \w+ DEFAULT rowbell\.\w+\(\)", "", text)  # internal arguments
    text = text.replace("timestamp with time zone", "timestamptz")
    text = re.sub(r"::[\w ]+(\[\])?", "", text).replace(" DEFAULT ", " = ")
    return re.sub(r"(?=.{101})(.{1,100},) ", "\\1\n    ", text)


def render(url: str, page: str) -> str:
    functions = rows(url, FUNCTIONS)
    missing = [f["name"] for f in functions
               if f["for_applications"] and f"### {f['name']}\n" not in page and f"`{f['name']}`" not in page]
    if missing:
        sys.exit(f"error: applications can call {', '.join(missing)}. Add a heading for each to docs/reference/sql.md.")

    def section(heading: re.Match[str]) -> str:
        overloads = "".join(signature(f) for f in functions if f["name"] == heading[1])
        if not overloads:
            sys.exit(f"error: docs/reference/sql.md has a heading {heading[1]}, but the schema has no such function.")
        return f"### {heading[1]}\n\n```text\n{overloads}```\n\n"

    return re.sub(r"^### (\w+)\n\n(```text\n.*?```\n\n)?", section, page, flags=re.M | re.S)
