"""The typed calls of a job with steps, for coroutines and in their blocking form."""

from __future__ import annotations

import asyncio
import hashlib
import math
import threading
from collections.abc import Awaitable, Callable, Coroutine, Iterable
from datetime import datetime
from typing import Any, Literal, overload

from .._base.drivers import is_in_event_loop, run_blocking
from .._base.durations import Duration, seconds, timing
from .._base.entry_names import Prefix
from .._base.errors import DeadLetter, Wait
from .._client.message import Message
from .._values.conversion import converter_for
from .gather import ChildJob, ChildOutcome, Gather
from .job_log import Appender, JobLog
from .output_writer import OutputWriter, Writer
from .step_runner import Rules, Steps, check_name
from .waits import Over, check_event, check_sleep

type Async[T] = Coroutine[Any, Any, T]

# Two parents can wait behind each other, so even a gather has a timeout.
_GATHER_TIMEOUT = "30d"
_creating = threading.Lock()


class StepCalls(Message):
    """After a retry or a wait, the task runs again from its start. Each call needs a name that is unique in the job.

    If a run throws an incomplete copy of a kept error before it has made the calls that followed the original, the job
    still keeps the error. A step that has thrown or was cut short counts as such a call, so each step after such an
    error takes two entries of the log. If one of those calls fails too, and a retry repeats it, the calls that followed
    that failure need not be made again. So test a detail of the error before the task starts another call.

    If `asyncio.timeout` or a `TaskGroup` has cancelled a call, later runs do not execute that call. They await it until
    your timeout or group cancels it again.
    """

    _appender: Appender
    _started_steps: Steps | None = None
    _rules = Rules()
    _has_begun = False
    _main_task: asyncio.Task[Any] | None = None

    @overload
    def step[**P, T](
        self, name: str, function: Callable[P, Awaitable[T]], /, *args: P.args, **kwargs: P.kwargs
    ) -> Async[T]: ...
    @overload
    def step[**P, T](self, name: str, function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Async[T]: ...

    def step(self, name: str, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Async[Any]:
        """Calls the function and stores its value, by its return annotation. Later runs get the stored value.

        A plain function runs in a thread. It runs again if the worker dies before the value is stored: see `step_key`.

        A Django or SQLAlchemy row dead-letters the job if it or a related one is new or has unsaved changes, or if a
        column cannot be stored. Django tracks no changes, so only its new rows are refused.

        If a step starts a thread that calls a wait, the worker cannot tell that the wait is inside the step. The job
        then occupies its slot for the whole wait, with a warning after a minute.
        """
        self._check_awaitable("step")
        return self._steps.expecting(name, self._steps.step(name, function, args, kwargs))

    def sleep(self, name: str, duration: Duration | None = None, *, until: datetime | None = None) -> Async[None]:
        """Suspends the job, which frees its slot but not its lane. The first run fixes the end."""
        self._check_awaitable("sleep")
        return self._steps.expecting(name, self._sleep(name, duration, until))

    @overload
    def wait_for[T](self, name: str, type: type[T], *, timeout: Duration) -> Async[T]: ...
    @overload
    def wait_for(self, name: str, type: Any = Any, *, timeout: Duration) -> Async[Any]: ...

    def wait_for(self, name: str, type: Any = Any, *, timeout: Duration) -> Async[Any]:
        """Suspends the job until `ref.send(name, value)`, and returns the value or raises EventTimeout."""
        self._check_awaitable("wait_for")
        return self._steps.expecting(name, self._wait_for(name, type, timeout))

    @overload
    def gather[T](
        self,
        name: str,
        jobs: Iterable[ChildJob[T]],
        *,
        timeout: Duration = ...,
        return_outcomes: Literal[False] = ...,
    ) -> Async[list[T]]: ...
    @overload
    def gather[T](
        self, name: str, jobs: Iterable[ChildJob[T]], *, timeout: Duration = ..., return_outcomes: Literal[True]
    ) -> Async[list[ChildOutcome[T]]]: ...

    def gather(
        self,
        name: str,
        jobs: Iterable[ChildJob[Any]],
        *,
        timeout: Duration = _GATHER_TIMEOUT,
        return_outcomes: bool = False,
    ) -> Async[list[Any]]:
        """Enqueues the jobs from `task.prepare(...)` once, and suspends until all have ended. Returns their results.

        If any did not succeed, it raises ChildrenFailed; with `return_outcomes` it returns every outcome instead.

        With more than 25,000 children, or a nearly full log, some children cannot report to their parent's log, so the
        parent's worker looks up their status. If the parent's workers are all down for longer than `forget_after`,
        those children are deleted, and count as failed with the outcome `unknown`.

        A child goes on after a timeout if no worker has the `manage` grant. If its parent is cancelled while the
        key-value store is full or off, it finishes its current run, and starts no other. If the parent's queue is
        rewound, the parent enqueues new children, and the old ones are cancelled unless they have a `key`.

        Unless a child has a `key`, the ID in its outcome differs from the one that `prepare` gave.

        If you redrive a parent whose `gather` has timed out, the timeout starts again, and the cancelled children are
        enqueued again as new jobs.
        """
        self._check_awaitable("gather")
        return self._steps.expecting(name, self._gather(name, jobs, timeout, return_outcomes))

    @property
    def sync(self) -> SyncSteps:
        """The blocking forms of `step`, `sleep`, `wait_for` and `gather`, for a plain `def`."""
        return SyncSteps(self)

    def step_key(self, name: str) -> str:
        """An idempotency key for an outside API. It is the same in every run of this job."""
        check_name(name)
        return hashlib.sha256(f"{self._wire['id']}:{name}".encode()).hexdigest()[:32]

    def write(self, chunk: Any) -> None:
        """Adds a JSON value to what `ref.output()` yields. It never blocks, and raises if 16 MiB are still unsent."""
        if self._is_in_hooks or not self._has_ended:
            self._steps.write(chunk)

    @property
    def _steps(self) -> Steps:
        if self._started_steps is None:
            with _creating:
                self._started_steps = self._started_steps or Steps(
                    self, self._appender, self._create_writer, lambda: self._main_task, self._rules
                )
        return self._started_steps

    def _create_writer(self, log: JobLog) -> Writer:
        return OutputWriter(log)

    def _sleep(self, name: str, duration: Duration | None, until: datetime | None) -> Async[None]:
        def length() -> dict[str, int]:
            if duration is not None and until is None:
                return {"ms": self._milliseconds(name, duration)}
            if duration is not None or not isinstance(until, datetime) or until.utcoffset() is None:
                needs = "either a duration, or `until` as a datetime with a time zone"
                raise self._steps.misused(f"the sleep {name!r} needs {needs}")
            return {"until": timing(until)["dueAt"]}

        return self._steps.wait(name, lambda _: check_sleep(self._steps.log, name, length))

    def _wait_for(self, name: str, kind: Any, timeout: Duration) -> Async[Any]:
        def length() -> dict[str, int]:
            return {"ms": self._milliseconds(name, timeout)}

        converter = converter_for(kind)
        return self._steps.wait(name, lambda _: check_event(self._steps.log, name, length, converter))

    def _milliseconds(self, name: str, duration: Duration, stored: int | None = None) -> int:
        """A duration that is computed from a time in the past counts as zero."""
        try:
            return math.ceil(seconds(duration, clamp=True) * 1000)
        except (TypeError, ValueError) as error:
            if stored is not None:
                return stored
            raise self._steps.misused(f"the wait {name!r} needs a duration: {error}") from None

    def _check_form(self, call: str, *, is_async: bool) -> None:
        """Otherwise a plain `def` would skip the call without a sign, and a coroutine would block its loop."""
        if is_async and not is_in_event_loop():
            raise self._steps.misused(f"job.{call} is for coroutines: in a plain def, call job.sync.{call}")
        if not is_async and is_in_event_loop():
            raise self._steps.misused(f"job.sync.{call} would block the event loop: in a coroutine, await job.{call}")

    def _gather(
        self, name: str, jobs: Iterable[ChildJob[Any]], timeout: Duration, return_outcomes: bool
    ) -> Async[list[Any]]:
        jobs, log = list(jobs), self._steps.log
        if not all(isinstance(job, ChildJob) for job in jobs):
            raise self._steps.misused(f"gather {name!r} takes the jobs that `task.prepare(...)` returns")
        if not isinstance(return_outcomes, bool):
            raise self._steps.misused("return_outcomes must be True or False")

        def check(failed: list[Any] | None) -> Awaitable[Wait | Over]:
            plan = log.get(Prefix.GATHER.of(name))
            milliseconds = self._milliseconds(name, timeout, plan.value["ms"] if plan else None)
            gather = self._steps.gathers[name] = Gather(self, log, name, jobs)
            return gather.check(milliseconds, failed, return_outcomes=return_outcomes)

        return self._steps.wait(name, check, is_gather=True)

    def _run_to_end(self, call: Callable[[], Any]) -> Any:
        """Calls the task, and then ends its steps. For a coroutine, it returns one that does."""
        self._has_begun = True
        try:
            # A hook may have swallowed the suspension of its own wait.
            if self._started_steps is not None:
                self._started_steps.raise_if_suspended()
            value = call()
        except BaseException as error:
            run_blocking(self._end(error))
            raise
        if asyncio.iscoroutine(value):
            return self._await_to_end(value)
        run_blocking(self._end(None))
        return value

    async def _await_to_end[T](self, work: Awaitable[T]) -> T:
        self._has_begun, self._main_task = True, asyncio.current_task()
        try:
            value = await work
        except GeneratorExit:
            raise
        except BaseException as error:
            await self._end(error)
            raise
        await self._end(None)
        return value

    async def _end(self, error: BaseException | None) -> None:
        try:
            # Even a run without a call makes the output of earlier runs void.
            if not self._has_ended and (self._started_steps is not None or self._wire.get("hasLog")):
                await self._steps.end(error)
        finally:
            self._has_ended = True

    async def _after_hooks(self) -> None:
        self._has_ended, self._is_in_hooks = True, False
        if self._started_steps is not None:
            await self._started_steps.flush()

    def _check_awaitable(self, call: str) -> None:
        self._check_form(call, is_async=True)
        if not self._has_begun or (self._has_ended and asyncio.current_task() is self._main_task):
            raise DeadLetter(f"a hook cannot await job.{call}: call it in the task")

    async def _before_own_ack(self) -> None:
        if self._started_steps is not None:
            self._started_steps.raise_if_misused()
            self._started_steps.raise_if_suspended()
            await self._started_steps.flush()
        await super()._before_own_ack()


class SyncSteps:
    """`job.sync`: the job's calls of the same names, for a task that is a plain `def`."""

    def __init__(self, job: StepCalls) -> None:
        self._job = job

    @overload
    def step[**P, T](
        self, name: str, function: Callable[P, Awaitable[T]], /, *args: P.args, **kwargs: P.kwargs
    ) -> T: ...
    @overload
    def step[**P, T](self, name: str, function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T: ...

    def step(self, name: str, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        self._job._check_form("step", is_async=False)
        return run_blocking(self._job._steps.step(name, function, args, kwargs))

    def sleep(self, name: str, duration: Duration | None = None, *, until: datetime | None = None) -> None:
        self._job._check_form("sleep", is_async=False)
        run_blocking(self._job._sleep(name, duration, until))

    @overload
    def wait_for[T](self, name: str, type: type[T], *, timeout: Duration) -> T: ...
    @overload
    def wait_for(self, name: str, type: Any = Any, *, timeout: Duration) -> Any: ...

    def wait_for(self, name: str, type: Any = Any, *, timeout: Duration) -> Any:
        self._job._check_form("wait_for", is_async=False)
        return run_blocking(self._job._wait_for(name, type, timeout))

    @overload
    def gather[T](
        self,
        name: str,
        jobs: Iterable[ChildJob[T]],
        *,
        timeout: Duration = ...,
        return_outcomes: Literal[False] = ...,
    ) -> list[T]: ...
    @overload
    def gather[T](
        self, name: str, jobs: Iterable[ChildJob[T]], *, timeout: Duration = ..., return_outcomes: Literal[True]
    ) -> list[ChildOutcome[T]]: ...

    def gather(
        self,
        name: str,
        jobs: Iterable[ChildJob[Any]],
        *,
        timeout: Duration = _GATHER_TIMEOUT,
        return_outcomes: bool = False,
    ) -> list[Any]:
        self._job._check_form("gather", is_async=False)
        return run_blocking(self._job._gather(name, jobs, timeout, return_outcomes))
