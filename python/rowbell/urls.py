"""Reads the URL of a database, and keeps its password out of errors."""

import os
import re
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Protocol

import psycopg
from psycopg.conninfo import conninfo_to_dict


class SqlAlchemyUrl(Protocol):
    def render_as_string(self, hide_password: bool) -> str: ...


Url = str | SqlAlchemyUrl | Callable[[], str | SqlAlchemyUrl]

DRIVER = re.compile(r"^postgres(?:ql)?\+\w+://")
ASYNCPG_CACHE = re.compile(r"(?<=[?&])(?:prepared_)?statement_cache_size=\d+&?")
ASYNCPG_SSL = re.compile(r"(?<=[?&])ssl=(?!true)")
# These say only how an ORM uses its own connections, or that node-postgres must read the URL as libpq does.
# common/db/db_url.c has the same list.
OF_AN_ORM = re.compile(
    r"(?:pool(?:_\w+)?|connection_limit|max_(?:idle_)?connection_lifetime|socket_timeout|statement_cache_size"
    r"|single_use_connections|pgbouncer|uselibpqcompat)=[^@]*|schema=public"
)
# As in libpq, a question mark in the password does not begin the query.
QUERY = re.compile(r"(postgres(?:ql)?://(?:[^@/]*@)?[^?]*\?)(.*)", re.DOTALL)
SLASH_IN_PASSWORD = re.compile(r"\w+://[^/@]*:[^/]*/[^?]*@[^?]*[:/]")
PASSWORD = re.compile(
    r"(://[^\s:/]*:)(?!\d+/)\S{1,4096}(?=@)|(password=)(?:'(?:\\.|[^'\\])*'|[^\s&\"]+)", re.IGNORECASE
)
# As HTTP, JSON or a repr has it. client/worker_text.js has the same pattern.
SECRET_HEADER = re.compile(
    r"""((?:authorization|cookie|(?:api[-_]?|auth-|subscription-)key|private-token|x-[\w-]{0,40}(?:token|secret))"""
    r"""\\?["']?(?: ?: ?| => |, (?=b?["'])))"""
    r"""(?:b?\\"[^"]*"|b?"(?:\\.|[^"\\])*"|b?'[^']*'|[^\r\n]*)""",
    re.IGNORECASE,
)


class InvalidUrl(psycopg.ProgrammingError):
    """It quotes nothing, because any part of a malformed URL may be the password."""


def _is_misread(settings: dict[str, Any]) -> bool:
    """An unescaped character can move a part of the password into a setting that errors quote."""
    host, port, *names = (settings.get(name, "") for name in ("host", "port", "dbname", "user"))
    return bool(re.match("[^/].*@", host) or re.search(r"[^\d, ]", port) or any(map(PASSWORD.search, [host, *names])))


def _without_ignored(text: str) -> str:
    if not (parts := QUERY.match(text)):
        return text
    return parts[1] + "&".join(part for part in parts[2].split("&") if not OF_AN_ORM.fullmatch(part))


def _with_tls(settings: dict[str, Any]) -> dict[str, Any]:
    """libpq's default goes on in plain text after any error of TLS. common/db/db_url.c has the same rule."""

    def is_given(name: str) -> bool:
        return bool(settings.get(name) or os.environ.get(f"PG{name.upper()}"))

    own, authority = settings.get("sslcert"), settings.get("sslrootcert")
    inherited = None if is_given("service") or authority == "system" else os.environ.get("PGSSLMODE")
    if (settings.get("sslmode") or inherited) == "no-verify":  # the word of node-postgres for libpq's require
        settings = {**settings, "sslmode": "require"}
    if is_given("service"):
        return settings
    if own and not is_given("sslkey"):
        raise InvalidUrl(
            "rowbell: the URL of the database has sslcert, the client's certificate, but no sslkey: add that. "
            "If the file is the server's authority, as for Prisma, write sslrootcert in place of sslcert"
        )
    falls_back = not settings.get("sslmode") and os.environ.get("PGSSLMODE", "") in ("", "prefer", "allow")
    asks = (own or authority) and authority != "system" and falls_back
    return {**settings, "sslmode": "require"} if asks else settings


def settings_of(url: Url) -> dict[str, Any]:
    """Takes what libpq does, and the forms of Prisma and SQLAlchemy, such as postgresql+asyncpg://h/d?ssl=require."""
    given = url() if callable(url) else url
    text = given.render_as_string(hide_password=False) if hasattr(given, "render_as_string") else given
    if not isinstance(text, str):
        raise InvalidUrl(f"rowbell: the URL of the database must be a str, not {type(text).__name__}")
    if DRIVER.match(text):
        text = ASYNCPG_SSL.sub("sslmode=", ASYNCPG_CACHE.sub("", DRIVER.sub("postgresql://", text)))
    settings = None
    with suppress(psycopg.Error, UnicodeError):  # these quote the text, so they must not become the context of ours
        settings = conninfo_to_dict(_without_ignored(text))
    if settings is not None and not SLASH_IN_PASSWORD.match(text) and not _is_misread(settings):
        return _with_tls(settings)
    raise InvalidUrl(
        "rowbell: the URL of the database is invalid. It must begin with postgresql://, and have only parameters "
        "that libpq knows. In its password, write @ as %40, / as %2F and % as %25"
    )


def without_passwords(text: str) -> str:
    """Hides the passwords of the connection strings that a text quotes, and the headers that have credentials."""
    return SECRET_HEADER.sub(r"\1***", PASSWORD.sub(r"\1\2***", text))
