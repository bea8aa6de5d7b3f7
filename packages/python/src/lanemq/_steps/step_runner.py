"""One run of a job with steps: which calls are in progress, what they store, and when the job suspends."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import functools
import inspect
import os
import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import Any, TypeVar

from pydantic import ValidationError

from .._base import orm
from .._base.clock import monotonic
from .._base.drivers import BlockingDriver, driver, is_in_event_loop
from .._base.errors import ConversionWarning, DeadLetter, EventTimeout, Suspended, Wait
from .._client.message import Message, leaves, within
from .._values.conversion import Converter, converter_of, without_values
from .._values.encoding import UnfitValue, to_json
from .._values.parts import loaded
from .job_log import VALUE_BYTES_MAX, Appender, JobLog
from .output_writer import CHUNK_BYTES_MAX, Writer

T = TypeVar("T")

_NAME_BYTES_MAX = 200
_THREADS_MAX = 256
# Before a job suspends, its other branches get this many turns of the loop, or this time, to reach their next call.
_SETTLE_TURNS = 20
_SETTLE_SECONDS = 0.005
# A branch whose step has failed gets this time to clean up and raise the error.
_UNWIND_SECONDS = 1.0
# While steps are running, a wait reads the log at this interval.
_WATCH_SECONDS = 0.5


def check_name(name: str, error: type[Exception] = DeadLetter) -> None:
    try:
        if isinstance(name, str) and 0 < len(name.encode()) <= _NAME_BYTES_MAX and not name.startswith("lanemq:"):
            return
    except UnicodeError:
        pass
    raise error(f"a name must be a string of 1 to {_NAME_BYTES_MAX} bytes, not starting with 'lanemq:': {name!r:.300}")


@dataclass(slots=True)
class _Step:
    steps: Steps
    name: str
    outer: _Step | None
    is_running: bool = True
    has_failed: bool = False
    inner_names: list[str] = field(default_factory=list)


_current_step: contextvars.ContextVar[_Step | None] = contextvars.ContextVar("lanemq_step", default=None)


class Steps:
    """The job's coroutines and threads share it. It waits only through `driver()`, so each call has both forms."""

    def __init__(self, job: Message, appender: Appender, create_writer: Callable[[JobLog], Writer]) -> None:
        self._create_writer = create_writer
        self.log = JobLog(job, appender)
        self._job = job
        self._lock = threading.Lock()
        self._names: set[str] = set()
        self._rejected: set[str] = set()
        self._busy = 0
        """The calls in progress, apart from waits that are blocked."""
        self._finished = 0
        self._on_idle: list[Callable[[], None]] = []
        self._waits: dict[str, Wait] = {}
        self._errors: list[Exception] = []
        """Those of the steps that have failed."""
        self._unwinding: set[asyncio.Task[Any]] = set()
        """The asyncio tasks whose last call was such a step."""
        self._is_suspended = False
        self._is_ending = False
        self._output: Writer | None = None
        self._steps_with_output: set[str | None] = set()

    # Steps and output

    async def step(self, name: str, function: Callable[..., Any], args: Any, kwargs: Any) -> Any:
        converter, call = converter_of(function), functools.partial(function, *args, **kwargs)
        step = _Step(self, name, self._running_step())
        self._begin(name, step.outer)
        try:
            await self.log.load()
            entry = self.log.get(f"step:{name}")
            if entry is None:
                value = self._recovered(name, converter, call) or await self._run(step, call, converter)
                await self.flush()
                entry = await self.log.put(f"step:{name}", value)
        except BaseException as error:
            step.has_failed = True
            self._names.difference_update([name, *step.inner_names])
            if isinstance(error, Exception):
                self._errors.append(error)
                if task := _current_task():
                    self._unwinding.add(task)
            raise
        finally:
            self._leave()
        if step.outer is not None:
            step.outer.inner_names += [name, *step.inner_names]
        try:
            return converter.decode(entry.value.get("value"), "step", entry.value.get("types"), call)
        except ValueError as error:
            cure = "Restore the type, or rename the step so that it runs again"
            reason = without_values(error)
            raise DeadLetter(f"the stored value of step {name!r} does not fit its type. {cure}: {reason}") from None

    def _recovered(self, name: str, converter: Converter, call: functools.partial[Any]) -> bytes | None:
        """The checkpoint that an earlier run has rejected, if it fits the step's type by now."""
        if name not in self._rejected and (entry := self.log.get(f"rejected:{name}")):
            with contextlib.suppress(ValueError):
                text = to_json(entry.value)
                converter.decode(entry.value.get("value"), "step", entry.value.get("types"), call)
                return text
        return None

    async def _run(self, step: _Step, call: functools.partial[Any], converter: Converter) -> bytes:
        """Returns the value of the step's checkpoint."""
        self._job._raise_if_stopped()
        if self.log.earlier_output.pop(step.name, None) or step.name in self._steps_with_output:
            self._writer().add(step.name, None)
        token, began_at = _current_step.set(step), monotonic()
        try:
            with self.log.client._step_span(step.name):
                value = await _call(step.name, call)
        finally:
            step.is_running = False
            _current_step.reset(token)
        milliseconds = round((monotonic() - began_at) * 1000)
        # A function that has noticed the interruption may have returned early.
        if self._job._has_seen_stop:
            self._job._raise_if_stopped()
        if self._job._has_ended:
            raise asyncio.CancelledError("the job's run has ended")

        def encode(converter: Converter) -> bytes:
            members = converter.encode_returned(value, f"step {step.name!r}", "step", VALUE_BYTES_MAX - 32, call)
            try:
                return within(b'{%s,"ms":%d}' % (members, milliseconds), VALUE_BYTES_MAX)
            except ValueError as error:
                raise UnfitValue(error) from None

        try:
            value = loaded(value)
            return encode(converter)
        except Exception as error:
            cure, reason = "Return up to 1 MiB of the type that its function declares", without_values(error)
            self._rejected.add(step.name)
            if isinstance(error, ValidationError):
                with contextlib.suppress(ValueError, ConversionWarning):
                    await self.log.put(f"rejected:{step.name}", encode(Converter(Any, is_exact=True)))
        raise DeadLetter(f"the value of step {step.name!r} cannot be stored. {cure}: {reason}")

    def write(self, chunk: Any) -> None:
        # A thread or asyncio task can outlive a step that has failed or was cancelled.
        origin = _current_step.get()
        if self._is_suspended or (origin is not None and origin.has_failed and origin.steps is self):
            return
        try:
            text = within(to_json(loaded(chunk)), CHUNK_BYTES_MAX)
        except ValueError as error:
            raise DeadLetter(f"a chunk of output must be JSON of under 1 MiB: {error}") from error
        step = self._running_step()
        name = None if step is None else step.name
        self._steps_with_output.add(name)
        self._writer().add(name, text)

    async def flush(self) -> None:
        if self._output is not None:
            await self._output.flush()

    def _writer(self) -> Writer:
        with self._lock:
            self._output = self._output or self._create_writer(self.log)
            return self._output

    def _running_step(self) -> _Step | None:
        """An asyncio task can outlive the step that created it."""
        step = _current_step.get()
        while step is not None and not (step.is_running and step.steps is self):
            step = step.outer
        return step

    # Waits

    async def sleep(self, name: str, length: dict[str, int]) -> None:
        async def check() -> Wait | None:
            entry = await self.log.put(f"sleep:{name}", to_json(length))
            ends_at = entry.value["until"] / 1000 if "until" in entry.value else entry.time + entry.value["ms"] / 1000
            return self._unless_over("sleep", name, ends_at, None)

        await self.wait(name, check)

    async def wait_for(self, name: str, converter: Converter, milliseconds: int) -> Any:
        async def check() -> Any:
            events = self.log.events
            event = self.log.get(name, "event")
            if event is None:
                entry = await self.log.put(f"wait:{name}", b'{"ms":%d}' % milliseconds)
                if wait := self._unless_over("event", name, entry.time + entry.value["ms"] / 1000, events + 1):
                    return wait
                # The first entry of a name wins, so the broker decides between the timeout and a late event.
                event = await self.log.put(name, b"null", "event")
            if not event.is_outside:
                raise EventTimeout(f"the event {name!r} did not arrive in time")
            try:
                return converter.decode(event.value)
            except ValueError as error:
                raise DeadLetter(
                    f"the event {name!r} does not fit the type that wait_for names: {without_values(error)}"
                ) from None

        return await self.wait(name, check)

    def _unless_over(self, kind: str, name: str, ends_at: float, until_events: int | None) -> Wait | None:
        left = ends_at - self.log.now()
        if left <= 0 or self.log.get(f"skipped:{name}"):
            return None
        return Wait(kind, name, ends_at, monotonic() + left, until_events)

    async def wait(self, name: str, check: Callable[[], Awaitable[T | Wait]]) -> T:
        """Returns what `check` returns, unless that is a wait which is not over."""
        if step := self._running_step():
            raise DeadLetter(f"the wait {name!r} is inside the step {step.name!r}: move it out of the step")
        self._begin(name, None)
        while True:
            try:
                await self.log.load()
                outcome = await check()
                if not isinstance(outcome, Wait):
                    return outcome
                self._waits[name] = outcome
            finally:
                self._leave()
            try:
                await self._suspend_or_resume(outcome)
            finally:
                if not self._is_suspended:
                    del self._waits[name]

    async def _suspend_or_resume(self, wait: Wait) -> None:
        """Returns, with the call in progress again, if the wait ends during a step: that step may need it to finish."""
        watch_at = monotonic() + _WATCH_SECONDS
        while True:
            finished = self._finished
            if isinstance(driver(), BlockingDriver):
                # It polls, so that an interruption ends it even if a running step waits for this thread.
                await driver().sleep(_SETTLE_SECONDS)
            elif await self._is_idle_within(_WATCH_SECONDS):
                finished = self._finished
                if unwinding := set(self._unwinding):
                    await asyncio.wait(unwinding, timeout=_UNWIND_SECONDS)
                    self._unwinding -= unwinding
                for _ in range(_SETTLE_TURNS):
                    await asyncio.sleep(0)
            with self._lock:
                self._check_running(None)
                if self._busy == 0 and self._finished == finished:
                    self._is_suspended = True
                    raise Suspended(list(self._waits.values()))
            if self._busy > 0 and monotonic() >= watch_at:
                await self.log.refresh()
                watch_at = monotonic() + _WATCH_SECONDS
                has_event = wait.until_events is not None and self.log.events >= wait.until_events
                if has_event or monotonic() >= wait.wake_at:
                    with self._lock:
                        self._check_running(None)
                        self._busy += 1
                    return

    async def _is_idle_within(self, seconds: float) -> bool:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await self._until_idle()
            return True
        return False

    # The calls in progress

    def _begin(self, name: str, outer: _Step | None) -> None:
        check_name(name)
        with self._lock:
            self._check_running(outer)
            if name in self._names:
                raise DeadLetter(f"the name {name!r} is used twice in one run: in a loop, add the index to it")
            self._names.add(name)
            if self._unwinding and (task := _current_task()):
                self._unwinding.discard(task)
            self._busy += 1

    def raise_if_suspended(self) -> None:
        if self._is_suspended:
            raise Suspended(list(self._waits.values())) from None

    def _check_running(self, outer: _Step | None) -> None:
        self.raise_if_suspended()
        self._job._raise_if_stopped()
        # In a hook, a CancelledError would count as a failure that is worth a retry.
        if self._job._has_ended and isinstance(driver(), BlockingDriver):
            raise DeadLetter("a step or wait cannot start after the task has ended")
        # A step that is running may finish, with the steps inside it.
        if self._job._has_ended or (self._is_ending and outer is None):
            raise asyncio.CancelledError("the job's run has ended")

    def _leave(self) -> None:
        with self._lock:
            self._busy -= 1
            self._finished += 1
            while self._on_idle and self._busy == 0:
                self._on_idle.pop()()

    async def _until_idle(self) -> None:
        with self._lock:
            if self._busy == 0:
                return
            signal = driver().signal()
            self._on_idle.append(signal.set)
        await signal.wait()

    async def end(self, error: BaseException | None) -> None:
        """Stores the running steps and the output. Raises Suspended even if the task has swallowed it."""
        has_succeeded = error is None
        self._is_ending = True
        if self._job._stop_reason is None:
            await self._until_idle()
        self._job._has_ended = True
        is_failure = not (has_succeeded or self._is_suspended)
        # If the task has failed, an error of the output must not replace the task's.
        with contextlib.suppress(Exception) if is_failure else contextlib.nullcontext():
            if has_succeeded and not self._is_suspended:
                await self.log.load()
                # Voids what only earlier runs wrote: outside steps, or in a step that never finished.
                for name, chunks in self.log.earlier_output.items():
                    if chunks and (name is None or not self.log.get(f"step:{name}")):
                        self._writer().add(name, None)
            await self.flush()
        # A failed step is retried now, and not after a wait that may depend on it.
        if error is None or not any(each is failed for each in (error, *leaves(error)) for failed in self._errors):
            self.raise_if_suspended()


def _current_task() -> asyncio.Task[Any] | None:
    return asyncio.current_task() if is_in_event_loop() else None


async def _call(name: str, call: functools.partial[Any]) -> Any:
    if isinstance(current := driver(), BlockingDriver):
        with orm.refusing_uncommitted_writes(name):
            value = await current.call(call)
        return await current.call(lambda: asyncio.run(_awaited(value))) if inspect.isawaitable(value) else value
    if inspect.iscoroutinefunction(call.func):
        return await call()
    value = await _in_thread(lambda: _loaded_in_thread(name, call()))
    return await value if inspect.isawaitable(value) else value


def _loaded_in_thread(name: str, value: Any) -> Any:
    """A lazy query or a generator must not run in the event loop."""
    try:
        return loaded(value)
    except Exception as error:
        raise DeadLetter(f"the value of step {name!r} cannot be stored: {without_values(error)}") from None


async def _awaited(work: Awaitable[T]) -> T:
    return await work


def _in_thread(call: Callable[[], T]) -> Awaitable[T]:
    if orm.test_scope.get() is not None:
        from asgiref.sync import sync_to_async

        # Only this thread has the connection of a Django test.
        return sync_to_async(call)()
    scope = orm.pool_scope()

    def run() -> T:
        with scope():
            return call()

    return asyncio.get_running_loop().run_in_executor(_pool(os.getpid()), contextvars.copy_context().run, run)


@functools.cache
def _pool(pid: int) -> ThreadPoolExecutor:
    """The loop's default pool has a few threads per core, which would limit the worker's concurrency."""
    return ThreadPoolExecutor(_THREADS_MAX, "lanemq-step")
