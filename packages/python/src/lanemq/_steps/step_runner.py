"""The steps and waits of one run of a job. `_in_turn` has the stages of a call, and `end` those with which the run
ends.

A job keeps no stack between runs. Each run starts the task afresh, and the job's log makes it retrace the earlier
ones. For that, the runner promises:

- A step whose value is stored, or whose error is kept, does not run again. The task gets a value only after it is
  stored, so nothing can depend on a value that a crash would lose.
- The task gets the endings of its calls in the same order in every run, because that order decides its races.
- The task gets a step's error as the copy that is stored, also in the first run, so an `except` always decides alike.
- A caught error is stored before any new call acts on it. Otherwise a crash in the fallback would let the next run
  take the first branch too.
- The job is suspended only when every call in progress is a blocked wait, so that no step is left half done.
- A misuse fails the job even if the task catches its error, since the call was skipped.

It assumes of the task:

- A name means the same call in every run. Names are all that a deploy leaves intact.
- Code outside steps may be repeated, and chooses its calls from the arguments and from what calls have returned or
  thrown. The runner cannot see that code, so it waits a limited time for a call that the log predicts.
- A step that has thrown had no effect, and one that a crash has cut short may be repeated. The log cannot tell how
  far either got.
"""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import functools
import inspect
import math
import os
import threading
from collections.abc import Awaitable, Callable, Coroutine
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Any, NamedTuple

from pydantic import ValidationError

from .._base import orm
from .._base.clock import monotonic
from .._base.drivers import BlockingDriver, driver
from .._base.entry_names import Prefix
from .._base.errors import DeadLetter, EventTimeout, RetryLater, Suspended, Wait
from .._base.internals import is_awaited, is_detached, may_signal, raise_in_waiters
from .._base.runtime import executor_class, log
from .._client.message import Ack, Message, leaves, within
from .._values.conversion import Converter, converter_of, without_values
from .._values.encoding import UnfitValue, to_json
from .._values.hints import rows_in
from .._values.libraries import has_unsaved
from .._values.parts import is_json, loaded
from .._values.relations import related_to, with_changed_relations
from .caught_errors import CaughtErrors
from .endings import GRACE_SECONDS, POLL_SECONDS, Call, Endings, current_branch, current_task, settle
from .gather import Gather, release_children
from .grace_clock import GraceClock
from .job_log import VALUE_BYTES_MAX, Appender, JobLog, LogEntry
from .output_writer import CHUNK_BYTES_MAX, Writer
from .step_output import StepOutput
from .stray_errors import StrayErrors
from .waits import Over

_NAME_BYTES_MAX = 200
_THREADS_MAX = 256
# A branch whose step has failed gets this time to clean up and raise the error.
_UNWIND_SECONDS = 1.0
# While steps are running, a wait reads the log at this interval.
_WATCH_SECONDS = 0.5
# A wait that nothing awaits checks at this interval whether that has changed.
_DETACHED_SECONDS = 0.05
# A step may itself be waiting for the thread of a wait that it holds up for this long.
_HELD_UP_SECONDS = 60.0


def _doubtful_run_seconds(stalled: float) -> float:
    """It grows with the time for which the job has stored nothing, so that slow work ends at last."""
    return max(GRACE_SECONDS, 4 * math.sqrt(stalled))


def _doubtful_delay_seconds(stalled: float) -> float:
    return max(5, 2 * stalled)


class Rules(NamedTuple):
    """What the runner needs of a task's options."""

    caught_errors: str = "keep"
    timeout: float | None = None


class _State(Enum):
    RUNNING = auto()
    """Any call may start."""
    SUSPENDED = auto()
    """Every call raises Suspended."""
    ENDING = auto()
    """The task has returned or raised. Steps in progress finish, with the steps inside them."""


def check_name(name: str, error: Callable[[str], Exception] = DeadLetter) -> None:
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
    is_misused: bool = False
    adopted: list[str] = field(default_factory=list)
    inner_names: list[str] = field(default_factory=list)


_current_step: contextvars.ContextVar[_Step | None] = contextvars.ContextVar("lanemq_step", default=None)


class Steps:
    """The job's coroutines and threads share it. It waits only through `driver()`, so each call has both forms."""

    def __init__(
        self,
        job: Message,
        appender: Appender,
        create_writer: Callable[[JobLog], Writer],
        main_task: Callable[[], asyncio.Task[Any] | None],
        rules: Rules,
    ) -> None:
        self._state = _State.RUNNING
        self._main_task = main_task
        self.log = JobLog(job, appender)
        self.gathers: dict[str, Gather] = {}
        self._job = job
        self._lock = threading.Lock()
        self._names: set[str] = set()
        self._rejected: set[str] = set()
        self._running: dict[str, _Step] = {}
        self._busy = 0
        """The calls in progress, apart from waits that are blocked."""
        self._finished = 0
        self._on_idle: list[Callable[[], None]] = []
        self._waits: dict[Call, Wait] = {}
        self._errors: list[Exception] = []
        """Those of the steps that have failed."""
        self._unwinding: set[asyncio.Task[Any]] = set()
        """The asyncio tasks whose last call was such a step."""
        self._strays = StrayErrors(main_task)
        self._unstarted: dict[str, Coroutine[Any, Any, Any]] = {}
        self._late_steps: set[str] = set()
        """Those whose coroutine started only after the task had ended, so that they never ran."""
        self._doubt_until: float | None = None
        self._deadline = (job._began_at or monotonic()) + 0.9 * (rules.timeout or math.inf)
        """Shortly before the run times out."""
        self._cancelled_task: asyncio.Task[Any] | None = None
        self._output = StepOutput(self.log, create_writer)
        self._endings = Endings(self.log, main_task)
        self._caught = CaughtErrors(self.log, self._endings, rules.caught_errors)
        self._branches: set[object] = set()
        """The asyncio tasks and threads that have made calls outside steps."""
        self._misuse: Exception | None = None
        self._refresh_at = monotonic() + _WATCH_SECONDS

    # Steps and output

    async def step(self, name: str, function: Callable[..., Any], args: Any, kwargs: Any) -> Any:
        converter, call = converter_of(function), functools.partial(function, *args, **kwargs)
        step = _Step(self, name, self._running_step())

        async def run(ending: Call) -> LogEntry:
            if entry := self.log.get(Prefix.STEP.of(name)):
                return entry
            self._endings.reopen(ending)
            await self._caught.store(acts=not ending.is_in_step)
            value = self._recovered(name, converter, call) or await self._run(step, ending, call, converter)
            await self.flush()
            fields = self._endings.number(ending) | ({"adopted": step.adopted} if step.adopted else {})
            entry = await self.log.put(Prefix.STEP.of(name), b"%s,%s" % (value[:-1], to_json(fields)[1:]))
            ending.is_stored = True
            return entry

        ending = self._begin(name, step.outer, is_wait=False)
        self._caught.add_work(ending, is_step=True)
        was_awaited = self._strays.is_awaited()
        try:
            entry = await self._in_turn(ending, run)
        except BaseException as error:
            step.has_failed = True
            self._names.difference_update([name, *step.inner_names])
            if isinstance(error, Exception):
                self._errors.append(error)
                self._strays.note(was_awaited=was_awaited)
                for each in () if ending.is_replayed else leaves(error):
                    if isinstance(each, RetryLater) and each.pause:
                        reason = (Ack.of(each).error or "")[:4096]
                        with self._lock:
                            self._job._note_pause(each.pause, each.delay, reason)
                if not ending.is_replayed and (task := current_task()):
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
            unfit = DeadLetter(f"the stored value of step {name!r} does not fit its type. {cure}: {reason}")
            self._caught.add(ending, unfit)
            raise unfit from None

    def _recovered(self, name: str, converter: Converter, call: functools.partial[Any]) -> bytes | None:
        """The checkpoint that an earlier run has rejected, if it fits the step's type by now."""
        if name not in self._rejected and (entry := self.log.get(Prefix.REJECTED.of(name))):
            with contextlib.suppress(ValueError):
                text = to_json(entry.value)
                converter.decode(entry.value.get("value"), "step", entry.value.get("types"), call)
                return text
        return None

    async def _run(self, step: _Step, ending: Call, call: functools.partial[Any], converter: Converter) -> bytes:
        """Returns the value of the step's checkpoint."""
        assert not ending.is_stored and ending.error is None, "a step that has ended does not run again"
        await self.log.confirm_lease()
        self._job._raise_if_stopped()
        self._output.start(step.name)
        token, began_at = _current_step.set(step), monotonic()
        self._running[step.name] = step
        try:
            with self.log.client._step_span(step.name) as record_error:
                try:
                    value = await _call(step.name, call)
                finally:
                    # A timeout cancels a coroutine, and lets a thread return.
                    if self._job._stop_reason == "timeout" and callable(record_error):
                        record_error(TimeoutError("the job has timed out during the step"))
        finally:
            step.is_running, step.adopted = False, self._output.stop(step.name)
            self._running.pop(step.name, None)
            _current_step.reset(token)
        ending.has_returned = True
        milliseconds = round((monotonic() - began_at) * 1000)
        if step.is_misused:
            self.raise_if_misused()
        # A function that has noticed the interruption may have returned early.
        if self._job._has_seen_stop:
            self._job._raise_if_stopped()
        if self._job._has_ended:
            raise asyncio.CancelledError("the job's run has ended")

        def encode(converter: Converter) -> bytes:
            members = converter.encode_returned(value, f"step {step.name!r}", "step", call)
            try:
                return within(b'{%s,"ms":%d}' % (members, milliseconds), VALUE_BYTES_MAX)
            except ValueError as error:
                raise UnfitValue(error) from None

        rows: list[Any] = []
        try:
            value = loaded(value)
            rows = [] if is_json(value) else list(rows_in(value, set()))
            if has_unsaved(rows):
                raise UnfitValue("the row, or a related one, is new or has unsaved changes")
            if related := related_to(rows):
                value = await _call(step.name, functools.partial(with_changed_relations, value, related))
            return encode(converter)
        except Exception as error:
            cure, reason = "Return up to 1 MiB of the type that its function declares", without_values(error)
            if rows:
                cure = "For an ORM row, " + ("save it, or return its ID" if has_unsaved(rows) else "return its ID")
            self._rejected.add(step.name)
            if isinstance(error, ValidationError):
                exact = None
                with contextlib.suppress(Exception):
                    exact = encode(Converter(Any))
                if exact is not None:
                    await self.log.put(Prefix.REJECTED.of(step.name), exact)
        raise DeadLetter(f"the value of step {step.name!r} cannot be stored. {cure}: {reason}")

    def write(self, chunk: Any) -> None:
        # A thread or asyncio task can outlive a step that has failed or was cancelled.
        origin = _current_step.get()
        if self._state is _State.SUSPENDED or (origin is not None and origin.has_failed and origin.steps is self):
            return
        try:
            text = within(to_json(loaded(chunk)), CHUNK_BYTES_MAX)
        except ValueError as error:
            raise DeadLetter(f"a chunk of output must be JSON of under 1 MiB: {error}") from error
        step = self._running_step()
        branch = current_branch()
        is_aside = step is None and branch not in self._branches and branch is not self._main_task()
        is_stray = is_aside and not self._is_awaited(in_thread=False)
        self._output.write(None if step is None else step.name, text, is_aside=is_aside, is_stray=is_stray)

    async def flush(self) -> None:
        await self._output.flush()

    def _is_awaited(self, *, in_thread: bool) -> bool:
        """Whether the task is sure to wait for the current asyncio task."""
        task = current_task()
        return in_thread if task is None else is_awaited(task, self._main_task())

    def _running_step(self) -> _Step | None:
        """An asyncio task can outlive the step that created it."""
        step = _current_step.get()
        while step is not None and not (step.is_running and step.steps is self):
            step = step.outer
        return step

    # Waits

    async def wait(
        self, name: str, check: Callable[[list[Any] | None], Awaitable[Wait | Over]], *, is_gather: bool = False
    ) -> Any:
        """`check` gets the children whose failure an earlier run has caught, if any."""

        async def run(call: Call) -> Any:
            while True:
                if not call.is_stored:
                    await self._caught.store(acts=is_gather and not self.log.get(Prefix.GATHER.of(name)))
                state = await check(call.error["children"] if call.error else None)
                if isinstance(state, Over):
                    return await (state.value() if call.is_stored else self._end_wait(call, state))
                self._endings.reopen(call)
                await self._block(call, state)

        if step := self._running_step():
            raise self.misused(f"the wait {name!r} is inside the step {step.name!r}: move it out of the step")
        call = self._begin(name, None, is_wait=True)
        if is_gather:
            self._caught.add_work(call, is_step=False)
        try:
            return await self._in_turn(call, run)
        finally:
            self._leave()

    def _check_thread(self, name: str) -> None:
        """`Suspended` would end a thread of this pool, and the pool would wait for ever."""
        if type(threading.current_thread()).__module__ == "multiprocessing.dummy":
            for step in self._running.copy().values():
                step.is_misused = True
            fault = "cannot suspend the job from a ThreadPool of multiprocessing"
            raise self.misused(f"the wait {name!r} {fault}: wait outside steps, in the task or in a ThreadPoolExecutor")

    async def _end_wait(self, call: Call, over: Over) -> Any:
        async def store() -> None:
            assert not call.is_stored, "a call has one ending"
            await self.log.put(Prefix.ENDED.of(call.name), to_json(self._endings.number(call)))
            call.is_stored = True

        await self._endings.number_wait(call, over.ended_at)
        try:
            value = await over.value()
        except EventTimeout:
            # Unlike other errors, it cannot be repaired.
            await store()
            raise
        await store()
        return value

    async def _block(self, call: Call, wait: Wait) -> None:
        self._check_thread(call.name)
        self._waits[call] = wait
        self._endings.set_checking(call, is_checking=False)
        self._leave()
        try:
            await self._suspend_or_resume(wait)
        finally:
            with self._lock:
                self._busy += 1
                if self._state is not _State.SUSPENDED:
                    del self._waits[call]
        self._check_running(None)
        self._endings.set_checking(call, is_checking=True)

    async def _suspend_or_resume(self, wait: Wait) -> None:
        """Returns if the wait may have ended while the job is running, since the job may need it to finish.

        A wait that the task is sure to await suspends the job until its end. In doubt, the job goes on for a while, and
        is then suspended briefly.
        """
        task, look_at, warn_at = current_task(), 0.0, monotonic() + _HELD_UP_SECONDS
        while True:
            was_awaited = self._is_awaited(in_thread=True)
            finished = await self._let_branches_run(wait, is_awaited=was_awaited)
            with self._lock:
                self._check_running(None)
                if self._busy == 0 and self._finished == finished and not self._endings.expects_call():
                    if self._is_awaited(in_thread=True):
                        if was_awaited:
                            self._suspend(is_sure=True)
                    elif task and monotonic() >= max(look_at, self._doubt_end()):
                        look_at = monotonic() + GRACE_SECONDS
                        if not is_detached(task, self._main_task()) or may_signal(task, self._main_task()):
                            self._suspend(is_sure=False)
            if task is None and monotonic() >= warn_at:
                warn_at = math.inf
                log.warning("%s keeps its slot during the wait %r, because a step is running", self._job, wait.name)
            if wait.kind != "sleep" and monotonic() >= self._refresh_at:
                self._refresh_at = monotonic() + _WATCH_SECONDS
                await self.log.refresh()
            if monotonic() >= wait.wake_at or (wait.until_events is not None and self.log.events >= wait.until_events):
                return

    async def _let_branches_run(self, wait: Wait, *, is_awaited: bool) -> int:
        """Returns how many calls had finished when the other branches got their time to start another."""
        finished = self._finished
        if isinstance(driver(), BlockingDriver):
            # It polls, so that an interruption ends it even if a running step waits for this thread.
            await settle()
        elif not is_awaited:
            await driver().sleep(_DETACHED_SECONDS)
        elif self._endings.expects_call():
            finished = -1
            await driver().sleep(_DETACHED_SECONDS)
        elif await self._is_idle_within(min(_WATCH_SECONDS, wait.wake_at - monotonic())):
            finished = self._finished
            if unwinding := set(self._unwinding):
                await asyncio.wait(unwinding, timeout=_UNWIND_SECONDS)
                self._unwinding -= unwinding
            await settle()
        return finished

    def _may_block_children(self) -> bool:
        """After two crashes, the children may be suspects too, and the worker gets none until this run has ended."""
        return bool(self._job._wire.get("suspect")) and any(
            each.kind == "gather" for each in self._waits.copy().values()
        )

    def _doubt_end(self) -> float:
        if self._may_block_children():
            return 0
        self._doubt_until = until = self._doubt_until or monotonic() + _doubtful_run_seconds(self.log.stalled_seconds())
        return min(until, self._deadline)

    def _suspend(self, *, is_sure: bool) -> None:
        assert self._busy == 0 and self._waits, "every call in progress is a blocked wait"
        self._state, main = _State.SUSPENDED, self._main_task()
        stalled = 0 if is_sure or self._may_block_children() else self.log.stalled_seconds()
        wake_at = math.inf if is_sure else monotonic() + _doubtful_delay_seconds(stalled)
        for call, wait in self._waits.copy().items():
            is_loser = is_sure and isinstance(call.branch, asyncio.Task) and not is_awaited(call.branch, main)
            early = max(0, wait.wake_at - wake_at)
            self._waits[call] = wait._replace(
                wake_at=wait.wake_at - early, early_seconds=early, is_awaited=not is_loser
            )
        # No chain of awaits is known to carry Suspended to the task.
        if not is_sure and main is not None and main.get_loop() is asyncio.get_running_loop():
            self._cancelled_task = main
            main.cancel("the job is suspended")
        self.raise_if_suspended()

    async def _is_idle_within(self, seconds: float) -> bool:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await self._until_idle()
            return True
        return False

    # The calls in progress

    def expecting[T](self, name: str, call: Coroutine[Any, Any, T]) -> Coroutine[Any, Any, T]:
        """A coroutine does nothing until it is awaited, so the end of the run looks for those that were not."""
        # The loser of a race may go on to further calls after the task has returned.
        if self._state is _State.RUNNING:
            self._unstarted[f"{name}"] = call
        return call

    def _begin(self, name: str, outer: _Step | None, *, is_wait: bool) -> Call:
        check_name(name, self.misused)
        if self._state is _State.ENDING and outer is None and not is_wait:
            self._late_steps.add(name)
        else:
            self._unstarted.pop(name, None)
        with self._lock:
            self._misuse = self._misuse or self._caught.late_class()
            self._check_running(outer)
            if name in self._names:
                raise self.misused(f"the name {name!r} is used twice in one run: in a loop, add the index to it")
            self._names.add(name)
            if self._unwinding and (task := current_task()):
                self._unwinding.discard(task)
            self._busy += 1
            call = self._endings.begin(name, is_in_step=outer is not None, is_wait=is_wait)
            if outer is None:
                self._branches.add(call.branch)
            return call

    async def _in_turn[T](self, call: Call, run: Callable[[Call], Awaitable[T]]) -> T:
        """Ends the call as an earlier run did, or else as `run` does, and in the same order in every run."""
        is_loaded, began_at = False, monotonic()
        try:
            await self._output.load()
            await self._caught.load()
            self._endings.index()
            is_loaded = True
            try:
                if call.error and "cancelledMs" in call.error:
                    await self._await_cancellation(call, call.error["cancelledMs"] / 1000)
                if call.error and "children" not in call.error:
                    raise self._caught.restore(call, call.error)
                value = await run(call)
            except Exception:
                await self._endings.turn(call)
                raise
            await self._endings.turn(call)
            if call.is_replayed and not call.is_in_step:
                await self._until_needed(call, began_at)
            return value
        except Suspended as error:
            if task := current_task():
                raise_in_waiters(task, self._main_task(), error)
            raise
        except (Exception, asyncio.CancelledError) as error:
            is_over = self._state is not _State.RUNNING or self._misuse or self._job._stop_reason
            # A step that runs again starts afresh, so it does not get the errors of its inner steps again.
            if not is_loaded or is_over or call.is_in_step or (copy := self._caught.add(call, error)) is error:
                raise
        finally:
            self._endings.leave(call)
            self._doubt_until = None
        # Inside the `except`, the copy would get the original as its context.
        raise copy

    async def _until_needed(self, call: Call, began_at: float) -> None:
        """A replayed step of a race ends once the task needs it, or has taken as long as the original.

        Otherwise a slow step would be done by the time of a late `asyncio.wait`, beside the one that had won.
        """

        def holds_up_task() -> bool:
            main = self._main_task()
            # `may_signal` reads every asyncio task, so it gets only one of those that run the same function.
            by_code: dict[object, asyncio.Task[Any]] = {}
            # All other calls end after this one.
            for each in (call, *self._endings.pending()):
                task = each.branch
                if each.is_in_step or main is None or not isinstance(task, asyncio.Task) or not is_detached(task, main):
                    return True
                by_code.setdefault(getattr(task.get_coro(), "cr_code", task), task)
            return any(may_signal(task, main) for task in by_code.values())

        entry = self.log.get(Prefix.STEP.of(call.name))
        if not (entry and entry.value.get("raced") and isinstance(call.branch, asyncio.Task)):
            return
        until = began_at + entry.value.get("ms", 0) / 1000
        while monotonic() < until and self._state is _State.RUNNING and self._job._stop_reason is None:
            if holds_up_task():
                # A race that is already decided awaits its other members for a moment too.
                await settle()
                if holds_up_task():
                    return
            await driver().sleep(POLL_SECONDS)

    async def _await_cancellation(self, call: Call, seconds: float) -> None:
        """An earlier run has cancelled the call, as `asyncio.timeout` does. Returns if this run does not."""
        await self._endings.turn(call)
        clock = GraceClock()
        while clock.now() < seconds + GRACE_SECONDS:
            await driver().sleep(_DETACHED_SECONDS)
            self._check_running(None)
        self._endings.reopen(call)

    def misused(self, message: str) -> DeadLetter:
        """Catching the error must not hide that a call was skipped, so it also fails the run."""
        error, step = DeadLetter(message), self._running_step()
        self._misuse = self._misuse or error
        while step is not None:
            step.is_misused, step = True, step.outer
        return error

    def raise_if_misused(self) -> None:
        if self._misuse is not None:
            raise self._misuse

    def raise_if_suspended(self) -> None:
        if self._state is _State.SUSPENDED:
            raise Suspended(list(self._waits.values())) from None

    def _check_running(self, outer: _Step | None) -> None:
        self.raise_if_suspended()
        self._job._raise_if_stopped()
        self.raise_if_misused()
        # In a hook, a CancelledError would count as a failure that is worth a retry.
        if self._job._has_ended and isinstance(driver(), BlockingDriver):
            raise DeadLetter("a step or wait cannot start after the task has ended")
        # A step that is running may finish, with the steps inside it.
        if self._job._has_ended or (self._state is _State.ENDING and outer is None):
            raise asyncio.CancelledError("the job's run has ended")

    def _leave(self) -> None:
        with self._lock:
            assert self._busy > 0, "only a call in progress can leave"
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
        place = self._endings.calls_outside_steps
        self._misuse = self._misuse or self._caught.late_class()
        await self._finish_calls()
        has_returned = error is None and self._state is _State.ENDING and self._job._stop_reason is None
        stray = await self._strays.unretrieved() if has_returned else None
        error = error or stray
        causes = [] if error is None else [error, *leaves(error)]
        # A failed step is retried now, and not after a wait that may depend on it.
        suspends = self._state is _State.SUSPENDED and not any(
            each is failed for each in causes for failed in self._errors
        )
        # If the task has failed, an error of the log must not replace the task's.
        with contextlib.suppress(Exception) if causes and not suspends else contextlib.nullcontext():
            if suspends:
                await self._caught.store()
            elif error is None:
                await self._store_success()
            elif self._job._stop_reason is None and self._misuse is None:
                self._misuse = await self._caught.allow_retry(error, place, self._job.attempt)
            await self.flush()
        self.raise_if_misused()
        if suspends:
            self.raise_if_suspended()
        if error is not None:
            self._caught.originals.raise_for(error)
        if stray is not None:
            raise stray

    async def _finish_calls(self) -> None:
        with self._lock:
            if self._state is _State.RUNNING:
                self._state = _State.ENDING
        if self._cancelled_task is not None:
            self._cancelled_task.uncancel()
        self._endings.stop_expecting()
        if self._job._stop_reason is None:
            await self._until_idle()
        self._job._has_ended = True

    async def _store_success(self) -> None:
        if self._job._stop_reason is None:
            await self._refuse_unawaited()
        await self._output.finish()
        if self._misuse is None:
            await release_children(self._job, self.log, self.gathers.values())
        self.log.forget()

    async def _refuse_unawaited(self) -> None:
        if self._unstarted:
            # An asyncio task that was just created starts its coroutine now, unless it was cancelled.
            await settle()
        for name, call in self._unstarted.copy().items():
            if name in self._late_steps or inspect.getcoroutinestate(call) == inspect.CORO_CREATED:
                call.close()
                self.misused(f"{name} was never awaited: add await, or remove the call")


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


async def _awaited[T](work: Awaitable[T]) -> T:
    return await work


def _in_thread[T](call: Callable[[], T]) -> Awaitable[T]:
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
    return executor_class()(_THREADS_MAX, "lanemq-step")
