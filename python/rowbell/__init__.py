"""Workers for Rowbell's job queues, and the context of a transaction. The manual is docs/delivery/python.md."""

from .errors import Aborted, PermanentError, Postpone
from .job import Job
from .lost_writes import UncommittedWarning
from .request_context import async_context, context
from .worker import Handler, Worker

__all__ = [
    "Aborted",
    "Handler",
    "Job",
    "PermanentError",
    "Postpone",
    "UncommittedWarning",
    "Worker",
    "async_context",
    "context",
]
