"""All that the package does with OpenTelemetry's API, which is optional (docs/operations/following.md)."""

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from .errors import Postpone

if TYPE_CHECKING:
    from .job import Job

try:
    from opentelemetry import trace
    from opentelemetry.context import Context
except ImportError:
    HAS_API = False
else:
    HAS_API = True


def is_on() -> bool:
    """True if an SDK has started. Many have the API only through another package, and must not pay for traces."""
    return HAS_API and not isinstance(trace.get_tracer_provider(), trace.ProxyTracerProvider | trace.NoOpTracerProvider)


def present_traceparent() -> str | None:
    """That of the current span, whatever propagators the application has chosen."""
    span = trace.get_current_span().get_span_context() if HAS_API else None
    return f"00-{span.trace_id:032x}-{span.span_id:016x}-{span.trace_flags:02x}" if span and span.is_valid else None


def in_span_of_job(
    subscription: str, job: Job[Any], traceparent: str | None, work: Callable[[], BaseException | None]
) -> BaseException | None:
    """Runs `work` inside a span of the job, by the semantic conventions for messaging. Returns what `work` returns."""
    if not is_on():
        return work()
    parent, links = Context(), []
    if traceparent:
        _, trace_id, span_id, flags = (int(part, 16) for part in traceparent.split("-"))
        writer = trace.SpanContext(trace_id, span_id, is_remote=True, trace_flags=trace.TraceFlags(flags))
        parent, links = trace.set_span_in_context(trace.NonRecordingSpan(writer), parent), [trace.Link(writer)]
    attributes: dict[str, str | int] = {
        "messaging.system": "rowbell",
        "messaging.operation.name": "process",
        "messaging.operation.type": "process",
        "messaging.destination.name": subscription,
        "messaging.message.id": job.id,
        "rowbell.event.type": job.type,
        "rowbell.attempt": job.attempt,
    }
    tracer, name = trace.get_tracer("rowbell"), f"process {subscription}"
    with tracer.start_as_current_span(name, parent, trace.SpanKind.CONSUMER, attributes, links) as span:
        error = work()
        if error is not None and not isinstance(error, Postpone):
            span.set_attribute("error.type", type(error).__qualname__)  # its message may quote row values
            span.set_status(trace.StatusCode.ERROR)
        return error
