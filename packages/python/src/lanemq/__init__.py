"""A fair, ordered task queue on the LaneMQ broker. Start with `App`."""

from ._app import App, Limits, Queue
from ._client import Client, ClientOptions, Entry, Status
from ._consumer import Consumer
from ._credentials import TLS
from ._errors import ConversionWarning, DeadLetter, JobFailed, LaneError, RetryLater
from ._failures import Failure
from ._jobs import Job, JobRef, Updates
from ._message import Message
from ._push import Push, Pushed
from ._task import Enqueuer, PreparedJob, RunOptions, Task, TaskOptions
from ._transaction import Transaction
from ._values import Duration
from ._worker import Worker

__all__ = [
    "TLS",
    "App",
    "Client",
    "ClientOptions",
    "Consumer",
    "ConversionWarning",
    "DeadLetter",
    "Duration",
    "Enqueuer",
    "Entry",
    "Failure",
    "Job",
    "JobFailed",
    "JobRef",
    "LaneError",
    "Limits",
    "Message",
    "PreparedJob",
    "Push",
    "Pushed",
    "Queue",
    "RetryLater",
    "RunOptions",
    "Status",
    "Task",
    "TaskOptions",
    "Transaction",
    "Updates",
    "Worker",
]

# Dead letters and tracebacks name an exception by its module.
for _exception in (ConversionWarning, DeadLetter, JobFailed, LaneError, RetryLater):
    _exception.__module__ = __name__
