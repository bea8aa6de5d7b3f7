"""A fair, ordered task queue on the LaneMQ broker. Start with `App`."""

from ._base.durations import Duration
from ._base.errors import DeadLetter, EventTimeout, LaneError, Position, Pushed, Retry, RetryLater, Suspended
from ._client.client import Client, ClientOptions, Entry
from ._client.consumer import Consumer
from ._client.entities import Entities, Entity
from ._client.feed import FeedEntry, FeedPage, has_passed
from ._client.message import Message
from ._client.push import Push
from ._client.reads import Changes, FetchedPartition, Record
from ._client.status import FailedAttempt, Pause, Phase, Status
from ._client.transaction import Namespace, Transaction
from ._steps.gather import ChildOutcome, ChildrenFailed
from ._steps.step_calls import SyncSteps
from ._tasks.app import App, WorkerInfo
from ._tasks.errors import Failure, JobFailed
from ._tasks.job import Job, current_job
from ._tasks.job_lists import JobFilter, JobList, JobPage, ListedJob
from ._tasks.job_ref import JobRef, Updates
from ._tasks.output import Output, OutputUpdate
from ._tasks.queue import Limits, Queue
from ._tasks.schedules import Cron, Every, Schedule, ScheduleList
from ._tasks.task import Enqueuer, NewJob, PreparedJob, RunOptions, Task, TaskOptions
from ._transport.credentials import TLS
from ._values.job_options import Debounce, JobOptions, Unique
from ._worker.worker import Worker

__all__ = [
    "TLS",
    "App",
    "Changes",
    "ChildOutcome",
    "ChildrenFailed",
    "Client",
    "ClientOptions",
    "Consumer",
    "Cron",
    "DeadLetter",
    "Debounce",
    "Duration",
    "Enqueuer",
    "Entities",
    "Entity",
    "Entry",
    "EventTimeout",
    "Every",
    "FailedAttempt",
    "Failure",
    "FeedEntry",
    "FeedPage",
    "FetchedPartition",
    "Job",
    "JobFailed",
    "JobFilter",
    "JobList",
    "JobOptions",
    "JobPage",
    "JobRef",
    "LaneError",
    "Limits",
    "ListedJob",
    "Message",
    "Namespace",
    "NewJob",
    "Output",
    "OutputUpdate",
    "Pause",
    "Phase",
    "Position",
    "PreparedJob",
    "Push",
    "Pushed",
    "Queue",
    "Record",
    "Retry",
    "RetryLater",
    "RunOptions",
    "Schedule",
    "ScheduleList",
    "Status",
    "Suspended",
    "SyncSteps",
    "Task",
    "TaskOptions",
    "Transaction",
    "Unique",
    "Updates",
    "Worker",
    "WorkerInfo",
    "current_job",
    "has_passed",
]

# Dead letters and tracebacks name an exception by its module.
for _exception in (
    ChildrenFailed,
    DeadLetter,
    EventTimeout,
    JobFailed,
    LaneError,
    Retry,
    RetryLater,
    Suspended,
):
    _exception.__module__ = __name__
