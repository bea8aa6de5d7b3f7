"""A backend for `django.tasks` (Django 6.0 or newer). Its worker is `python -m lanemq worker lanemq.django:app`."""

from __future__ import annotations

import contextlib
import hashlib
import importlib
import inspect
import os
import re
import socket
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Annotated, Any

import django
from django.apps import apps
from django.core.exceptions import ImproperlyConfigured
from django.db import close_old_connections
from django.tasks import DEFAULT_TASK_BACKEND_ALIAS, TaskContext, TaskResult, TaskResultStatus, task_backends
from django.tasks import base as tasks
from django.tasks.backends.base import BaseTaskBackend
from django.tasks.exceptions import InvalidTask, TaskResultDoesNotExist
from django.tasks.signals import task_enqueued, task_finished, task_started
from django.utils import timezone
from django.utils.json import normalize_json
from django.utils.module_loading import autodiscover_modules
from pydantic import AfterValidator

from ._app import App
from ._client import ClientOptions
from ._errors import RetryLater
from ._jobs import SEPARATOR, Job, JobAddress, escape_account
from ._message import Ack
from ._task import Task, TaskOptions, format_template, template_fields
from ._values import Duration, check_options, path

__all__ = ["Backend", "Context", "DjangoTask", "worker_app"]

_OPTIONS = ["database", "imports", "queue_options", "retries", "url", *ClientOptions.__annotations__]
_STATUSES = {
    "leased": TaskResultStatus.RUNNING,
    "completed": TaskResultStatus.SUCCESSFUL,
    "dead": TaskResultStatus.FAILED,
    "cancelled": TaskResultStatus.FAILED,
}
_ReturnValue = Annotated[Any, AfterValidator(normalize_json)]

# Django creates a backend for each thread, and again when a test overrides the settings.
_apps: dict[tuple[str, str], App] = {}
# By module path. A worker runs only these, and never imports what a message names.
_declared: dict[str, tasks.Task[Any, Any]] = {}


@dataclass(frozen=True, slots=True, kw_only=True)
class DjangoTask(tasks.Task):  # type: ignore[type-arg]
    """Adds options of `lanemq.TaskOptions` to `@task(...)`, which passes them on from Django 6.1."""

    account: str | None = None
    lane: str | None = None
    retries: int | None = None
    backoff: Duration | None = None
    max_backoff: Duration | None = None
    timeout: Duration | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Context(TaskContext):  # type: ignore[type-arg, misc]
    """What a task with `takes_context=True` receives. `job` has `progress` and `cancelled`."""

    job: Job


class Backend(BaseTaskBackend):
    """With the option `database`, an alias, tasks are enqueued through the outbox, in the caller's transaction."""

    task_class = DjangoTask
    supports_defer = True
    supports_async_task = True
    supports_get_result = True
    _has_imported_tasks = False

    def __init__(self, alias: str, params: dict[str, Any]) -> None:
        super().__init__(alias, params)
        try:
            check_options(self.options, _OPTIONS)
        except TypeError as error:
            raise ImproperlyConfigured(f"TASKS[{alias!r}]: {error}") from None
        client: Any = {name: value for name, value in self.options.items() if name in ClientOptions.__annotations__}
        self.app = _apps.setdefault((alias, repr(params)), App(self.options.get("url"), **client))
        for task in list(_declared.values()):
            if task.backend == alias:
                self._register(task)

    def validate_task(self, task: tasks.Task[Any, Any]) -> None:
        super().validate_task(task)
        used = template_fields(getattr(task, "account", None)) | template_fields(getattr(task, "lane", None))
        if unknown := used - set(inspect.signature(task.func).parameters) if used else None:
            raise InvalidTask(f"{task.module_path} has no argument {min(unknown)!r} for its account or lane.")
        _declared.setdefault(task.module_path, task)
        self._register(task)

    def _register(self, task: tasks.Task[Any, Any]) -> None:
        """In every queue, because `using(queue_name=...)` can move a task to another."""
        options: TaskOptions = {"name": task.module_path, "retries": self.options.get("retries", 0)}
        for option in ("retries", "backoff", "max_backoff", "timeout"):
            if getattr(task, option, None) is not None:
                options[option] = getattr(task, option)

        def run(job: Job, args: list[Any], kwargs: dict[str, Any]) -> _ReturnValue:
            return self._run(task, job, args, kwargs)

        for name in self.queues or {task.queue_name}:
            queue = self.app.queue(name, **self.options.get("queue_options", {}).get(name, {}))
            if task.module_path not in queue.tasks:
                queue.tasks[task.module_path] = Task(queue, run, **options)
            if getattr(task, "account", None) is not None:
                self.app.queue(name, options={"accountSeparator": SEPARATOR})

    def enqueue(self, task: tasks.Task[Any, Any], args: Any, kwargs: Any) -> TaskResult[Any, Any]:
        self.validate_task(task)
        args, kwargs = normalize_json(args), normalize_json(kwargs)
        bound = inspect.signature(task.func).bind(*[None] * task.takes_context, *args, **kwargs)
        bound.apply_defaults()
        account, lane = (format_template(getattr(task, name, None), bound.arguments) for name in ("account", "lane"))
        # Without USE_TZ it is in local time.
        run_after = task.run_after and task.run_after.astimezone()
        ours = self.app.queues[task.queue_name].tasks[task.module_path]
        job = ours.using(self.options.get("database"), delay=run_after, account=account, lane=lane).enqueue(
            args, kwargs
        )
        result = self._result(task, job._address, TaskResultStatus.READY, args, kwargs, timezone.now())
        task_enqueued.send(type(self), task_result=result)
        return result

    def get_result(self, result_id: str) -> TaskResult[Any, Any]:
        self._import_tasks()
        task, address = self._parse_id(result_id)
        client = self.app.client
        status = self.app.job(address.encode()).status()
        if status.state == "unknown":
            raise TaskResultDoesNotExist(result_id)
        records = []
        if status.offset is not None:
            route = path("resources/queues/{}/partitions/{}/peek", address.queue, address.partition)
            records = client.request("GET", f"{route}?limit=1&offset={status.offset}")["records"]
        # A job in the outbox, or a dead letter whose message is forgotten, has no record.
        record = next((each for each in records if each["transactionId"] == address.key), None)
        given = record["data"]["args"] if record else {"args": [], "kwargs": {}}
        state = TaskResultStatus.FAILED if status.result_error else _STATUSES.get(status.state, TaskResultStatus.READY)
        result = self._result(
            task, address, state, given["args"], given["kwargs"], record and _time(record["createdAt"])
        )
        result.worker_ids.extend(["unknown"] * max(status.attempts, status.state == "completed"))
        if status.state == "cancelled":
            result.errors.append(tasks.TaskError(exception_class_path="asyncio.CancelledError", traceback=""))
        elif status.result_error:
            result.errors.append(_task_error(f"ValueError: the result was not stored: {status.result_error}"))
        elif status.error is not None and state != TaskResultStatus.SUCCESSFUL:
            result.errors.append(_task_error(status.error))
        object.__setattr__(result, "_return_value", status.result)
        return result

    def _run(self, task: tasks.Task[Any, Any], job: Job, args: list[Any], kwargs: dict[str, Any]) -> Any:
        task = task.using(queue_name=job.queue, backend=self.alias)
        result = self._result(task, job._address, TaskResultStatus.RUNNING, args, kwargs, _time(job._wire["createdAt"]))
        result = replace(result, started_at=timezone.now(), last_attempted_at=timezone.now())
        result.worker_ids.extend(["unknown"] * (job.attempt - 1) + [f"{socket.gethostname()}:{os.getpid()}"])
        with contextlib.ExitStack() as stack:
            close_old_connections()
            stack.callback(close_old_connections)
            task_started.send(type(self), task_result=result)
            try:
                context = [Context(task_result=result, job=job)] if task.takes_context else []
                value = task.call(*context, *args, **kwargs)
            except RetryLater:
                raise
            except BaseException as error:
                result = replace(result, status=TaskResultStatus.FAILED, finished_at=timezone.now())
                result.errors.append(_task_error(str(Ack.of(error).error)))
                task_finished.send_robust(type(self), task_result=result)
                raise
            result = replace(result, status=TaskResultStatus.SUCCESSFUL, finished_at=timezone.now())
            object.__setattr__(result, "_return_value", value)
            task_finished.send_robust(type(self), task_result=result)
            return value

    def _result(
        self,
        task: tasks.Task[Any, Any],
        address: JobAddress,
        status: TaskResultStatus,
        args: list[Any],
        kwargs: dict[str, Any],
        enqueued_at: datetime | None,
    ) -> TaskResult[Any, Any]:
        # Django promises IDs of under 64 characters, so the ID omits what can be derived.
        partition = "" if address.partition == _own_partition(address.key) else address.partition
        return TaskResult(
            task=task,
            id=f"{_digest(address.queue, task.module_path)}{address.key}{address.outbox_until:08x}{partition}",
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
        if not self._has_imported_tasks:
            autodiscover_modules("tasks")
            for module in self.options.get("imports", ()):
                importlib.import_module(module)
            self._has_imported_tasks = True

    def _parse_id(self, result_id: str) -> tuple[tasks.Task[Any, Any], JobAddress]:
        if parts := re.fullmatch(r"([0-9a-f]{8})([0-9a-f]{24})([0-9a-f]{8})(.*)", str(result_id), re.DOTALL):
            digest, key, until, partition = parts.groups()
            for queue in list(self.app.queues.values()):
                for name in list(queue.tasks):
                    if name in _declared and _digest(queue.name, name) == digest:
                        task = _declared[name].using(queue_name=queue.name, backend=self.alias)
                        return task, JobAddress(queue.name, partition or _own_partition(key), key, int(until, 16))
        raise TaskResultDoesNotExist(result_id)


def _digest(queue: str, task: str) -> str:
    return hashlib.sha256(f"{queue}\0{task}".encode()).hexdigest()[:8]


def _own_partition(key: str) -> str:
    return f"{escape_account(None)}{SEPARATOR}{key}"


def _time(text: str) -> datetime:
    time = datetime.fromisoformat(text)
    return time if timezone.is_aware(timezone.now()) else timezone.make_naive(time)


def _task_error(text: str) -> tasks.TaskError:
    """A worker's error text starts with the exception's class, and the broker's own does not."""
    named = re.match(r"([\w.]+): ", text)
    name = named[1] if named else "RuntimeError"
    return tasks.TaskError(exception_class_path=name if "." in name else f"builtins.{name}", traceback=text)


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
