"""The worker of tests/schema/workers/scenarios.test.mjs in Python. That file says what it must do.

The ways are coroutines. In a plain handler they never suspend, so one step runs them to their end.
"""
import asyncio
import itertools
import json
import os
import signal
import sys
import threading
from contextlib import asynccontextmanager, suppress

import psycopg

import rowbell

options = json.loads(sys.argv[1])
is_async = options.get("async")
opened = threading.Event()
writes = itertools.count(1)


def say(**event):
    os.write(1, json.dumps(event).encode() + b"\n")


async def hold(job):
    say(held=job.subject)
    with suppress(asyncio.CancelledError):
        while not opened.is_set():
            if is_async:
                await asyncio.sleep(0.05)
            elif job.aborted.wait(0.05):
                break
    if job.aborted.is_set():
        say(aborted=job.subject)


async def deaf(job, event):
    """It ignores its abort."""
    say(held=job.subject)
    while is_async and not event.is_set():
        with suppress(asyncio.CancelledError):
            await asyncio.sleep(0.1)
    event.wait()


async def never(job):
    say(held=job.subject)
    await (asyncio.to_thread(threading.Event().wait) if is_async else block(job))


async def block(_):
    threading.Event().wait()


@asynccontextmanager
async def greeting(job):
    """A transaction in which the greeting is written. It yields the function that runs a statement."""
    async def execute(*statement):
        return await db.execute(*statement) if is_async else db.execute(*statement)

    async def write():
        await execute("insert into greetings values (%s)", [job.subject])
        if next(writes) == options.get("dieAt"):
            os.kill(os.getpid(), signal.SIGKILL)
        return execute

    if is_async:
        async with job.async_transaction() as db:
            yield await write()
    else:
        with job.transaction() as db:
            yield await write()


async def greet(job, then=None):
    async with greeting(job) as execute:
        if then:
            await then(execute)


async def throw(error):
    raise error


def fail(_):
    return throw(ValueError("no\0\ud800"))


async def swallowed(job):
    with suppress(Exception):
        await greet(job, lambda execute: execute("select 1 / 0"))


async def repeated(job):
    with suppress(ValueError):
        await greet(job, fail)
    await greet(job)


async def greet_and(job, then):
    await greet(job)
    await then(job)


async def try_each(execute, statements):
    for statement in statements:
        with suppress(Exception):
            await execute(statement)


async def late(job):
    with suppress(Exception):
        async with greeting(job) as execute:
            await deaf(job, opened)
            await try_each(execute, ["commit", "insert into greetings values ('late')"])
    with suppress(Exception):
        await greet(job)
    say(aborted=job.subject)


async def quote(job):
    raise ValueError("no") from OSError(job.data)


async def crash(job):
    threading.Event().wait(0.2)  # time for a fetch that must not come
    os._exit(9)


WAYS = {
    "hold": hold,
    "never": never,
    "late": late,
    "greet_never": lambda job: greet(job, lambda _: never(job)),
    "never_after": lambda job: greet_and(job, never),
    "greet_block": lambda job: greet(job, block),
    "greet_sql": lambda job: greet(job, lambda execute: try_each(execute, job.data)),
    "quote": quote,
    "last": lambda job: throw(ValueError(f"last: {json.dumps(job.is_last_attempt)}")),
    "request": quote,
    "fail": fail,
    "postpone": lambda job: throw(rowbell.Postpone(7 * 86_400, "not yet")),
    "permanent": lambda job: throw(rowbell.PermanentError("never")),
    "greet": greet,
    "greet_hold": lambda job: greet(job, lambda _: hold(job)),
    "greet_fail": lambda job: greet(job, fail),
    "greet_killed": lambda job: greet(job, lambda execute: execute("select pg_terminate_backend(pg_backend_pid())")),
    "swallowed": swallowed,
    "repeated": repeated,
    "late_error": lambda job: greet_and(job, fail),
    "twice": lambda job: greet_and(job, greet),
    "crash": crash,
}


def handler(name):
    async def handle(job):
        members = {member: getattr(job, member) for member in ("id", "type", "subject", "scope", "attempt", "json")}
        say(job={**members, "handler": name, "timestamp": round(job.timestamp.timestamp() * 1000)})
        if way := WAYS.get(job.subject.split()[0]):
            await way(job)

    def handle_plainly(job):
        with suppress(StopIteration):
            handle(job).send(None)

    return handle if is_async else handle_plainly


def run_in_test():
    with psycopg.connect(options["url"]) as db:
        for event in options["inTest"]:
            db.execute("select rowbell.record('mail', %s, %s::jsonb, 't')", [event["subject"], json.dumps(event["data"])])
            try:
                say(tested=[job.subject for job in worker.run_jobs(db)])
            except Exception as error:
                say(tested=str(error))
        say(tested=[email for email, in db.execute("select email from greetings")])
        db.rollback()


def obey():
    for line in open(0, "rb", buffering=0):
        opened.set() if line == b"open\n" else worker.stop(int(line) / 1000)


worker = rowbell.Worker(
    "w",
    {name: handler(name) for name in options["types"]},
    on_error=None if options.get("logs") else lambda error, job: say(error=str(error)),
    **{name: options[name] for name in ("concurrency", "prefetch") if name in options},
    **{name: options[name + "Ms"] / 1000 for name in ("lease", "timeout", "poll") if name + "Ms" in options},
)
if "inTest" in options:
    sys.exit(run_in_test())
threading.Thread(target=obey, daemon=True).start()
worker.run(options["url"], direct_url=options.get("directUrl"))
