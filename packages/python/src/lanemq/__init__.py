"""A fair, ordered task queue on the LaneMQ broker. Start with `App`."""

from ._base.errors import (
    ChildrenFailed,
    ConversionWarning,
    DeadLetter,
    EventTimeout,
    JobFailed,
    LaneError,
    RetryLater,
    Suspended,
)
from ._client.client import Client, ClientOptions, Entry, Status
from ._client.consumer import Consumer
from ._client.message import Message
from ._client.push import Push, Pushed
from ._client.transaction import Transaction
from ._steps.gather import ChildOutcome
from ._steps.output_writer import Output, OutputUpdate
from ._steps.step_calls import SyncSteps
from ._tasks.app import App, Limits, Queue
from ._tasks.job_ref import Job, JobRef, Updates
from ._tasks.task import Enqueuer, PreparedJob, RunOptions, Task, TaskOptions
from ._transport.credentials import TLS
from ._values.encoding import Duration
from ._worker.failures import Failure
from ._worker.worker import Worker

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
