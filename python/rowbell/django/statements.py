"""Tells from the text of a statement whether it needs a context.

Taking a read for a write costs only time. So a query counts as a write if it calls any function that is not listed.
"""

import re
from functools import lru_cache

FIRST_WORD = re.compile(r"(?:[\s(;]|--[^\n]*|/\*.*?\*/)*+(\w*)", re.S)
QUERIES = {"select", "with", "values"}
WRITES = {"insert", "update", "delete", "merge", "truncate", "execute", "explain"}
MAY_COMMIT = {"call", "do"}

# Each of these may hide a write in a query: a verb, a second statement, and a name before a parenthesis.
HIDDEN_WRITE = re.compile(r"\b(?:insert|(?<!for )(?<!for no key )update|delete|merge)\b|;\s*\S")
CALL = re.compile(r'(?<![\w."])([\w."]++)\s*+\(')
# The keywords and built-in functions that the ORM usually writes before a parenthesis.
HARMLESS = re.compile(
    """all|and|any|array|as|between|by|case|distinct|else|except|exists|filter|from|having|ilike|in|intersect|join|like
    |lateral|not|on|or|over|select|then|union|using|values|when|where|cast|numeric|varchar|coalesce|nullif|greatest|least
    |avg|count|max|min|sum|array_agg|jsonb_agg|string_agg|bool_and|bool_or|rank|dense_rank|row_number|abs|round|random
    |concat|length|lower|replace|substring|trim|upper|date_trunc|extract|now|statement_timestamp|jsonb_build_object
    |to_tsvector|(?:plain|phrase|websearch_)?to_tsquery|ts_rank|setweight|similarity|unaccent""",
    re.X,
)


def _hides_write(query: str) -> bool:
    query = query.lower()
    return bool(HIDDEN_WRITE.search(query)) or not all(map(HARMLESS.fullmatch, CALL.findall(query)))


# The ORM repeats its queries. Leaving out the longest ones limits the cache's memory.
CACHED_LENGTH = 8192
_hides_write_cached = lru_cache(512)(_hides_write)


def needs_context(sql: str, autocommits: bool) -> bool:
    """True if the statement may write rows, and a transaction around it does not change what it does."""
    verb = first[1].lower() if (first := FIRST_WORD.match(sql)) else ""
    if verb in QUERIES:
        return _hides_write(sql) if len(sql) > CACHED_LENGTH else _hides_write_cached(sql)
    return verb in WRITES or (verb in MAY_COMMIT and not autocommits)
