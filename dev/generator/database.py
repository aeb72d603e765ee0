"""Reads a database through psql."""
import json
import subprocess
from typing import Any

Row = dict[str, Any]


def query(url: str, sql: str) -> str:
    """The single value that the statement returns."""
    output = subprocess.check_output(["psql", "-qXAt", "-v", "ON_ERROR_STOP=1", url], input=sql, text=True)
    return output.removesuffix("\n")


def rows(url: str, sql: str) -> list[Row]:
    result: list[Row] = json.loads(query(url, f"select coalesce(json_agg(r), '[]') from ({sql}) r"))
    return result
