"""A delivered message, the handler that processes it, and the ack that results."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import json
import math
import time
import traceback
from collections.abc import Awaitable, Callable, Coroutine, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, nullcontext
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any, Literal, Protocol

from .._base import orm
from .._base.clock import EventLoop, is_frozen, monotonic
from .._base.drivers import run_blocking
from .._base.errors import DeadLetter, LaneError, Retry, RetryLater, Suspended, Wait, strongest
from .._base.leftovers import end_leftovers
from .._base.runtime import log, on_io_thread, runtime
from .._base.thread_calls import ThreadCalls, current_calls, track_thread_calls
from .._values.encoding import to_json, with_field
from .._values.logged_hint import WithHint

type RunIn = Literal["loop", "thread", "process"]
type StopReason = Literal["cancelled", "timeout", "lease_lost", "shutdown"]

DEFAULT_GROUP = "__QUEUE_MODE__"
RESULT_ERROR = "lanemq-result-error"
"""The only key of the result that stands for an unusable one, which would otherwise look like None."""
RESULT_BYTES_MAX = 64 * 1024
"""What every queue and broker stores. A worker's heartbeat may tell it a higher limit."""
THREAD_POLL_SECONDS = 0.02
_PROGRESS_BYTES_MAX = 8 * 1024
_CONFIRMATIONS_MAX = 3
_LISTED_WAITS_MAX = 10
_WAITS_BYTES_MAX = 4000
_ERROR_BYTES_MAX = 4096
DELAY_SECONDS_MAX = 366 * 86_400


class StartCheck(Protocol):
    """A job may have been cancelled or paused since it was fetched. Only a recent response rules that out."""

    def start_by(self, message: Message) -> float:
        """Until this time of `monotonic`, the job may start without asking the broker."""

    async def confirm_start(self, message: Message) -> bool:
        """Asks the broker, on the I/O thread. False if the job has to be returned."""


class Message:
    """A message under a lease."""

    _batch: Sequence[Message] = ()
    """For a batch handler: all its messages. The first has the state of the run."""
    _step_pauses: Sequence[tuple[str, float, str]] = ()
    """The scope, delay and reason of each pause that a step has asked for. The worker begins them if the run fails."""
    _stop_reason: StopReason | None = None
    _stopped_at: float | None = None
    _has_seen_stop = False
    _is_unwinding = False
    """A signal has raised inside the task. A cancellation would now interrupt its cleanup."""
    _thread_calls: ThreadCalls | None = None
    _began_at: float | None = None
    _flush_acks: Callable[[Message], Awaitable[None]] | None = None
    _is_in_transaction = False
    _is_acked_by_handler = False
    _has_ended = False
    _is_in_hooks = False
    _has_run_in_child = False
    _on_stop: Callable[[Message, StopReason], None] | None = None
    _start_check: StartCheck | None = None
    _lease_end: Callable[[], float] | None = None
    """The lease lasts at least until this time of `monotonic`, which child processes share."""
    _encode_own_result: Callable[[Any], bytes] | None = None
    """How its task converts the result of a transaction's ack, given the limit in bytes."""

    def __init__(self, queue: str, wire: dict[str, Any], on_progress: Callable[[Message, bytes], None]) -> None:
        self.queue = queue
        self._wire = wire
        self._on_progress = on_progress

    @property
    def data(self) -> Any:
        return self._wire["data"]

    @property
    def partition(self) -> str:
        return str(self._wire["partition"])

    @property
    def key(self) -> str:
        """The deduplication key (`transactionId`)."""
        return str(self._wire["transactionId"])

    @property
    def offset(self) -> int:
        """Its position in the partition, from 0."""
        return int(self._wire["offset"])

    @property
    def created_at(self) -> datetime:
        """When the broker stored it."""
        return datetime.fromisoformat(self._wire["createdAt"])

    @property
    def headers(self) -> Mapping[str, str]:
        return self._wire.get("headers") or {}

    @property
    def attempt(self) -> int:
        """Counts deliveries from 1, including those after `RetryLater` or a lost lease."""
        return int(self._wire["deliveryAttempt"])

    @property
    def cancelled(self) -> bool:
        """True after a cancellation, a timeout, a lost lease or the end of the grace time. Check it in threads."""
        head = self._head
        if head._stop_reason is not None:
            head._has_seen_stop = True
        return head._has_seen_stop

    def progress(self, value: Any) -> None:
        """Reports progress as JSON of up to 8 KiB. It never blocks or raises, and the latest value wins."""
        try:
            self._on_progress(self._head, within(to_json(value), _PROGRESS_BYTES_MAX))
        except Exception as error:
            log.warning("the progress of %s was not stored: %s", self, error)

    @property
    def _head(self) -> Message:
        return self._batch[0] if self._batch else self

    @property
    def _id(self) -> str | None:
        """The message ID. The `id` of a dead letter is its own."""
        return self._wire.get("messageId") or self._wire.get("id")

    @property
    def _result_bytes_max(self) -> int:
        return self._wire.get("resultBytesMax") or RESULT_BYTES_MAX

    @property
    def _is_late(self) -> bool:
        return "deadline" in self._wire and time.time() >= self._wire["deadline"]

    def _start_by(self) -> float:
        return math.inf if self._start_check is None else self._start_check.start_by(self)

    async def _confirm_start(self) -> bool:
        return self._start_check is None or await on_io_thread(self._start_check.confirm_start(self))

    def _may_start(self) -> bool:
        return monotonic() < self._start_by() or runtime().submit(self._confirm_start()).result()

    async def _amay_start(self) -> bool:
        """Another handler can block the event loop while the response waits for it, so this asks again."""
        for _ in range(_CONFIRMATIONS_MAX):
            if monotonic() < self._start_by():
                return True
            if not await self._confirm_start():
                return False
        # The loop is hardly ever free, so it waits for the broker without running anything else.
        return self._may_start()

    def _stop(self, reason: StopReason) -> None:
        """Interrupts the run after a response that tells of a cancellation or a lost lease. On the I/O thread."""
        if self._on_stop is not None:
            self._on_stop(self, reason)

    def _note_pause(self, scope: str, delay: float, reason: str) -> None:
        """Only one error ends the run, but a service that has refused a step still needs its pause."""
        self._step_pauses = (*self._step_pauses, (scope, delay, reason))

    def _raise_if_stopped(self) -> None:
        if self.cancelled:
            raise asyncio.CancelledError(self._stop_reason)

    async def _before_own_ack(self) -> None:
        """A transaction is about to ack the message. That ends its lease, which must not interrupt the handler."""
        head = self._head
        if head._flush_acks is not None:
            await head._flush_acks(self)
        head._is_in_transaction = True

    async def _after_hooks(self) -> None:
        self._is_in_hooks = False

    async def _store_hint(self, result: WithHint) -> None:
        """Only the result of a task can have any."""

    def _after_own_ack(self, is_applied: bool) -> None:
        self._is_acked_by_handler |= is_applied
        # The lease lasts until the last message of a batch is acked.
        self._head._is_in_transaction = (self._batch or [self])[-1]._is_acked_by_handler

    def _has_busy_threads(self, ack: Ack) -> bool:
        """The handler has ended with `ack`, but a call that it handed to a thread goes on."""
        return self._thread_calls is not None and self._thread_calls.is_busy(has_succeeded=ack.status == "completed")

    def __repr__(self) -> str:
        return f"message {self.key!r} in partition {self.partition!r} of queue {self.queue!r}"


def within(text: bytes, limit: int) -> bytes:
    if len(text) > limit:
        raise ValueError(f"it has {len(text)} bytes of JSON, and the limit is {limit}")
    return text


@dataclass(slots=True)
class Ack:
    status: Literal["completed", "failed", "retry", "dlq"]
    error: str | None = None
    delay: float | None = None
    result: bytes | None = None
    pause: str | None = None
    """What `RetryLater` also pauses."""
    is_unhandled: bool = False
    """No handler has seen the message, so the delivery does not count."""
    is_deferred: bool = False
    """A task has put off its work, so the job can still expire."""
    exception: BaseException | None = None
    is_retriable: bool = True
    """False: the task's `retry_on` does not name the exception."""
    is_interrupted: bool = False
    """A cancellation, a lost lease or the worker's stop has ended the run."""
    waits: Sequence[Wait] = ()
    """A `retry` with any of them suspends the job."""
    retry_limit: int | None = None
    has_own_retries: bool = False
    """The task's `retries` allow another run."""
    is_exhausted: bool = False
    """A failure that has no retry left. The queue's options decide whether it leaves a dead letter."""
    batch: Sequence[Ack] = ()
    """After a batch handler has returned: the ack of each message."""
    is_continuation: bool = False
    """A failed batch's nack, other than its first. The first ends the lease, so they share its request and error."""

    @property
    def effect(self) -> str:
        return "dlq" if self.status == "failed" and self.is_exhausted else self.status

    @staticmethod
    def of(error: BaseException) -> Ack:
        """Never raises, or the job would keep its slot and its lane forever."""
        try:
            if isinstance(error, Suspended):
                delay = min(wait.wake_at for wait in error._waits) - monotonic()
                return Ack("retry", delay=max(0, delay), waits=error._waits)
            causes = leaves(error)
            delays = [each for each in causes if isinstance(each, RetryLater)]
            if len(delays) == len(causes):
                chosen = strongest(delays)
                reason = "\n".join([str(chosen), *getattr(error, "__notes__", ())])
                return Ack("retry", reason, chosen.delay, pause=chosen.pause)
            is_hopeless = any(isinstance(each, DeadLetter) for each in causes)
            if is_hopeless:
                return Ack("dlq", _describe(error), exception=error)
            asked = max((each.delay for each in causes if isinstance(each, Retry)), default=None)
            return Ack("failed", _describe(error), asked, exception=error)
        except Exception:
            stack = "".join(traceback.format_tb(error.__traceback__, limit=-10))
            return Ack("failed", f"{type(error).__qualname__}: it cannot be described\n\nTraceback:\n{stack}")

    def encode(self, message: Message, result_ttl: int | None = None, **more: str) -> bytes:
        wire = message._wire
        item = {
            "transactionId": wire["transactionId"],
            "partitionId": wire["partitionId"],
            "offset": wire["offset"],
            "leaseId": wire["leaseId"],
            "status": self.status,
            **more,
        }
        if self.error is not None:
            item["error"] = _utf8(self.error)[:_ERROR_BYTES_MAX].decode(errors="ignore")
        if self.delay is not None:
            item["delayMs"] = round(min(self.delay, DELAY_SECONDS_MAX) * 1000)
        if self.retry_limit is not None:
            item["retryLimit"] = self.retry_limit
        if self.is_unhandled:
            item["unhandled"] = True
        if self.is_deferred:
            item["deferred"] = True
        if self.waits:
            item["suspend"], item["waitsFor"] = True, _waits_for(self.waits)
            if counts := [wait.until_events for wait in self.waits if wait.until_events is not None]:
                item["untilEvents"] = min(counts)
        if self.result is not None:
            item["resultTtlSeconds"] = result_ttl or wire["resultTtlSeconds"]
        return with_field(item, "result", self.result)


def _waits_for(waits: Sequence[Wait]) -> list[dict[str, str]]:
    listed = []
    for wait in [wait for wait in waits if wait.is_awaited][:_LISTED_WAITS_MAX]:
        listed.append({"kind": "children" if wait.kind == "gather" else wait.kind, "name": wait.name})
        with contextlib.suppress(ValueError, OverflowError, OSError):
            until = datetime.fromtimestamp(wait.ends_at, UTC).isoformat(timespec="milliseconds")
            listed[-1]["until"] = until.replace("+00:00", "Z")
    while len(json.dumps(listed)) > _WAITS_BYTES_MAX:
        listed.pop()
    return listed


def leaves(error: BaseException) -> list[BaseException]:
    """A `TaskGroup` wraps what its tasks raise."""
    if isinstance(error, BaseExceptionGroup):
        return [leaf for each in error.exceptions for leaf in leaves(each)]
    return [error]


def _utf8(text: str) -> bytes:
    return text.encode(errors="backslashreplace")


def class_name(error: BaseException) -> str:
    kind = type(error)
    return kind.__qualname__ if kind.__module__ == "builtins" else f"{kind.__module__}.{kind.__qualname__}"


def _describe(error: BaseException) -> str:
    """The exception comes first, for lists of dead letters. A long traceback keeps its end."""
    described = traceback.TracebackException.from_exception(error)
    head = _utf8(f"{class_name(error)}: {described}")[:500] + b"\n\n"
    stack = b"".join(_utf8(part)[:1000].rstrip() + b"\n" for part in described.format())
    return (head + stack[len(head) - _ERROR_BYTES_MAX :]).decode(errors="ignore")


type Hook = Callable[[Any], AbstractContextManager[object]]


class Handler:
    """What a consumer runs for a message. `run` and `arun` turn every outcome into an ack."""

    timeout: float | None = None
    django_task: tuple[str, ...] | None = None
    """The arguments of `lanemq.django._find_handler`, by which a child process finds a task of Django's."""

    def __init__(self, function: Callable[..., Any], name: str, run_in: RunIn, hooks: Sequence[Hook]) -> None:
        self.function = function
        self.name = name
        self.run_in = run_in
        self.hooks = hooks

    def call(self, message: Message) -> Any:
        return self.function(message)

    def encode_result(self, message: Message, value: Any) -> bytes:
        return to_json(value)

    async def on_failure(self, message: Message, ack: Ack) -> Ack:
        """Applies a retry policy other than the queue's."""
        return ack

    def is_retriable(self, error: BaseException) -> bool:
        return True

    def run(self, message: Message, runner: asyncio.Runner | None = None) -> Ack:
        """A coroutine runs in the event loop of `runner`, or else in a new one."""
        if not message._may_start() or message._is_late:
            return Ack("retry", delay=0, is_unhandled=True)
        message._began_at = monotonic()
        try:
            with orm.thread_scope()(), self._hooks_around(message):
                try:
                    value = self.call(message)
                    if asyncio.iscoroutine(value):
                        value = _run_coroutine(value, message, runner)
                except BaseException as error:
                    self._check_timeout(message, error)
                    raise
                self._check_timeout(message, None)
        except BaseException as error:
            ack = self._failed(error)
        else:
            ack = self._completed(message, value)
        if self.hooks:
            ack = run_blocking(self._end_hooks(message, ack))
        if isinstance(ack.result, WithHint):
            ack.result = run_blocking(_with_stored_hint(message, ack.result))
        while message._has_busy_threads(ack):
            if runner is None:
                time.sleep(THREAD_POLL_SECONDS)
            else:
                # The thread may be waiting for a coroutine in that loop.
                with contextlib.suppress(SystemExit, KeyboardInterrupt):
                    runner.get_loop().run_until_complete(asyncio.sleep(THREAD_POLL_SECONDS))
        return ack

    async def arun(self, message: Message) -> Ack:
        if not await message._amay_start() or message._is_late:
            return Ack("retry", delay=0, is_unhandled=True)
        message._began_at = monotonic()
        try:
            with self._hooks_around(message):
                try:
                    value = await _tracked(self.call(message), message)
                except BaseException as error:
                    self._check_timeout(message, error)
                    raise
                self._check_timeout(message, None)
        except BaseException as error:
            ack = self._failed(error)
        else:
            ack = self._completed(message, value)
        if self.hooks:
            ack = await self._end_hooks(message, ack)
        if isinstance(ack.result, WithHint):
            ack.result = await _with_stored_hint(message, ack.result)
        return ack

    async def _end_hooks(self, message: Message, ack: Ack) -> Ack:
        """Stores the output that hooks have written."""
        try:
            await message._after_hooks()
        except BaseException as error:
            if ack.status == "completed":
                return self._failed(error)
        return ack

    def fail(self, message: Message, error: Exception) -> Ack:
        """Shows the hooks a failure that has ended the job's process, and with it their own run."""
        message._has_run_in_child = True
        # A traceback would show only the worker.
        ack = Ack("failed", f"{type(error).__name__}: {error}", is_retriable=self.is_retriable(error))
        try:
            with orm.thread_scope()(), self._hooks_around(message):
                raise error
        except BaseException as raised:
            if raised is not error or isinstance(error, DeadLetter):
                ack = self._failed(raised)
        return run_blocking(self._end_hooks(message, ack)) if self.hooks else ack

    def timeout_of(self, message: Message) -> float | None:
        return self.timeout

    def timeout_error(self, message: Message) -> TimeoutError:
        return TimeoutError(f"the job ran for more than {self.timeout_of(message):g} s")

    def _check_timeout(self, message: Message, cause: BaseException | None) -> None:
        if message._stop_reason == "timeout":
            raise self.timeout_error(message) from cause

    def _hooks_around(self, message: Message) -> AbstractContextManager[object, bool | None]:
        if not self.hooks:
            return _NO_HOOKS
        message._is_in_hooks = True
        with ExitStack() as stack:
            for hook in self.hooks:
                manager = hook(message)
                manager.__enter__()
                stack.push(functools.partial(_exit_without_suppressing, manager))
            return stack.pop_all()

    def _failed(self, error: BaseException) -> Ack:
        ack = Ack.of(error)
        ack.is_retriable = ack.status != "failed" or self.is_retriable(error)
        return ack

    def _completed(self, message: Message, value: Any) -> Ack:
        """The work is done, so an unusable result must not make it run again."""
        try:
            result = None if value is None else within(self.encode_result(message, value), message._result_bytes_max)
        except BaseException as error:
            result = _unstored(message, error)
        return Ack("completed", result=result)


def _unstored(message: Message, error: BaseException) -> bytes:
    log.error("the result of %s was not stored: %s", message, error)
    return to_json({RESULT_ERROR: ascii(error)[:500]})


async def _with_stored_hint(message: Message, result: WithHint) -> bytes:
    """Without its hint the result would arrive changed, so an error then takes its place."""
    try:
        await message._store_hint(result)
    except (LaneError, DeadLetter, asyncio.CancelledError) as error:
        return _unstored(message, error)
    return result


def _exit_without_suppressing(manager: AbstractContextManager[object], *exception: Any) -> None:
    """A hook that reports an error and forgets to raise it again must not complete the job."""
    try:
        manager.__exit__(*exception)
    except Exception as error:
        # A hook that wraps every error must not turn a wait into a failure.
        if not isinstance(exception[1], Suspended):
            raise
        log.warning("a hook raised %r in place of Suspended, and the job is suspended all the same", error)


async def _tracked(work: Coroutine[Any, Any, Any], message: Message) -> Any:
    message._thread_calls = ThreadCalls()
    current_calls.set(message._thread_calls)
    with orm.coroutine_scope():
        try:
            return await work
        except Exception, asyncio.CancelledError, Suspended:
            await end_leftovers()
            raise


def _run_coroutine(work: Coroutine[Any, Any, Any], message: Message, runner: asyncio.Runner | None) -> Any:
    loop_factory = EventLoop if is_frozen() else None
    with asyncio.Runner(loop_factory=loop_factory) if runner is None else nullcontext(runner) as runner:
        loop = runner.get_loop()
        track_thread_calls(loop)
        main = loop.create_task(_until_cancelled(_tracked(work, message), message))
        while not main.done():
            # These two leave the loop from any task. If that was the job's own, `main` raises it too.
            with contextlib.suppress(SystemExit, KeyboardInterrupt):
                loop.run_until_complete(asyncio.wait([main]))
        return main.result()


async def _until_cancelled(work: Coroutine[Any, Any, Any], message: Message) -> Any:
    """Cancels a coroutine that runs in a thread, as it does behind a synchronous decorator."""
    task = asyncio.create_task(work)
    # Once it has begun, it can handle the cancellation.
    await asyncio.sleep(0)
    while not task.done():
        if message.cancelled and not message._is_unwinding:
            task.cancel(message._stop_reason)
            break
        await asyncio.wait([task], timeout=0.1)
    return await task


_NO_HOOKS = nullcontext()
