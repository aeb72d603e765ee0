"""Workers for Rowbell's job queues, and the context of a transaction. The manual is docs/delivery/python.md."""

from .job import Aborted, Job, PermanentError, Postpone
from .request_context import async_context, context
from .worker import Handler, Worker

__all__ = ["Aborted", "Handler", "Job", "PermanentError", "Postpone", "Worker", "async_context", "context"]
