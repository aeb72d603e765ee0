"""The package for Python with OpenTelemetry's SDK. trace.test.mjs gives it a database, with a relay and a dispatcher."""

import asyncio
import os
import subprocess
import sys
from typing import Any

import psycopg
import pytest
from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

import rowbell

URL = os.environ["DATABASE_URL"]
exporter, provider = InMemorySpanExporter(), TracerProvider()
provider.add_span_processor(SimpleSpanProcessor(exporter))
trace.set_tracer_provider(provider)
tracer = trace.get_tracer("shop")


@pytest.mark.parametrize("is_async", [False, True])
def test_a_handler_runs_in_a_span_below_the_writer(is_async: bool) -> None:
    exporter.clear()
    with (
        psycopg.connect(URL, autocommit=True) as db,
        tracer.start_as_current_span("request") as request,
        rowbell.context(db, {"actor": "ann"}),
    ):
        db.execute("update orders set status = status || 'x'")

    def mail(job: rowbell.Job[Any]) -> None:
        if job.attempt == 1:
            raise KeyError("canary")
        if job.attempt == 2:
            raise rowbell.Postpone(0)
        tracer.start_span("send the receipt").end()
        worker.stop()

    async def async_mail(job: rowbell.Job[Any]) -> None:
        await asyncio.sleep(0)
        mail(job)

    worker = rowbell.Worker("mail", {"orders.update": async_mail if is_async else mail}, on_error=lambda *_: None)
    worker.run(URL)

    _, failed, postponed, inner, done = spans = exporter.get_finished_spans()
    assert {span.context.trace_id for span in spans} == {request.get_span_context().trace_id}
    for span in failed, postponed, done:
        assert (span.name, span.kind) == ("process mail", trace.SpanKind.CONSUMER)
        assert span.parent.span_id == span.links[0].context.span_id == request.get_span_context().span_id
        assert "canary" not in span.to_json()
    assert [span.status.is_ok for span in (failed, postponed, done)] == [False, True, True]
    assert failed.attributes["error.type"] == "KeyError"
    assert inner.parent.span_id == done.context.span_id


def test_the_current_span_does_not_replace_the_trace_of_an_outer_block() -> None:
    outer, inner = (f"00-{digit * 32}-b7ad6b7169203331-01" for digit in "12")
    read = "select current_setting('rowbell.traceparent')"
    with (
        psycopg.connect(URL, autocommit=True) as db,
        tracer.start_as_current_span("request"),
        rowbell.context(db, None, outer),
    ):
        with rowbell.context(db, {"actor": "ann"}):
            assert db.execute(read).fetchone() == (outer,)
        with rowbell.context(db, None, inner):
            assert db.execute(read).fetchone() == (inner,)


@pytest.mark.parametrize("prelude", ["pass", "import sys; sys.modules['opentelemetry'] = None"])
def test_tracing_is_off_without_an_sdk_or_without_the_api(prelude: str) -> None:
    program = f"{prelude}; from rowbell import tracing; print(tracing.is_on(), tracing.present_traceparent())"
    assert subprocess.check_output([sys.executable, "-c", program], text=True) == "False None\n"
