"""A view does the same with ContextMiddleware as without it, and its writes have a context. django.test.mjs runs it.

The table notes stores the settings that a trigger would read. The database "pooled" goes through PgBouncer.
"""
import os
from collections.abc import Callable, Iterator
from contextlib import suppress
from types import SimpleNamespace
from typing import Any

import django
import psycopg
import pytest
from asgiref.sync import async_to_sync, sync_to_async
from django.conf import settings
from django.db import DatabaseError, IntegrityError, connection, connections, models
from django.db.transaction import atomic, on_commit, set_rollback
from django.http import HttpResponse
from django.test import AsyncClient, Client, override_settings
from django.urls import path
from django.utils.deprecation import MiddlewareMixin
from django.utils.functional import SimpleLazyObject

import rowbell
from rowbell.django.statements import needs_context

TRACE = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
ANN = '{"actor": "Ann\'s 100%"}'
INSERT = "insert into notes (id) values (%s)"
MIDDLEWARE = [f"{__name__}.SignIn", "rowbell.django.middleware.ContextMiddleware"]
DATABASE = {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"]}
settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"], SECRET_KEY="x", MIDDLEWARE=MIDDLEWARE, DATABASES={
    "default": {**DATABASE},
    "binding": {**DATABASE, "OPTIONS": {"server_side_binding": True}},
    "pooled": {**DATABASE, "PORT": os.environ["POOLER_PORT"], "DISABLE_SERVER_SIDE_CURSORS": True},
    "sqlite": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"},
})
django.setup()
observer = psycopg.connect(os.environ["DATABASE_URL"], autocommit=True)
observer.execute("""
    create table notes (id int primary key, parent int references notes initially deferred,
                        context text default nullif(current_setting('rowbell.context', true), ''),
                        trace text default nullif(current_setting('rowbell.traceparent', true), ''));
    create function note(int) returns int language sql as 'insert into notes values ($1) returning id'""")
site = SimpleNamespace()


class Note(models.Model):
    id = models.IntegerField(primary_key=True)
    parent = models.IntegerField(null=True)

    class Meta:
        app_label, db_table = "blog", "notes"


class SignIn(MiddlewareMixin):
    def process_request(self, request: Any) -> None:
        request.user = SimpleLazyObject(site.load_user)


def view(request: Any) -> Any:
    site.result = site.view(request)
    return HttpResponse()


async def async_view(request: Any) -> Any:
    return await sync_to_async(view)(request)


urlpatterns = [path("", view), path("async", async_view)]


@pytest.fixture(autouse=True)
def empty() -> None:
    observer.execute("delete from notes")
    site.load_user = lambda: SimpleNamespace(pk=run("select 'Ann''s 100%'")[0][0])


def serve(body: Callable[[Any], object]) -> Any:
    site.view, site.result = body, None
    Client().post("/", HTTP_TRACEPARENT=TRACE)
    return site.result


def run(sql: str, alias: str = "default") -> Any:
    with connections[alias].cursor() as cursor:
        cursor.execute(sql)
        return cursor.description and cursor.fetchall()


def committed(column: str = "id") -> list[Any]:
    return [value for (value,) in observer.execute(f"select {column} from notes order by id")]


def under_autocommit(alias: str) -> Iterator[object]:
    yield Note.objects.using(alias).create(id=1).pk, committed(), connections[alias].in_atomic_block
    for fields in {"id": 1}, {"id": 2, "parent": 99}:
        with pytest.raises(IntegrityError):
            Note.objects.using(alias).create(**fields)
    yield run("/* why */ select note(3)", alias), committed()
    run("vacuum notes", alias)
    run("do $$ begin commit; end $$", alias)
    run("begin", alias)
    yield run(INSERT % 4, alias), committed(), run("rollback", alias)


def in_blocks(alias: str) -> Iterator[object]:
    seen = []
    with atomic(alias, durable=True):
        run("set transaction isolation level serializable", alias)
        with suppress(IntegrityError), atomic(alias):
            on_commit(lambda: seen.append("undone"), alias)
            run(INSERT % 1, alias)
            run(INSERT % 1, alias)
        run("do $$ begin perform note(2); end $$", alias)
        on_commit(lambda: seen.append([committed(), run(INSERT % 3, alias)]), alias)
        yield committed()
    with atomic(alias):
        run(INSERT % 4, alias)
    yield seen


def with_many_rows(alias: str) -> Iterator[object]:
    with connections[alias].cursor() as cursor:
        for rows in [1, 2], [], [3, 1, 4], [5, object()]:
            with suppress(DatabaseError):
                cursor.executemany(INSERT, ([row] for row in rows))
                yield cursor.rowcount
            yield committed()


def with_a_cursor(alias: str) -> Iterator[object]:
    notes = Note.objects.using(alias)
    notes.bulk_create([Note(id=1), Note(id=2)])
    for note in notes.annotate(copy=models.Func(models.F("id") + 10, function="note")).iterator(chunk_size=1):
        yield notes.create(id=note.copy + 10).pk, committed()


@pytest.mark.parametrize("alias", ["default", "binding", "pooled"])
@pytest.mark.parametrize("steps", [under_autocommit, in_blocks, with_many_rows, with_a_cursor])
def test_a_view_does_the_same(steps: Callable[[str], Iterator[object]], alias: str) -> None:
    with override_settings(MIDDLEWARE=[]):
        without = serve(lambda _: list(steps(alias))), committed()
    observer.execute("delete from notes")
    assert (serve(lambda _: list(steps(alias))), committed()) == without
    assert set(committed("context || trace")) == {ANN + TRACE}
    run(INSERT % 100, alias)
    assert committed("coalesce(context, trace)")[-1] is None


def test_atomic_requests_commit_or_roll_back(monkeypatch: Any) -> None:
    monkeypatch.setitem(connection.settings_dict, "ATOMIC_REQUESTS", True)
    with pytest.raises(ZeroDivisionError):
        serve(lambda _: (run(INSERT % 1), 1 / 0))
    assert serve(lambda _: run(INSERT % 2) or committed()) == []
    assert committed("context") == [ANN]


def test_an_async_view_has_the_context() -> None:
    async def post() -> None:
        await AsyncClient().post("/async")

    site.view = lambda _: run(INSERT % 1)
    async_to_sync(post)()
    site.view = lambda _: run(INSERT % 2)
    Client().post("/async")
    assert committed("context") == [ANN, ANN]


def test_reads_and_other_databases_do_not_load_the_user() -> None:
    site.load_user = lambda: 1 / 0
    serve(lambda _: (Note.objects.filter(id__in=[1, 2]).exclude(parent=3).count(), Note.objects.exists()))
    serve(lambda _: (run("create table notes (id)", "sqlite"), run(INSERT % 1, "sqlite")))


def test_a_user_whose_loading_writes_is_loaded_once() -> None:
    site.load_user = lambda: Note.objects.get_or_create(id=7)[0]
    serve(lambda request: run(INSERT % (request.user.pk + 1)))
    assert committed("context") == [None, '{"actor": 7}']


def test_in_one_transaction_the_context_follows_the_user_and_yields_to_a_block() -> None:
    def sign_in_and_out(request: Any) -> None:
        for number, pk in enumerate([1, None, 2]):
            request.user = SimpleNamespace(pk=pk)
            run(INSERT % number)

    def with_a_block(request: Any) -> None:
        run(INSERT % 4)
        with rowbell.context(connection, {"actor": 3}):
            run(INSERT % 5)

    with atomic():
        serve(sign_in_and_out)
        run(INSERT % 3)
        serve(with_a_block)
        assert [actor for (actor,) in run("select context::jsonb ->> 'actor' from notes order by id")] == [
            "1", None, "2", None, "Ann's 100%", "3"]
        set_rollback(True)


def test_a_write_inside_a_query_is_found() -> None:
    for sql in ["-- a\n(SELECT rowbell.record ('a', 'b'))", 'select "count"(1)', "select app.count(1)", "select 1; truncate a",
                "with gone as (delete from a returning id) select * from gone"]:
        assert needs_context(sql, autocommits=True), sql
    for sql in ["SELECT COUNT(*) FROM a WHERE NOT (id IN (1));", "select 1 from a for no key update", "", "/*" * 999]:
        assert not needs_context(sql, autocommits=True), sql
