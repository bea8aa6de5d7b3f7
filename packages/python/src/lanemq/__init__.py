"""A fair, ordered task queue on the LaneMQ broker. Start with `App`."""

from ._app import App, Limits, Queue
from ._children import ChildOutcome
from ._client import Client, ClientOptions, Entry, Status
from ._consumer import Consumer
from ._credentials import TLS
from ._errors import (
    ChildrenFailed,
    ConversionWarning,
    DeadLetter,
    EventTimeout,
    JobFailed,
    LaneError,
    RetryLater,
    Suspended,
)
from ._failures import Failure
from ._jobs import Job, JobRef, Updates
from ._message import Message
from ._output import Output, OutputUpdate
from ._push import Push, Pushed
from ._step_calls import SyncSteps
from ._task import Enqueuer, PreparedJob, RunOptions, Task, TaskOptions
from ._transaction import Transaction
from ._values import Duration
from ._worker import Worker

__all__ = [
    "TLS",
    "App",
    "ChildOutcome",
    "ChildrenFailed",
    "Client",
    "ClientOptions",
    "Consumer",
    "ConversionWarning",
    "DeadLetter",
    "Duration",
    "Enqueuer",
    "Entry",
    "EventTimeout",
    "Failure",
    "Job",
    "JobFailed",
    "JobRef",
    "LaneError",
    "Limits",
    "Message",
    "Output",
    "OutputUpdate",
    "PreparedJob",
    "Push",
    "Pushed",
    "Queue",
    "RetryLater",
    "RunOptions",
    "Status",
    "Suspended",
    "SyncSteps",
    "Task",
    "TaskOptions",
    "Transaction",
    "Updates",
    "Worker",
]

# Dead letters and tracebacks name an exception by its module.
for _exception in (
    ChildrenFailed,
    ConversionWarning,
    DeadLetter,
    EventTimeout,
    JobFailed,
    LaneError,
    RetryLater,
    Suspended,
):
    _exception.__module__ = __name__
