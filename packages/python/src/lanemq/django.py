"""A backend for `django.tasks` (Django 6.0 or newer). Its worker is `python -m lanemq worker lanemq.django:app`."""

from __future__ import annotations

import base64
import bisect
import contextlib
import hashlib
import importlib
import inspect
import json
import re
import sys
import time
from collections import OrderedDict
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from typing import Annotated, Any, Literal, Self, Unpack, overload
from uuid import UUID

import django

if django.VERSION < (6, 0):
    raise ModuleNotFoundError(
        "lanemq.django needs Django 6.0 or newer: use a lanemq.App, and call app.autodiscover_tasks()",
        name="django.tasks",
    )

from asgiref.sync import sync_to_async
from django.apps import apps
from django.core.exceptions import ImproperlyConfigured
from django.db import DEFAULT_DB_ALIAS, connections
from django.tasks import DEFAULT_TASK_BACKEND_ALIAS, TaskContext, TaskResult, TaskResultStatus, task_backends
from django.tasks import base as tasks
from django.tasks.backends.base import BaseTaskBackend
from django.tasks.exceptions import InvalidTask, TaskResultDoesNotExist
from django.tasks.signals import task_enqueued, task_finished, task_started
from django.utils import timezone
from django.utils.json import normalize_json
from django.utils.module_loading import autodiscover_modules, import_string
from pydantic import AfterValidator, ValidationError

from ._base.decorators import supplied_positions
from ._base.drivers import run_blocking
from ._base.durations import Duration
from ._base.errors import DeadLetter, LaneError, RetryLater, Suspended
from ._base.process_name import process_name
from ._base.runtime import log
from ._client.client import ClientOptions
from ._client.message import RESULT_BYTES_MAX, Ack, Handler, within
from ._client.reads import partitions_written_since
from ._tasks.app import App
from ._tasks.errors import Failure
from ._tasks.job import Job, without_own_options
from ._tasks.job_ref import JobRef
from ._tasks.outbox import OnCommit, partitions_in_outbox
from ._tasks.queue import CronJob, Queue
from ._tasks.schedules import Cron, Every
from ._tasks.signature import parameters_of
from ._tasks.task import (
    Enqueuer,
    PreparedJob,
    RetryOn,
    RunOptions,
    Task,
    TaskOptions,
    check_failure_handler,
)
from ._tasks.templates import format_template, refuse_constants, template_fields
from ._transport.transport import Request
from ._values.coercion import is_form, refuse_repeated_fields
from ._values.conversion import converter_for
from ._values.encoding import check_options, path, to_json
from ._values.job_format import SEPARATOR, JobAddress, address_of, escape_account
from ._values.job_options import (
    UNIQUE_HEADER,
    Debounce,
    Headers,
    JobDefaults,
    JobOptions,
    Key,
    Unique,
    account_text,
    check_defaults,
    key_text,
    with_defaults,
)
from ._values.parts import parts

__all__ = ["Backend", "Context", "DjangoTask", "Result", "task", "worker_app"]

_OPTIONS = [
    "account",
    "database",
    "enqueue_on_commit",
    "imports",
    "queue_options",
    "url",
    *RunOptions.__annotations__,
    *ClientOptions.__annotations__,
]
# Release 0.7 puts jobs with a priority into accounts of this name.
_PRIORITY_ACCOUNT = "lanemq-priority"
# Django's priorities reach 100, and those of jobs 10. These are the highest of Django's for each level.
_PRIORITY_LEVELS = (0, 1, 2, 3, 4, 5, 10, 25, 50, 75, 100)
_PRIORITY_HEADER = "lanemq-django-priority"
_RUN_AFTER_HEADER = "lanemq-django-run-after"
_ENQUEUED_HEADER = "lanemq-django-enqueued"
"""The Unix time in hexadecimal, for the ID of a result. Jobs of release 0.10 lack it, and keep their long IDs."""
_ID_LENGTH_MAX = 63
_KEY = re.compile("[0-9a-f]{24}")
_CLOCK_ERROR_SECONDS = 5
_PARTITIONS_MAX = 10_000
_RUNS_NAMESPACE = "lanemq-django-runs"
_STATUSES = {
    "leased": TaskResultStatus.RUNNING,
    "completed": TaskResultStatus.SUCCESSFUL,
    "dead": TaskResultStatus.FAILED,
    "cancelled": TaskResultStatus.FAILED,
}


def _plain_json(value: Any) -> Any:
    """Django allows subclasses of `str`, and keys that are numbers."""
    return json.loads(json.dumps(normalize_json(value), allow_nan=False))


def _return_value(value: Any) -> Any:
    try:
        _refuse_lossy(value)
    except ValueError as error:
        # Pydantic would wrap this error, and its text would be left out of the job's.
        raise TypeError(str(error)) from None
    return _plain_json(value)


_ReturnValue = Annotated[Any, AfterValidator(_return_value)]

# Django creates a backend for each thread, and again when a test overrides the settings.
_apps: dict[tuple[str, str], _DjangoApp] = {}
# By the name of their jobs. A worker runs only these, and never imports what a message names.
_declared: dict[str, tasks.Task[Any, Any]] = {}
_failure_handlers: dict[str, Callable[[Failure], object]] = {}
# The latest partitions that the ID of a result names by their hash.
_partitions: OrderedDict[str, str] = OrderedDict()


@dataclass(frozen=True, slots=True, kw_only=True)
class DjangoTask(tasks.Task):  # type: ignore[type-arg]
    """Adds options of `lanemq.TaskOptions` to `@task(...)`, which passes them on from Django 6.1."""

    name: str = ""
    """The name of its jobs, by default its module path. If it is not given, it reads as the function's name."""
    former_names: Sequence[str] = field(default=(), hash=False)
    account: str | None = None
    lane: str | None = None
    retries: int | None = None
    max_crashes: int | None = None
    backoff: Duration | None = None
    max_backoff: Duration | None = None
    timeout: Duration | None = None
    run_in: Literal["thread", "process"] | None = None
    retry_on: RetryOn | None = None
    caught_errors: Literal["keep", "repeat", "strict"] | None = None
    cron: str | None = None
    tz: str = "UTC"
    coalesce: bool = False
    unique: Unique | None = None
    debounce: Debounce | None = None
    expires: Duration | None = None
    headers: Headers | None = field(default=None, hash=False)
    _job_options: Mapping[str, Any] = field(default_factory=dict, compare=False, repr=False)
    _account: Key | None = field(default=None, compare=False, repr=False)
    _job_name: str = field(default="", compare=False, repr=False)

    def __post_init__(self) -> None:
        object.__setattr__(self, "_job_name", self._job_name or self.name or self.module_path)
        object.__setattr__(self, "name", self.name or getattr(self.func, "__name__", ""))
        tasks.Task.__post_init__(self)

    def using(
        self,
        *,
        queue_name: str | None = None,
        run_after: datetime | None = None,
        backend: str | None = None,
        account: Key | None = None,
        **options: Unpack[JobOptions],
    ) -> Self:
        """Also takes the `account` and options of a job. `priority` is Django's, from -100 to 100."""
        check_options(options, ["queue_name", "run_after", "backend", "account", *JobOptions.__annotations__])
        options["headers"] = without_own_options(options.get("headers"))
        own = {
            "priority": options.pop("priority", None),
            "queue_name": queue_name,
            "run_after": run_after,
            "backend": backend,
            "_account": None if account is None else account_text(account),
        }
        return replace(self, **_without_none(own), _job_options={**self._job_options, **_without_none(options)})

    async def aschedule(self, schedule_id: Key, when: Cron | Every, /, *args: Any, **kwargs: Any) -> datetime:
        """Runs the task repeatedly, in place of its schedule with this ID. It is no part of a database transaction."""
        if self.run_after or self._job_options.keys() & {"unique", "debounce"}:
            raise TypeError("a schedule takes no run_after, unique or debounce, which are for a single job")
        given = _json_arguments(self, args, kwargs)
        enqueuer = self._backend()._enqueuer(self, None, *given)
        return await enqueuer._schedule(schedule_id, when, given, {})

    def schedule(self, schedule_id: Key, when: Cron | Every, /, *args: Any, **kwargs: Any) -> datetime:
        return run_blocking(self.aschedule(schedule_id, when, *args, **kwargs))

    async def aunschedule(self, schedule_id: Key) -> bool:
        return await self._backend()._ours(self).aunschedule(schedule_id)

    def unschedule(self, schedule_id: Key) -> bool:
        return self._backend()._ours(self).unschedule(schedule_id)

    async def afind(self, key: Key, *, account: Key | None = None, lane: Key | None = None) -> JobRef[Any] | None:
        """The job of a `unique` or `debounce` key: the unfinished one, or else the newest that is kept."""
        account = self._account if account is None else account
        for option, given in (("account", account), ("lane", lane)):
            if given is None and getattr(self, option) is not None:
                raise TypeError(f"find() needs the {option}, since {self.module_path} declares one")
        lane = _lane_of_unique(self, key) if lane is None else lane
        return await self._backend()._ours(self).afind(key, account=account, lane=lane)

    def find(self, key: Key, *, account: Key | None = None, lane: Key | None = None) -> JobRef[Any] | None:
        return run_blocking(self.afind(key, account=account, lane=lane))

    def on_failure[F: Callable[[Failure], object]](self, function: F, /) -> F:
        """Decorates a function that runs at least once for each job of this task that is dead-lettered."""
        check_failure_handler(function)
        _failure_handlers[self._job_name] = function
        return function

    def prepare(self, /, *args: Any, **kwargs: Any) -> PreparedJob[Any]:
        """Builds a child for `context.job.gather`."""
        given = _json_arguments(self, args, kwargs)
        return self._backend()._enqueuer(self, None, *given).prepare(*given)

    def job(self, result_id: str) -> JobRef[Any]:
        """The job behind the ID of a result, for `send` and `output`. It also takes the ID of a listed job."""
        backend = self._backend()
        with contextlib.suppress(ValueError):
            if JobAddress.decode(str(result_id)).queue in backend.app.queues:
                return backend.app.job(result_id)
        if not (address := backend._parse_id(result_id)[1]).partition:
            raise TaskResultDoesNotExist(result_id)
        return backend.app.job(address.encode())

    def _backend(self) -> Backend:
        backend = self.get_backend()
        if not isinstance(backend, Backend):
            raise InvalidTask(f"The backend of {self.module_path} is not lanemq.django.Backend.")
        return backend


@overload
def task(function: Callable[..., Any], /, **options: Any) -> DjangoTask: ...
@overload
def task(**options: Any) -> Callable[[Callable[..., Any]], DjangoTask]: ...


def task(function: Callable[..., Any] | None = None, /, **options: Any) -> Any:
    """Django's `@task`, with LaneMQ's options under every backend, such as the immediate one of tests.

    Other backends ignore those options, also in `using`.
    """
    if "run_after" in options:
        raise TypeError("run_after is for one job: pass it to using()")
    defaults: dict[str, Any] = {
        "priority": tasks.DEFAULT_TASK_PRIORITY,
        "queue_name": tasks.DEFAULT_TASK_QUEUE_NAME,
        "backend": DEFAULT_TASK_BACKEND_ALIAS,
        "run_after": None,
    }

    def decorate(function: Callable[..., Any]) -> DjangoTask:
        return DjangoTask(func=function, **defaults | options)

    return decorate if function is None else decorate(function)


@dataclass(frozen=True, slots=True, kw_only=True)
class Context(TaskContext):  # type: ignore[type-arg, misc]
    """What a task with `takes_context=True` receives. `job` has `progress`, `cancelled` and the steps."""

    job: Job


@dataclass(frozen=True, slots=True, kw_only=True)
class Result(TaskResult):  # type: ignore[type-arg, misc]
    is_new: bool | None = field(default=None, compare=False)
    """False if `enqueue` returned an existing job. None if that is unknown, as before a commit."""


class _WrappedTask(Task[..., Any]):
    """Gives hooks and failure handlers the arguments of Django's task, and the ID of Django's result."""

    declared: tasks.Task[Any, Any]

    def _arguments_by_name(self, named: dict[str, Any]) -> dict[str, Any]:
        return _bind(self.declared, named["args"], named["kwargs"])

    def _declared_place(self, named: dict[str, Any]) -> list[str | None]:
        call = (self.declared, named["args"], named["kwargs"])
        headers, _ = self.using(**_options_of(*call))._encode_options(named)
        return [*_account_and_lane(*call), headers.get(UNIQUE_HEADER)]

    def _id_of(self, job: Job) -> str:
        return _result_id(job.task or self.name, _result_address(job), job.headers.get(_ENQUEUED_HEADER))


class _DjangoApp(App):
    backend: Backend

    def _before_worker(self, queues: Sequence[str]) -> None:
        self.backend._complete_declarations(queues)


class Backend(BaseTaskBackend):
    """With the option `database`, an alias, tasks are enqueued through the outbox, in the caller's transaction.

    With `enqueue_on_commit`, True or an alias, they are pushed after its commit, which works with any database.

    After a failed push or a rollback with `enqueue_on_commit`, only the enqueuing process knows that the job does not
    exist. Other processes report it as `READY` for a while.

    `get_result` returns the times and worker of the latest attempt, and up to ten errors. While the job is still in the
    outbox, the result lacks its arguments, `priority` and `run_after`. For a job that is rolled back or not yet
    committed, it raises `TaskResultDoesNotExist` if the database role may read the tables `lanemq.outbox` and
    `lanemq.held`. Otherwise that job is `READY`.

    The priorities 6 to 10 count as equal, as do 11 to 25, 26 to 50, 51 to 75 and 76 to 100. Negative ones are grouped
    in the same way. A UUID arrives as its text where `str` is declared.

    If a job's account and lane together exceed 36 characters, its ID has their hash. Another process then searches the
    names of the queue's lanes once: the recent ones, and all only if the job is not among those.
    """

    task_class = DjangoTask
    supports_defer = True
    supports_async_task = True
    supports_get_result = True
    supports_priority = True
    _has_imported_tasks = False
    _other_tasks: Sequence[tasks.Task[Any, Any]] = ()

    def __init__(self, alias: str, params: dict[str, Any]) -> None:
        super().__init__(alias, params)
        try:
            check_options(self.options, _OPTIONS)
        except TypeError as error:
            raise ImproperlyConfigured(f"TASKS[{alias!r}]: {error}") from None
        on_commit = self.options.get("enqueue_on_commit", False)
        if not (isinstance(on_commit, bool) or (isinstance(on_commit, str) and on_commit in connections)):
            raise ImproperlyConfigured(f"TASKS[{alias!r}]: enqueue_on_commit must be True, False or in DATABASES")
        if on_commit and self.options.get("database") is not None:
            raise ImproperlyConfigured(f"TASKS[{alias!r}]: set either database, for the outbox, or enqueue_on_commit")
        client: Any = {name: value for name, value in self.options.items() if name in ClientOptions.__annotations__}
        # Settings cannot import a module that needs models.
        account = self.options.get("account")
        client["account"] = (lambda: import_string(account)()) if isinstance(account, str) else account
        self.app = _apps.setdefault((alias, repr(params)), _DjangoApp(self.options.get("url"), **client))
        self.app.backend = self
        for name in self.options.get("queue_options", {}):
            if self.queues and name not in self.queues:
                raise ImproperlyConfigured(f"TASKS[{alias!r}]: queue_options names {name!r}, so add it to QUEUES")
        # Django keeps the queues in a set, but `strict_order` needs their order.
        for name in params.get("QUEUES", ()):
            self._queue(name)
        for task in list(_declared.values()):
            if task.backend == alias:
                self._register(task)

    def validate_task(self, task: tasks.Task[Any, Any]) -> None:
        super().validate_task(task)
        used = template_fields(getattr(task, "account", None)) | template_fields(getattr(task, "lane", None))
        if unknown := used - set(parameters_of(task.func)) if used else None:
            raise InvalidTask(f"{task.module_path} has no argument {min(unknown)!r} for its account or lane.")
        if getattr(task, "cron", None) is not None:
            try:
                _bind(task, [], {})
            except TypeError:
                raise InvalidTask(f"{task.module_path} has a cron schedule, so it cannot need arguments.") from None
        try:
            keys = check_defaults(_defaults_of(task))
            if any(templates := [*keys, getattr(task, "account", None), getattr(task, "lane", None)]):
                refuse_constants(task.func.__name__, templates, parameters_of(task.func))
        except (TypeError, ValueError) as error:
            raise InvalidTask(f"{task.module_path}: {error}.") from None
        if unknown := template_fields(keys[0]) - set(parameters_of(task.func)) if keys else None:
            raise InvalidTask(f"{task.module_path} has no argument {min(unknown)!r} for its key.")
        if getattr(task, "coalesce", False) and getattr(task, "cron", None) is None:
            raise InvalidTask(f"{task.module_path} has no cron schedule, so it cannot coalesce: use unique.")
        if getattr(task, "tz", "UTC") != "UTC" and getattr(task, "cron", None) is None:
            raise InvalidTask(f"{task.module_path} has no cron schedule, so it takes no tz.")
        declared = _declared.get(_name_of(task), task)
        if declared.module_path != task.module_path:
            raise InvalidTask(f"{task.module_path} has the same name as {declared.module_path}.")
        limits = self.options.get("queue_options", {}).get(declared.queue_name, {}).get("options") or {}
        has_limit = "retries" in self.options or "retryLimit" in limits or "retrySchedule" in limits
        for name in (
            () if has_limit or getattr(task, "retries", None) is not None else ("backoff", "max_backoff", "retry_on")
        ):
            if getattr(task, name, None) is not None:
                raise InvalidTask(f"{task.module_path} has {name}, but would not be retried: give it `retries` too.")
        _declared.setdefault(_name_of(task), task)
        self._register(task)

    def _queue(self, name: str) -> Queue:
        return self.app.queue(name, **self.options.get("queue_options", {}).get(name, {}))

    def _register(self, task: tasks.Task[Any, Any], queues: Sequence[str] = ()) -> None:
        """In every queue, because `using(queue_name=...)` can move a task to another."""
        for name in self.queues or {task.queue_name, *queues}:
            queue = self._queue(name)
            if _name_of(task) not in queue.tasks:
                queue._register(self._wrap(queue, task))
            if getattr(task, "account", None) is not None:
                queue._has_account_tasks = True
        declared = _declared[_name_of(task)]
        if (cron := getattr(declared, "cron", None)) is not None and declared.backend == self.alias:
            args: dict[str, Any] = {"args": [], "kwargs": {}}
            when = Cron(cron, tz=getattr(declared, "tz", "UTC"), coalesce=getattr(declared, "coalesce", False))
            schedule = CronJob(when, lambda: self._enqueuer(declared, None, [], {}, is_cron=True), args)
            self._queue(declared.queue_name)._crons[_name_of(task)] = schedule

    def _wrap(self, queue: Queue, task: tasks.Task[Any, Any]) -> Task[..., Any]:
        given: Any = {name: self.options[name] for name in RunOptions.__annotations__ if name in self.options}
        given |= {
            name: value for name in RunOptions.__annotations__ if (value := getattr(task, name, None)) is not None
        }
        options: TaskOptions = {"name": _name_of(task), "former_names": getattr(task, "former_names", ())}
        options.update(given)
        if getattr(task, "cron", None) is not None:
            # These apply to scheduled runs, whose arguments are the defaults.
            account = lane = None
            with contextlib.suppress(TypeError, ValueError, LookupError, AttributeError):
                account, lane = (
                    each and re.sub("[{}]", r"\g<0>\g<0>", each) for each in _account_and_lane(task, [], {})
                )
            options["lane"] = lane or f"cron{SEPARATOR}{_name_of(task)}"
            if account:
                options["account"] = account

        def run(job: Job, args: list[Any], kwargs: dict[str, Any]) -> _ReturnValue:
            run = _Run(self, task, job, args, kwargs)
            run.start()
            try:
                value = job._run_to_end(lambda: task.call(*run.context, *args, **kwargs))
            except BaseException as error:
                run.fail(error)
                raise
            run.succeed(value)
            return value

        async def arun(job: Job, args: list[Any], kwargs: dict[str, Any]) -> _ReturnValue:
            run = _Run(self, task, job, args, kwargs)
            await sync_to_async(run.start)()
            try:
                value = await job._await_to_end(task.acall(*run.context, *args, **kwargs))
            except BaseException as error:
                await sync_to_async(run.fail)(error)
                raise
            await sync_to_async(run.succeed)(value)
            return value

        ours = _WrappedTask(queue, arun if inspect.iscoroutinefunction(task.func) else run, **options)
        ours.declared = task
        ours._handler.django_task = (self.alias, queue.name, task.func.__module__, _name_of(task))
        ours._handler.retry_policy.retries_by_default = False
        return ours

    def _complete_declarations(self, queues: Sequence[str]) -> None:
        """Adds what a worker needs and no `@task` tells this backend: moves by `using(...)`, and failure handlers."""
        self._import_tasks()
        names = [*queues, *self.options.get("queue_options", {}), *self.app.queues]
        for task in list(_declared.values()):
            if task.backend == self.alias or any(_name_of(task) in each.tasks for each in self.app.queues.values()):
                self._register(task, names)
        for task in self._other_tasks:
            self._register(task, names)
        for queue in self.app.queues.values():
            # For the jobs that release 0.7 has enqueued.
            queue._account_priorities = {_priority_account(level): level for level in range(-10, 11) if level}
            for name in queue.tasks.keys() & _failure_handlers.keys():
                queue.tasks[name]._on_failure = _failure_handlers[name]

    def enqueue(self, task: tasks.Task[Any, Any], args: Any, kwargs: Any) -> TaskResult[Any, Any]:
        args, kwargs = _json_arguments(task, args, kwargs)
        database = self._database()
        enqueuer, now = self._enqueuer(task, database, args, kwargs), f"{int(time.time()):08x}"
        if enqueuer._account or enqueuer._lane or self.app._default_account:
            enqueuer = replace(enqueuer, _headers=(*enqueuer._headers, (_ENQUEUED_HEADER, now)))
        if database is None:
            prepared = enqueuer.prepare(args, kwargs)
            # The ID of a result has the call's own key, which is shorter than a message ID.
            prepared.ref._takes_message_id = False
            [job] = self.app.enqueue_many([prepared])
        else:
            job = enqueuer.enqueue(args, kwargs)
        result_id = _result_id(_name_of(task), job._address, now)
        result = self._result(task, result_id, TaskResultStatus.READY, args, kwargs, timezone.now())
        object.__setattr__(result, "is_new", job.is_new)
        task_enqueued.send(type(self), task_result=result)
        return result

    def _database(self) -> object:
        """None if the job is pushed at once."""
        if not (alias := self.options.get("enqueue_on_commit")):
            return self.options.get("database")
        connection = connections[DEFAULT_DB_ALIAS if alias is True else alias]
        # Without autocommit and outside `atomic`, Django cannot tell of the commit, and `on_commit` raises.
        is_in_transaction = connection.in_atomic_block or (connection.connection and not connection.get_autocommit())
        return OnCommit(connection, self.app.client) if is_in_transaction else None

    def _ours(self, task: tasks.Task[Any, Any]) -> Task[..., Any]:
        self.validate_task(task)
        return self.app.queues[task.queue_name].tasks[_name_of(task)]

    def _enqueuer(
        self, task: tasks.Task[Any, Any], database: object, args: Any, kwargs: Any, *, is_cron: bool = False
    ) -> Enqueuer[..., Any]:
        ours = self._ours(task)
        account, lane = (None, None) if is_cron else _account_and_lane(task, args, kwargs)
        options = _options_of(task, args, kwargs)
        if lane is None and (keyed := options.get("unique") or options.get("debounce")):
            lane = _lane_of_unique(task, keyed.key)
        # Without USE_TZ it is in local time.
        run_after = task.run_after and task.run_after.astimezone()
        headers = {_RUN_AFTER_HEADER: run_after.isoformat()} if run_after else {}
        if task.priority or _declared[_name_of(task)].priority:
            headers[_PRIORITY_HEADER] = str(int(task.priority))
            options["priority"] = _priority_level(task)
        enqueuer = ours.using(database, delay=run_after, account=account, lane=lane, **options)
        return replace(enqueuer, _headers=tuple(headers.items()))

    def get_result(self, result_id: str) -> TaskResult[Any, Any]:
        self._import_tasks()
        task, address = self._parse_id(result_id)
        # A job whose partition was not found is unknown in any other too.
        address = address._replace(partition=address.partition or _own_partition(address.key))
        client = self.app.client
        status = self.app.job(address.encode()).status()
        is_final = status.final
        if status.state == "unknown" and not is_final:
            is_final = self._partitions_in_outbox(address) == []
            # The relay may have moved the job meanwhile.
            status = self.app.job(address.encode()).status() if is_final else status
        if status.state == "unknown" and is_final:
            raise TaskResultDoesNotExist(result_id)
        records = []
        if status.offset is not None:
            route = path("resources/queues/{}/partitions/{}/peek", address.queue, address.partition)
            records = client.request("GET", f"{route}?limit=1&offset={status.offset}")["records"]
        # A job in the outbox, or a dead letter whose message is forgotten, has no record.
        record = next((each for each in records if each["offset"] == status.offset), None)
        given = record["data"]["args"] if record else {"args": [], "kwargs": {}}
        task = _as_stored(task, record or {})
        is_lost = status.state == "completed" and not status.succeeded
        state = _STATUSES.get("dead" if is_lost or status.result_error else status.state, TaskResultStatus.READY)
        enqueued_at = _time(record["createdAt"]) if record else self._outbox_time(address)
        result = self._result(task, str(result_id), state, given["args"], given["kwargs"], enqueued_at)
        result.worker_ids.extend(["unknown"] * max(status.attempts, status.succeeded))
        result = replace(result, finished_at=status.finished_at and _local(status.finished_at))
        if status.started_at:
            result = replace(
                result,
                started_at=_local(status.started_at),
                last_attempted_at=_local(status.started_at),
                worker_ids=[*result.worker_ids[1:], status.worker or "unknown"],
            )
        elif status.state not in ("pending", "delayed", "unknown") and (run := self._last_run(address)):
            started_at, finished_at = _time(run["started_at"]), _time(run["finished_at"])
            result = replace(
                result,
                started_at=started_at,
                last_attempted_at=started_at,
                finished_at=finished_at if result.is_finished else None,
                worker_ids=["unknown"] * (run["attempt"] - 1) + [run["worker"], *result.worker_ids[run["attempt"] :]],
            )
        result.errors.extend(_task_error(each.error) for each in status.errors)
        if status.state == "cancelled":
            result.errors.append(tasks.TaskError(exception_class_path="asyncio.CancelledError", traceback=""))
        elif status.result_error:
            result.errors.append(_result_error(status.result_error))
        elif (
            is_lost
            and status.error is None
            and not (status.errors and status.outcome in ("purged", "dropped", "replayed"))
        ):
            result.errors.append(_task_error(f"lanemq.JobFailed: the job's outcome is {status.outcome}"))
        elif status.error is not None and state != TaskResultStatus.SUCCESSFUL:
            # Either text may be cut.
            is_listed = result.errors and result.errors[-1].traceback[:100] == status.error[:100]
            texts = [status.error, result.errors.pop().traceback] if is_listed else [status.error]
            result.errors.append(_task_error(max(texts, key=len)))
        object.__setattr__(result, "_return_value", status.result)
        return result

    def _partitions_in_outbox(self, address: JobAddress) -> list[str] | None:
        alias = self.options.get("database")
        return partitions_in_outbox(connections[alias], address.queue, address.key) if alias else None

    def _outbox_time(self, address: JobAddress) -> datetime | None:
        """When a job was written to the outbox, to the second."""
        if not address.outbox_until:
            return None
        written = address.outbox_until - self._queue(address.queue)._forget_seconds
        return datetime.fromtimestamp(written, timezone.now().tzinfo)

    def _last_run(self, address: JobAddress) -> Any:
        return self.app.client.request("POST", "/api/v1/kv", _run_operation("get", address))["results"][0].get("value")

    def _result(
        self,
        task: tasks.Task[Any, Any],
        result_id: str,
        status: TaskResultStatus,
        args: list[Any],
        kwargs: dict[str, Any],
        enqueued_at: datetime | None,
    ) -> TaskResult[Any, Any]:
        return Result(
            task=task,
            id=result_id,
            status=status,
            enqueued_at=enqueued_at,
            started_at=None,
            finished_at=None,
            last_attempted_at=None,
            args=args,
            kwargs=kwargs,
            backend=self.alias,
            errors=[],
            worker_ids=[],
        )

    def _import_tasks(self) -> None:
        if self._has_imported_tasks:
            return
        autodiscover_modules("tasks")
        modules = [sys.modules.get(f"{config.name}.tasks") for config in apps.get_app_configs()]
        modules += map(importlib.import_module, self.options.get("imports", ()))
        values = [value for module in filter(None, modules) for value in vars(module).values()]
        # `using(backend=...)` can move a task of any backend here. `isinstance` would evaluate lazy objects.
        self._other_tasks = [
            each for each in values if issubclass(type(each), tasks.Task) and each.backend != self.alias
        ]
        for task in self._other_tasks:
            _declared.setdefault(_name_of(task), task)
        self._has_imported_tasks = True

    def _parse_id(self, result_id: str) -> tuple[tasks.Task[Any, Any], JobAddress]:
        """The address has no partition if the ID has only its hash, and the job was not found."""
        forms = [str(result_id), _unpacked_id(str(result_id))]
        for queue in self.queues or {*self.app.queues, *self.options.get("queue_options", {})}:
            for task in list(_declared.values()):
                for name in (_name_of(task), *getattr(task, "former_names", ())):
                    digest = _digest(queue, name)
                    for form in forms:
                        if form.startswith(digest) and (address := _address_in(queue, form.removeprefix(digest))):
                            return task.using(queue_name=queue, backend=self.alias), self._without_hash(address)
        raise TaskResultDoesNotExist(result_id)

    def _without_hash(self, address: JobAddress) -> JobAddress:
        if not (found := re.fullmatch(f"{SEPARATOR}([0-9a-f]{{8}})?([0-9a-f]{{16}})", address.partition)):
            return address
        enqueued, wanted = found.groups()
        if enqueued is None:
            message_id = UUID(f"{address.key}{address.outbox_until:08x}")
            address = JobAddress(address.queue, "", str(message_id))
        # A message ID begins with its time in milliseconds.
        seconds = int(enqueued, 16) if enqueued else min((message_id.int >> 80) // 1000, time.time())
        names = (each for each in self._possible_partitions(address, seconds) if _hash_of(each) == wanted)
        partition = _partitions.get(wanted) or next(names, "")
        if partition:
            _remember(partition)
        return address._replace(partition=partition)

    def _possible_partitions(self, address: JobAddress, enqueued: float) -> Iterator[str]:
        """The outbox comes first, because the relay may move the job meanwhile. The last list is for a wrong clock."""
        yield from (self._partitions_in_outbox(address) if address.outbox_until else None) or ()
        for since in (datetime.fromtimestamp(enqueued - _CLOCK_ERROR_SECONDS, UTC), None):
            yield from partitions_written_since(self.app.client._transport, address.queue, since)


class _Run:
    """Sends Django's signals for one run, and stores its times. Its methods block."""

    def __init__(
        self, backend: Backend, task: tasks.Task[Any, Any], job: Job, args: list[Any], kwargs: dict[str, Any]
    ) -> None:
        self._backend = backend
        self._job = job
        task = _as_stored(task.using(queue_name=job.queue, backend=backend.alias), job._wire)
        enqueued_at, now = _time(job._wire["createdAt"]), timezone.now()
        result_id = _result_id(job.task or _name_of(task), _result_address(job), job.headers.get(_ENQUEUED_HEADER))
        result = backend._result(task, result_id, TaskResultStatus.RUNNING, args, kwargs, enqueued_at)
        self._result = replace(result, started_at=now, last_attempted_at=now)
        self._started_at = now
        result.worker_ids.extend(["unknown"] * (job.attempt - 1) + [process_name()])
        self.context = [Context(task_result=self._result, job=job)] if task.takes_context else []

    def start(self) -> None:
        task_started.send(type(self._backend), task_result=self._result)

    def succeed(self, value: Any) -> None:
        try:
            if self._job._stop_reason == "timeout":
                raise TimeoutError
            value = _plain_json(value)
            within(to_json(value), self._job._result_bytes_max)
        except Exception as error:
            # After an unusable result the job still completes, with this error in place of the result.
            self.fail(error)
        else:
            self._finish(TaskResultStatus.SUCCESSFUL, value)

    def fail(self, error: BaseException) -> None:
        reason = self._job._stop_reason
        if reason == "timeout":
            error = TimeoutError("the task has exceeded its timeout")
        # A task that was deferred, or interrupted by its worker, has not finished.
        if not isinstance(error, RetryLater | Suspended) and reason not in ("shutdown", "lease_lost"):
            self._result.errors.append(_task_error(str(Ack.of(error).error)))
            self._finish(TaskResultStatus.FAILED, None)

    def _finish(self, status: TaskResultStatus, value: Any) -> None:
        now = timezone.now()
        result = replace(self._result, status=status, finished_at=now)
        object.__setattr__(result, "_return_value", value)
        # A queue that stores larger results also records the times.
        if self._job._result_bytes_max == RESULT_BYTES_MAX:
            self._store_times(now)
        task_finished.send_robust(type(self._backend), task_result=result)

    def _store_times(self, now: datetime) -> None:
        job = self._job
        run = {
            "started_at": self._started_at.astimezone().isoformat(),
            "finished_at": now.astimezone().isoformat(),
            "worker": self._result.worker_ids[-1],
            "attempt": job.attempt,
        }
        body = to_json(_run_operation("put", _result_address(job), value=run, ttlSeconds=job._wire["resultTtlSeconds"]))
        # One try, so that an outage does not hold the job's slot.
        request = Request("POST", "/api/v1/kv", body, timeout=2, is_background=True)
        try:
            run_blocking(self._backend.app.client._transport.send(request))
        except LaneError as error:
            log.warning("the times of %s were not stored: %s", job, error)


def _run_operation(op: str, address: JobAddress, **fields: object) -> dict[str, Any]:
    """A key of the job's partition needs no further grant, and is deleted with the partition."""
    namespace = {"name": _RUNS_NAMESPACE, "queue": address.queue, "partition": address.partition}
    key = hashlib.sha256(address.key.encode()).hexdigest()[:24]
    return {"operations": [{"op": op, "ns": namespace, "key": key, **fields}]}


def _as_stored(task: tasks.Task[Any, Any], message: Mapping[str, Any]) -> tasks.Task[Any, Any]:
    """Restores what `using(...)` had set, and the time that the job was rescheduled to."""
    declared = _declared[_name_of(task)]
    headers = message.get("headers") or {}
    with contextlib.suppress(ValueError, InvalidTask):
        text = message.get("movedTo") or headers.get(_RUN_AFTER_HEADER)
        run_after = _time(text) if text else None
        return replace(task, priority=int(headers.get(_PRIORITY_HEADER, declared.priority)), run_after=run_after)
    return task


def _refuse_lossy(value: Any) -> None:
    """Django's own conversion accepts these, although the task would get another value."""
    if is_form(value):
        refuse_repeated_fields(value)
    elif isinstance(value, Mapping) and any(isinstance(key, int | float | None) for key in value):
        raise ValueError("a key that is no string would arrive as one: convert it, or use list(items())")
    for part in parts(value).values() if isinstance(value, Mapping | list | tuple) else ():
        _refuse_lossy(part)


def _json_arguments(task: tasks.Task[Any, Any], args: Sequence[Any], kwargs: dict[str, Any]) -> tuple[Any, Any]:
    _refuse_lossy([args, kwargs])
    with contextlib.suppress(TypeError):
        return _plain_json(args), _plain_json(kwargs)
    parameters = parameters_of(task.func)
    positional = [each for each in parameters.values() if each.kind <= each.VAR_POSITIONAL]
    rest = next((each for each in parameters.values() if each.kind is each.VAR_KEYWORD), None)
    indexes = [*[None] * task.takes_context, *range(len(args))]
    for index in (supplied := supplied_positions(task.func)) or ():
        indexes.insert(index, None)
    # If a decorator may supply an argument, positional ones have no certain types.
    if supplied is None and len(indexes) + len(kwargs) != len(parameters):
        positional = []
    by_index = dict(zip(indexes, positional + positional[-1:] * len(indexes), strict=False))
    return (
        [_json_argument(task, by_index.get(index), value) for index, value in enumerate(args)],
        {name: _json_argument(task, parameters.get(name, rest), value) for name, value in kwargs.items()},
    )


def _json_argument(task: tasks.Task[Any, Any], parameter: inspect.Parameter | None, value: Any) -> Any:
    """Django ignores annotations, so only a value that it refuses, such as a UUID, is converted for a `str`."""
    with contextlib.suppress(TypeError):
        return _plain_json(value)
    if parameter and parameter.annotation is not parameter.empty:
        # `converter_for` raises it for a type that Pydantic cannot handle.
        with contextlib.suppress(DeadLetter):
            converter = converter_for(parameter.annotation, task.func)
            try:
                converter.validate(value)
            except ValidationError as error:
                value = converter.with_texts(value, error)
    return _plain_json(value)


def _bind(task: tasks.Task[Any, Any], args: Sequence[Any], kwargs: dict[str, Any]) -> dict[str, Any]:
    """The arguments by name. Raises TypeError if they cannot fit."""
    parameters = parameters_of(task.func)
    supplied = object()
    positional = [*[supplied] * task.takes_context, *args]
    for index in supplied_positions(task.func) or ():
        positional.insert(index, supplied)
    try:
        bound = inspect.Signature(list(parameters.values())).bind(*positional, **kwargs)
    except TypeError:
        if not hasattr(task.func, "__wrapped__"):
            raise
        # A decorator may add or remove arguments at any position, so positional ones have no certain names.
        defaults = {name: each.default for name, each in parameters.items() if each.default is not each.empty}
        return ({"args": list(args)} if args else defaults) | kwargs
    bound.apply_defaults()
    return {name: value for name, value in bound.arguments.items() if value is not supplied}


def _account_and_lane(task: tasks.Task[Any, Any], args: Sequence[Any], kwargs: dict[str, Any]) -> list[str | None]:
    given = getattr(task, "_account", None)
    templates = [getattr(task, "account", None) if given is None else None, getattr(task, "lane", None)]
    account, lane = _format(task, templates, args, kwargs)
    return [account if given is None else given, lane]


def _name_of(task: tasks.Task[Any, Any]) -> str:
    """The name of its jobs."""
    return str(getattr(task, "_job_name", task.module_path))


def _options_of(task: tasks.Task[Any, Any], args: Sequence[Any], kwargs: dict[str, Any]) -> dict[str, Any]:
    given = getattr(task, "_job_options", {})
    return with_defaults(_defaults_of(task), given, lambda key: _format(task, [key], args, kwargs)[0])


def _without_none(options: Mapping[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in options.items() if value is not None}


def _defaults_of(task: tasks.Task[Any, Any]) -> dict[str, Any]:
    return _without_none(
        {name: getattr(task, name, None) for name in JobDefaults.__annotations__ if name != "priority"}
    )


def _lane_of_unique(task: tasks.Task[Any, Any], key: Key) -> str | None:
    """It is short, since a result's ID contains it. A cron job keeps the lane of its runs."""
    if getattr(task, "cron", None) is not None:
        return None
    return hashlib.sha256(f"{_name_of(task)}{SEPARATOR}{key_text('a key', key)}".encode()).hexdigest()[:16]


def _format(
    task: tasks.Task[Any, Any], templates: Sequence[str | None], args: Sequence[Any], kwargs: dict[str, Any]
) -> list[str | None]:
    named = _bind(task, args, kwargs)
    fields = set().union(*map(template_fields, templates))
    # Most decorators change no arguments, but one that may supply an argument leaves positional ones without a name.
    may_be_shifted = args and supplied_positions(task.func) is None and len(args) + len(kwargs) < len(named)
    if uncertain := fields - (kwargs.keys() if may_be_shifted else named.keys()):
        raise TypeError(
            f"a decorator may change the arguments of {task.module_path}, "
            f"so pass {min(uncertain)!r} by name for its account or lane, or its key"
        )
    return [format_template(template, named) for template in templates]


def _result_address(job: Job) -> JobAddress:
    """A result names its job by the key of the call that created it. Cron jobs, children and SQL have longer keys."""
    message_id = None if UNIQUE_HEADER in job.headers else job._id
    address = address_of(job.queue, job.partition, job.key, job.headers, message_id)
    return address if _KEY.fullmatch(address.key) else JobAddress(job.queue, job.partition, str(job._id))


def _priority_level(task: tasks.Task[Any, Any]) -> int:
    level = bisect.bisect_left(_PRIORITY_LEVELS, abs(task.priority))
    return level if task.priority > 0 else -level


def _priority_account(level: int) -> str:
    return f"{_PRIORITY_ACCOUNT}{level:+}"


def _result_id(name: str, address: JobAddress, enqueued: str | None) -> str:
    """Django promises IDs of under 64 characters, so the ID omits what can be derived, and hashes what does not fit."""
    digest = _digest(address.queue, name)
    if not _KEY.fullmatch(address.key):
        return f"{_packed(digest + UUID(address.key).hex)}{SEPARATOR}{_remember(address.partition)}"
    partition = "" if address.partition == _own_partition(address.key) else address.partition
    if level := re.fullmatch(f"{_PRIORITY_ACCOUNT}([+-][0-9]+){SEPARATOR}{address.key}", partition):
        partition = str(int(level[1]))
    digits = f"{digest}{address.key}{address.outbox_until:08x}"
    if len(digits + partition) <= _ID_LENGTH_MAX or enqueued is None:
        return digits + partition
    # This leaves 36 characters for the account, as a UUID needs.
    account, _, lane = partition.partition(SEPARATOR)
    packed = _packed(digits) + (account if lane == address.key else partition)
    return packed if len(packed) <= _ID_LENGTH_MAX else f"{_packed(digits)}{SEPARATOR}{enqueued}{_remember(partition)}"


def _packed(digits: str) -> str:
    return base64.urlsafe_b64encode(bytes.fromhex(digits)).decode().rstrip("=")


def _hash_of(partition: str) -> str:
    return hashlib.sha256(partition.encode()).hexdigest()[:16]


def _remember(partition: str) -> str:
    """Returns its hash."""
    _partitions[hashed := _hash_of(partition)] = partition
    if len(_partitions) > _PARTITIONS_MAX:
        _partitions.popitem(last=False)
    return hashed


def _unpacked_id(result_id: str) -> str:
    """The long form of an ID that `_result_id` has packed."""
    if not (found := re.fullmatch(r"([A-Za-z0-9_-]{27})(.+)", result_id, re.DOTALL)):
        return ""
    digits, place = base64.urlsafe_b64decode(found[1] + "=").hex(), found[2]
    return digits + (place if SEPARATOR in place else f"{place}{SEPARATOR}{digits[8:32]}")


def _address_in(queue: str, text: str) -> JobAddress | None:
    """`text` is a result's ID without the digest."""
    if found := re.fullmatch(r"([0-9a-f]{24})([0-9a-f]{8})(.*)", text, re.DOTALL):
        key, until, partition = found.groups()
        if re.fullmatch("-?[0-9]{1,2}", partition):
            partition = f"{_priority_account(int(partition))}{SEPARATOR}{key}"
        return JobAddress(queue, partition or _own_partition(key), key, int(until, 16))
    with contextlib.suppress(ValueError):
        if text.startswith(".") and (address := JobAddress.decode(text[1:])).queue == queue:
            return address
    return None


def _digest(queue: str, task: str) -> str:
    return hashlib.sha256(f"{queue}\0{task}".encode()).hexdigest()[:8]


def _own_partition(key: str) -> str:
    return f"{escape_account(None)}{SEPARATOR}{key}"


def _time(text: str) -> datetime:
    return _local(datetime.fromisoformat(text))


def _local(moment: datetime) -> datetime:
    return moment if timezone.is_aware(timezone.now()) else timezone.make_naive(moment)


def _task_error(text: str) -> tasks.TaskError:
    """A worker's error text starts with the exception's class, and the broker's own does not."""
    named = re.match(r"([\w.]+): ", text)
    name = named[1] if named else "RuntimeError"
    return tasks.TaskError(exception_class_path=name if "." in name else f"builtins.{name}", traceback=text)


def _result_error(text: str) -> tasks.TaskError:
    name = "TypeError" if text.startswith("TypeError(") else "ValueError"
    return _task_error(f"{name}: the result was not stored: {text}")


def _find_handler(alias: str, queue: str, module: str, name: str) -> Handler:
    """For a child process. The worker names only the tasks that it knows."""
    importlib.import_module(module)
    app = worker_app(alias)
    if queue not in app.queues or name not in app.queues[queue].tasks:
        app._before_worker([queue])
    return app.queues[queue].tasks[name]._handler


def worker_app(alias: str = DEFAULT_TASK_BACKEND_ALIAS) -> App:
    """The `App` of a backend, with the tasks of each installed app's `tasks` module and of the option `imports`."""
    if not apps.ready:
        django.setup()
    backend = task_backends[alias]
    if not isinstance(backend, Backend):
        raise ImproperlyConfigured(f"the BACKEND of TASKS[{alias!r}] is not 'lanemq.django.Backend'")
    backend._import_tasks()
    return backend.app


def __getattr__(name: str) -> App:
    if name == "app":
        return worker_app()
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
