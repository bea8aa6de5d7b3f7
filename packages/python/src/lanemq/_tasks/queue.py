"""A queue of tasks, and its declared options."""

from __future__ import annotations

from collections import ChainMap
from collections.abc import Callable, Coroutine, Mapping
from dataclasses import dataclass
from datetime import tzinfo
from typing import TYPE_CHECKING, Any, Concatenate, Protocol, Unpack, overload

from .._base.drivers import blocking
from .._base.errors import LaneError
from .._client.push import Push
from .._client.queue_setup import creation_options
from .._client.status import Phase
from .._values.encoding import path, to_json
from .._values.job_format import SEPARATOR, JobAddress, escape_account
from .._values.job_options import Key, account_text
from .job import Job
from .job_lists import AccountFilter, JobFilter, JobList, ScheduleFilter, change_jobs, checked_filter, count_jobs
from .job_ref import JobRef
from .schedules import Cron, ScheduleList
from .task import Enqueuer, Task, TaskOptions

if TYPE_CHECKING:
    from .app import App


FORGET_SECONDS_DEFAULT = 3600


@dataclass(frozen=True, kw_only=True)
class Limits:
    """Limits across all workers. None leaves a limit as it is at the broker, and 0 removes it."""

    concurrency: int | None = None
    per_second: float | None = None
    backlog: int | None = None

    def _options(self, suffix: str = "") -> dict[str, Any]:
        options = {"maxLeasedPartitions": self.concurrency, "maxPerSecond": self.per_second, "maxSize": self.backlog}
        return {name + suffix: value for name, value in options.items() if value is not None}


@dataclass(frozen=True)
class CronJob:
    when: Cron
    enqueuer: Callable[[], Enqueuer[..., Any]]
    args: dict[str, Any]

    def job(self) -> Push:
        enqueuer = self.enqueuer()
        job = enqueuer._timer_job(enqueuer._task.name, self.when, (), self.args)
        # Each run computes its own defaults.
        job._payload = to_json({"task": enqueuer._task.name, "args": self.args})
        return job


class TaskDecorator(Protocol):
    @overload
    def __call__[**P, R](self, function: Callable[Concatenate[Job, P], Coroutine[Any, Any, R]], /) -> Task[P, R]: ...
    @overload
    def __call__[**P, R](self, function: Callable[Concatenate[Job, P], R], /) -> Task[P, R]: ...
    @overload
    def __call__[**P, R](self, function: Callable[P, Coroutine[Any, Any, R]], /) -> Task[P, R]: ...
    @overload
    def __call__[**P, R](self, function: Callable[P, R], /) -> Task[P, R]: ...


class Queue:
    def __init__(self, app: App, name: str) -> None:
        self.app = app
        self.name = name
        self.tasks: dict[str, Task[..., Any]] = {}
        self._by_former_name: dict[str, Task[..., Any]] = {}
        self._options: dict[str, Any] = {}
        self._crons: dict[str, CronJob] = {}
        """By task."""
        self._has_account_tasks = False
        self._account_priorities: dict[str, int] = {}

    @overload
    def task[**P, R](self, function: Callable[Concatenate[Job, P], Coroutine[Any, Any, R]], /) -> Task[P, R]: ...
    @overload
    def task[**P, R](self, function: Callable[Concatenate[Job, P], R], /) -> Task[P, R]: ...
    @overload
    def task[**P, R](self, function: Callable[P, Coroutine[Any, Any, R]], /) -> Task[P, R]: ...
    @overload
    def task[**P, R](self, function: Callable[P, R], /) -> Task[P, R]: ...
    @overload
    def task(self, /, **options: Unpack[TaskOptions]) -> TaskDecorator: ...

    def task(self, function: Callable[..., Any] | None = None, /, **options: Unpack[TaskOptions]) -> Any:
        """Declares a task. Its arguments and result are checked against its annotations, and travel as JSON.

        An account, lane or key can be a string, a number, a UUID or an enum, whose `value` is used. If a task with
        `retry_on` raises an `ExceptionGroup`, the job is retried only if every exception in the group matches.

        A UUID, integer, decimal, date, path, URL, IP address or lazy string for a parameter of type `str` arrives as
        its text. To refuse such values instead, declare `StrictStr`. An `Iterable` arrives as a list. Django's
        `QueryDict` needs a parameter of type `dict` or a model, and one value per key. A datetime whose zone is no
        `ZoneInfo` arrives with its UTC offset.

        For a `bytes` field, a model takes a string as UTF-8. If another language sends base64, set `val_json_bytes` and
        `ser_json_bytes` to "base64" in the model's configuration.

        If an annotation uses a name that is imported under `if TYPE_CHECKING`, the SDK runs that import when the task
        is first used. If it fails, the annotation counts as `Any`.

        If an argument is a dataclass, its `__post_init__` runs again at `enqueue` and before each run. So it must not
        depend on something that a run destroys, such as a temporary file.

        If a job catches the error of an `asyncio.gather` and succeeds, its other coroutines go on; a `TaskGroup` avoids
        that. If several jobs await one asyncio task, such as one that fills a cache, wrap that task in
        `asyncio.shield`, so that one job's failure does not cancel it for all.

        If TypeScript enqueues to the same lanes, build their names from strings and integers. Python writes a float as
        `1.0` where JavaScript writes `1`, which would be two lanes.

        Dates, decimals, UUIDs, bytes, tuples and dictionary keys arrive unchanged even without an annotation, or inside
        a plain `dict`. In a result or event, they need a dictionary or model around them, or an annotation. A datetime
        keeps its `ZoneInfo`, and a model its binary `bytes` and which fields were set. Rows from Django's `values()` or
        SQLAlchemy's `mappings()` need a `TypedDict`.
        """
        if function is None:
            return lambda function: self._add(function, options)
        return self._add(function, options)

    @overload
    def declare[**P, R](self, function: Callable[Concatenate[Job, P], Coroutine[Any, Any, R]], /) -> Task[P, R]: ...
    @overload
    def declare[**P, R](self, function: Callable[Concatenate[Job, P], R], /) -> Task[P, R]: ...
    @overload
    def declare[**P, R](self, function: Callable[P, Coroutine[Any, Any, R]], /) -> Task[P, R]: ...
    @overload
    def declare[**P, R](self, function: Callable[P, R], /) -> Task[P, R]: ...
    @overload
    def declare(self, /, **options: Unpack[TaskOptions]) -> TaskDecorator: ...

    def declare(self, function: Callable[..., Any] | None = None, /, **options: Unpack[TaskOptions]) -> Any:
        """Declares a task by a function without a body. Only the worker imports the module with its `@task.handler`."""

        def decorate(function: Callable[..., Any]) -> Task[..., Any]:
            return self._add(function, options, has_handler=False)

        return decorate if function is None else decorate(function)

    def cron(
        self, expression: str, *, tz: str | tzinfo = "UTC", coalesce: bool = False, **options: Unpack[TaskOptions]
    ) -> TaskDecorator:
        """Declares a task without arguments that runs on a schedule, once however many workers declare it.

        With `coalesce`, at most one run waits, so a night without workers leaves one job.
        """

        def decorate(function: Callable[..., Any]) -> Any:
            self._refuse_if_overlooked("a cron job")
            # Runs share a lane, so that they never overlap.
            task = self._add(
                function, {"lane": f"cron{SEPARATOR}{options.get('name') or function.__name__}", **options}
            )
            self._crons[task.name] = CronJob(Cron(expression, tz=tz, coalesce=coalesce), task.using, {})
            return task

        return decorate

    def _add(self, function: Callable[..., Any], options: TaskOptions, *, has_handler: bool = True) -> Task[..., Any]:
        task: Task[..., Any] = Task(self, function, **options)
        task._has_handler = has_handler
        if has_handler:
            self._refuse_if_overlooked(f"the task {task.name!r}", is_task=True)
        self._register(task)
        self._has_account_tasks |= "account" in options
        return task

    def _register(self, task: Task[..., Any]) -> None:
        names = [task.name, *task._former_names]
        if taken := [name for name in names if name in self._by_name or names.count(name) > 1]:
            raise ValueError(f"queue {self.name!r} already has a task {taken[0]!r}: give one of them another name")
        self.tasks[task.name] = task
        self._by_former_name |= dict.fromkeys(task._former_names, task)

    @property
    def _by_name(self) -> Mapping[str, Task[..., Any]]:
        """The tasks by their names and former names."""
        return ChainMap(self.tasks, self._by_former_name) if self._by_former_name else self.tasks

    def _refuse_if_overlooked(self, what: str, *, is_task: bool = False) -> None:
        """A running worker finds a new task in one of its queues, but no new queue, option or other declaration."""
        for served, serves_all in list(self.app._serving.values()):
            if serves_all and self.name not in served if is_task else self.name in served:
                remedy = "declare it before the worker is created, or give the worker `queues` without this one"
                raise RuntimeError(f"queue {self.name!r} got {what} after its worker had started: {remedy}")

    def job(self, partition: str, key: str) -> JobRef[Any]:
        """A job that another language or SQL has enqueued, by its partition and `transactionId`."""
        return JobRef(self.app.client, JobAddress(self.name, partition, key), lambda result, _hint=None: result)

    async def acounts(self, **filters: Unpack[AccountFilter]) -> dict[Phase, int]:
        """The number of jobs in each phase."""
        return await count_jobs(self.app.client, self.name, filters)

    def jobs(self, **filters: Unpack[JobFilter]) -> JobList:
        """The matching jobs, newest first."""
        return JobList(self.app.client, self.name, filters)

    def schedules(self, **filters: Unpack[ScheduleFilter]) -> ScheduleList:
        """The matching schedules from `task.schedule`."""
        return ScheduleList(self.app.client, self.name, **checked_filter(filters, ScheduleFilter.__annotations__))

    async def aretry(self, *, dry_run: bool = False, **filters: Unpack[JobFilter]) -> int:
        """Runs the matching failed jobs again, with their IDs and stored steps. Returns their number."""
        return await change_jobs(self.app.client, self.name, "retry", filters, dry_run)

    async def acancel(self, *, dry_run: bool = False, **filters: Unpack[JobFilter]) -> int:
        """Cancels the matching jobs: without `phase`, the unfinished ones. Returns their number."""
        return await change_jobs(self.app.client, self.name, "cancel", filters, dry_run)

    async def apause(self) -> None:
        """No job starts until `resume`, on any worker. Running jobs finish, and `enqueue` still works."""
        await self._set_pause("pause", {})

    async def aresume(self) -> None:
        await self._set_pause("resume", None)

    async def _set_pause(self, action: str, body: object) -> None:
        client, route = self.app.client, path("resources/queues/{}/{}", self.name, action)
        try:
            await client.arequest("POST", route, body)
        except LaneError as error:
            if error.status != 404:
                raise
            await client.aconfigure(self.name, **creation_options(self._options))
            await client.arequest("POST", route, body)

    async def aconfigure_account(
        self, account: Key, limits: Limits | None = None, *, weight: int | None = None, priority: int | None = None
    ) -> None:
        """Overrides `per_account` for one customer, and sets its share of the workers."""
        settings = {name: value for name, value in (("weight", weight), ("priority", priority)) if value is not None}
        settings |= (limits or Limits())._options()
        await self.app.client.aconfigure(self.name, accountSeparator=SEPARATOR)
        await self.app.client.aconfigure_account(self.name, escape_account(account_text(account)), **settings)

    counts = blocking(acounts)
    retry = blocking(aretry)
    cancel = blocking(acancel)
    pause = blocking(apause)
    resume = blocking(aresume)
    configure_account = blocking(aconfigure_account)

    @property
    def _forget_seconds(self) -> int:
        return int(self._options.get("forgetAfterSeconds") or FORGET_SECONDS_DEFAULT)
