"""An application's queues and tasks."""

from __future__ import annotations

import contextlib
import inspect
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Unpack

from .._base.drivers import blocking, run_blocking
from .._base.durations import Duration, whole_seconds
from .._base.runtime import is_on_io_thread
from .._base.warn import warn_once
from .._client.client import Client, ClientOptions
from .._client.message import Hook
from .._client.queue_options import QUEUE_OPTIONS
from .._values.encoding import check_options
from .._values.job_format import SEPARATOR, JobAddress
from .._values.job_options import Key
from .errors import Failure
from .job import Job, running_job
from .job_ref import JobRef
from .queue import Limits, Queue
from .task import EnqueueHook, PreparedJob, check_failure_handler, is_redefinition, push_jobs


@dataclass(frozen=True, slots=True, kw_only=True)
class WorkerInfo:
    """A live worker, as of its latest heartbeat."""

    name: str
    """`HOST:PID:RANDOM`, as in the status of its jobs."""
    queues: list[str]
    tasks: list[str]
    slots: int
    running: int


def _is_outside_worker() -> bool:
    return running_job.get() is None and not is_on_io_thread()


class App:
    """Holds queues and their tasks. It takes the options of `Client`, and opens no connection until it is used.

    `account` gives the account of each job or schedule whose call and task name none, or None for no account. It runs
    in the caller's context, also for `find`, but not for cron jobs.

    A call gives up within five seconds if no broker accepts its connections, except in a job or with `retry_for`.
    """

    def __init__(
        self,
        url: str | Sequence[str] | None = None,
        *,
        account: Callable[[], Key | None] | None = None,
        **options: Unpack[ClientOptions],
    ) -> None:
        if account is not None and (not callable(account) or inspect.iscoroutinefunction(account)):
            raise TypeError("the account of an App must be a plain function")
        self._default_account = account
        self.client = Client(url, **options)
        if "retry_for" not in options:
            # A job or its worker should outlast an outage, and a web request should not wait for its end.
            self.client._transport.fails_fast = _is_outside_worker
        self.queues: dict[str, Queue] = {}
        self._hooks: list[Hook] = list(self.client._hooks)
        self._enqueue_hooks: list[EnqueueHook] = []
        self._on_failure: Callable[[Failure], object] | None = None
        self._discovers_tasks = False
        self._serving: dict[object, tuple[Collection[str], bool]] = {}
        """For each running worker: its queues, and whether it was meant to serve all."""

    def queue(
        self,
        name: str,
        *,
        limits: Limits | None = None,
        per_account: Limits | None = None,
        lease: Duration | None = None,
        forget_after: Duration | None = None,
        options: Mapping[str, Any] | None = None,
    ) -> Queue:
        """Declares a queue, or adds to its declaration. A worker applies it when it starts.

        `lease` is how long the jobs of a crashed worker wait, not a limit on their length. `forget_after` is how long
        finished jobs, their results and their keys are kept: an hour by default. `options` has further queue options
        under their names in the HTTP API.

        If the queue has `retentionSeconds` or `completedRetentionSeconds`, `forget_after` defaults to 0, which is
        forever. A result can then have only 64 KiB, and is deleted after an hour.

        The option `encryptionEnabled` is set before jobs are stored, which costs each call one more request. The token
        needs `read` for that check, and `manage` unless the queue is encrypted already. Only a process's first job
        through the outbox is checked, so stop the producers and the relay before you delete such a queue.
        """
        if not isinstance(name, str) or not name:
            raise ValueError(f"a queue needs a name, got {name!r}")
        if not (isinstance(limits, Limits | None) and isinstance(per_account, Limits | None)):
            raise TypeError("limits and per_account must be a lanemq.Limits, such as Limits(concurrency=1)")
        check_options(options or {}, QUEUE_OPTIONS)
        limited = (limits or Limits())._options() | (per_account or Limits())._options("PerAccount")
        declared = {**limited, **(options or {})}
        if per_account is not None:
            declared["accountSeparator"] = SEPARATOR
        if lease is not None:
            declared["leaseTime"] = whole_seconds(lease)
        if forget_after is not None:
            declared["forgetAfterSeconds"] = whole_seconds(forget_after)
            if declared["forgetAfterSeconds"] == 0:
                remedy = "use '1s' to forget them soon, or options={'forgetAfterSeconds': 0} to keep them"
                warn_once(f"queue {name!r}: a forget_after of 0 keeps finished jobs forever: {remedy}")
        if declared.get("accountSeparator", SEPARATOR) != SEPARATOR:
            raise ValueError(f"the account separator of a task queue is always {SEPARATOR!r}")
        for option, value in [*limited.items(), *(options or {}).items()]:
            if declared[option] != value:
                raise ValueError(f"queue {name!r} is given {option}={value!r} and {declared[option]!r}: remove one")
        queue = self.queues.setdefault(name, Queue(self, name))
        for option, value in declared.items():
            if option not in queue._options:
                queue._refuse_if_overlooked(f"the option {option}")
                if option == "encryptionEnabled" and value:
                    self.client._transport.queues_to_encrypt[name] = queue._options
            if queue._options.setdefault(option, value) != value:
                raise ValueError(f"queue {name!r} is already declared with {option}={queue._options[option]!r}")
        return queue

    def hook(self, function: Callable[[Job], Iterator[None]]) -> Callable[[Job], Iterator[None]]:
        """Decorates a generator that runs around every job, in the job's own thread or process.

        The job runs at its `yield`, which raises what the job raises, TimeoutError, or Suspended. If the job's process
        is killed or crashes, the hook runs again in the worker. A hook can replace an exception, but not suppress it.
        """
        if not inspect.isgeneratorfunction(function):
            raise TypeError("a hook must be a plain def with one yield")
        self._hooks.append(contextlib.contextmanager(function))
        return function

    def on_enqueue(self, function: EnqueueHook) -> EnqueueHook:
        """Decorates a function that returns headers for each job that is enqueued or prepared, such as a request's ID.

        It runs in the caller's context. The job's own headers come first.
        """
        if not callable(function) or inspect.iscoroutinefunction(function):
            raise TypeError("on_enqueue needs a plain def that returns headers")
        self._enqueue_hooks.append(function)
        return function

    def on_failure[F: Callable[[Failure], object]](self, function: F, /) -> F:
        """Decorates a function that runs at least once for each job that is dead-lettered or misses its `expires`.

        It covers every job in the app's queues, and runs beside the task's own `on_failure`, as a job of its own.
        """
        if self._on_failure is not None and not is_redefinition(function, self._on_failure):
            raise ValueError("the app already has an on_failure handler")
        check_failure_handler(function)
        for queue in self.queues.values():
            queue._refuse_if_overlooked("the failure handler of the app")
        self._on_failure = function
        return function

    def autodiscover_tasks(self) -> None:
        """Makes a worker set up Django, and import the `tasks` module of each installed app.

        Nothing is imported before a worker is created, so those modules can import this app.
        """
        self._discovers_tasks = True

    def _before_worker(self, queues: Sequence[str]) -> None:
        """A worker is about to read the declarations. `queues` are those that it was told to serve."""
        if self._discovers_tasks:
            import django
            from django.apps import apps
            from django.utils.module_loading import autodiscover_modules

            # `ready` would still be false in an `AppConfig.ready`, where `setup` cannot be called again.
            if not apps.models_ready:
                django.setup()
            autodiscover_modules("tasks")

    def job(self, job_id: str) -> JobRef[Any]:
        """The job with this `id`; its result is plain JSON. Raises ValueError unless the ID names a declared queue."""
        address = JobAddress.decode(job_id)
        if address.queue not in self.queues:
            raise ValueError(f"the job belongs to the queue {address.queue!r}, which this app does not declare")
        return JobRef(self.client, address, lambda result, _hint=None: result)

    async def aworkers(self) -> list[WorkerInfo]:
        """The live workers of both SDKs, in all queues that the token may read."""
        response = await self.client.arequest("GET", "/api/v1/workers")
        return [
            WorkerInfo(
                name=row["name"],
                queues=[each["queue"] for each in row["queues"]],
                tasks=list(dict.fromkeys(task for each in row["queues"] for task in each["tasks"])),
                slots=row["slots"],
                running=sum(each["running"] for each in row["queues"]),
            )
            for row in response["workers"]
        ]

    workers = blocking(aworkers)

    async def aenqueue_many[R](self, jobs: Iterable[PreparedJob[R]]) -> list[JobRef[R]]:
        """Enqueues the jobs from `task.prepare(...)` in as few requests as possible."""
        jobs = list(jobs)
        await push_jobs(self.client, jobs)
        return [job.ref for job in jobs]

    def enqueue_many[R](self, jobs: Iterable[PreparedJob[R]]) -> list[JobRef[R]]:
        return run_blocking(self.aenqueue_many(jobs))
