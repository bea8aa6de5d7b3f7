"""Gives leased messages to free slots, and acks their outcomes. All of it runs on the I/O thread."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import logging
import math
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from itertools import islice
from typing import Any

from .._base.clock import monotonic
from .._base.errors import LaneError
from .._base.runtime import Runtime, log
from .._transport.strict import STRICT_HEADERS
from .._transport.transport import Transport
from .acks import Acks
from .executors import Executor, LoopExecutor
from .fetcher import Fetcher
from .leases import Lane, Lease, ProgressReporter
from .message import Ack, Handler, Message, RunIn, StopReason
from .pools import Pool, Slots, StrictPool
from .retry_later import begin_pause, step_pauses, with_backoff
from .start_window import CONFIRM_HEADERS, StartWindow

_TICK_SECONDS = 0.1
_IDLE_TICK_SECONDS = 1.0
# A message that has waited this long for its slot goes back to the broker, for another worker.
_WAIT_SECONDS_MAX = 0.25
# Such a message may have failed for a reason of its own, and the next worker may be stopping too.
_FAILED_IN_STOP_DELAY = 1.0

# A process runs one message at a time that may crash it, or the others would be dead-lettered with it.
_suspect: Lease | None = None


class Scheduler:
    _message_type: type[Message] = Message
    _confirms_starts = False
    _applies_pauses = True
    _io: Runtime
    _loop_executor: LoopExecutor
    _executors: dict[RunIn, Executor]

    def __init__(
        self,
        transport: Transport,
        slots: Sequence[Slots],
        route: Callable[[Message], Handler | Ack],
        group: str,
        result_ttl: int,
        subscription_mode: str | None,
        where: str | None,
        batch: int | None,
    ) -> None:
        self._transport = transport
        self._subscription_mode = subscription_mode
        self._where, self._batch = where, batch
        self._route = route
        """Gives the handler of a message, or the ack of one that cannot run."""
        self._slots = sum(each.count for each in slots)
        self._limited_deliveries: set[str] = set()
        """The queues that are known to have `maxDeliveries`."""
        self._acks = Acks(transport, group, self._before_acks, self._schedule, self._dead_lettered)
        self._pools = [self._create_pool(each, group) for each in slots]
        self._pool_of = {queue: pool for pool in self._pools for queue in pool.slots.queues}
        self._result_ttls = dict.fromkeys(self._pool_of, result_ttl)
        self._result_limits: dict[str, int] = {}
        self._leases: set[Lease] = set()
        self._running: dict[str, Lane] = {}
        """By partition ID."""
        self._start_window = StartWindow()
        self._redeliveries = 0
        self._is_scheduled = False
        self._is_ready = False
        self._is_stopping = False
        self._stop_requested = asyncio.Event()
        self._has_work = asyncio.Event()
        self._error: Exception | None = None

    def _create_pool(self, slots: Slots, group: str) -> Pool:
        query, headers = {"consumerGroup": group}, CONFIRM_HEADERS if self._confirms_starts else {}
        if self._subscription_mode is None:
            # The broker then refuses a new group that would skip messages.
            headers = headers | STRICT_HEADERS
        else:
            query["subscriptionMode"] = self._subscription_mode
        fetcher = Fetcher(
            self._transport,
            slots.queues,
            query,
            where=self._where,
            batch=self._batch,
            headers=headers or None,
            on_messages=self._accept,
            on_pop_ended=self._schedule,
            on_fatal=self._fail,
        )
        if slots.is_strict and len(slots.queues) > 1:
            return StrictPool(slots, fetcher, self._begin, self._acks, self._schedule)
        return Pool(slots, fetcher, self._begin)

    def stop(self) -> None:
        """Releases what has not started, and lets the rest finish within the grace time. Any thread may call it."""
        self._is_stopping = True
        if hasattr(self, "_io"):
            self._io.loop.call_soon_threadsafe(self._stop_requested.set)

    def _fail(self, error: Exception) -> None:
        if isinstance(error, LaneError) and error.code == "start_required":
            fault = str(error.body["error"]).rpartition(": set ")[0]
            error = ValueError(f'{fault}: pass subscription_mode="all" to start with the oldest, or "new" to skip them')
        if self._error is None:
            log.error("the worker stops: %s", error)
            self._error = error
        self.stop()

    # Leasing

    async def _tick(self) -> None:
        while True:
            if not (self._leases or self._running) and all(pool.fetcher.is_parked for pool in self._pools):
                self._has_work.clear()
                timer = self._io.loop.call_later(_IDLE_TICK_SECONDS, self._has_work.set)
                await self._has_work.wait()
                timer.cancel()
            await asyncio.sleep(_TICK_SECONDS)
            now = monotonic()
            try:
                for lease in list(self._leases):
                    lease.check(now)
                for lane in list(self._running.values()):
                    began_at = lane.message._began_at if lane.message else None
                    timeout = lane.handler.timeout_of(lane.message) if lane.message else None
                    if began_at and timeout and now - began_at > timeout:
                        self._interrupt(lane, "timeout")
                self._release_waiting(now - _WAIT_SECONDS_MAX)
                self._advance()
                self._loop_executor.check(now)
            except Exception as error:
                self._fail(error)

    def _schedule(self) -> None:
        """Advances at the end of the turn, so that slots that are freed together share a pop."""
        if not self._is_scheduled:
            self._is_scheduled = True
            self._has_work.set()
            self._io.loop.call_soon(self._advance)

    def _advance(self) -> None:
        self._is_scheduled = False
        now = monotonic()
        for pool in self._pools:
            pool.start_waiting(now)
        if self._is_ready and not self._is_stopping and not self._acks.is_lagging:
            for pool in self._pools:
                if pool.acking and self._acks.is_any_late:
                    pool.acking.clear()
                # A redelivered job may crash the process.
                pool.fetch(now, may_prefetch=not self._redeliveries)

    async def _accept(self, queue: str, response: dict[str, Any], asked_at: float) -> None:
        global _suspect
        length = response["leaseMs"] / 1000
        lease = Lease(
            self._transport,
            response["leaseId"],
            length,
            asked_at,
            self._interrupt,
            self._start_window,
            confirms_starts=self._confirms_starts,
        )
        now, result_ttl = monotonic(), self._result_ttls[queue]
        for wire in response["messages"]:
            partition_id = wire["partitionId"]
            lane = lease.lanes.get(partition_id)
            if lane is None:
                lane = lease.lanes[partition_id] = Lane(lease, partition_id, now)
            wire["suspect"] = response.get("suspect")
            wire["resultTtlSeconds"] = result_ttl
            wire["resultBytesMax"] = self._result_limits.get(queue)
            lane.messages.append(self._message_type(queue, wire, self._post_progress))
        pool, is_refused = self._pool_of[queue], False
        pool.arriving += 1
        try:
            if response.get("suspect"):
                is_refused = _suspect is not None and bool(_suspect.lanes) and _suspect.is_live(now)
                if not is_refused:
                    _suspect = lease
                    # Suspects that are ready at the same moment must be returned before this one runs.
                    await asyncio.sleep(0.1)
            if not self._is_stopping:
                await lease.confirm()
        finally:
            pool.arriving -= 1
            self._leases.add(lease)
            now = monotonic()
            lanes = list(lease.lanes.values())
            for lane in lanes:
                lane.since = now
                if is_refused or self._is_stopping:
                    self._end(lane, delay=1 if is_refused else None)
            pool.add([lane for lane in lanes if not lane.is_ended])

    def _release_waiting(self, before: float) -> None:
        for pool in self._pools:
            for lane in [each for each in pool.waiting if each.since < before]:
                if not (self._is_stopping or pool.is_passed_over(lane)):
                    break
                pool.waiting.remove(lane)
                self._end(lane)
                pool.job_seconds = math.inf

    # Running

    def _begin(self, lane: Lane, now: float) -> None:
        predecessor = self._running.get(lane.partition_id)
        if predecessor is None:
            lane.since = now
            self._run_next(lane, now)
        else:
            if predecessor.successor is not None:
                self._end(predecessor.successor)
            predecessor.successor = lane

    def _run_next(self, lane: Lane, now: float) -> None:
        may_run = not (lane.is_lost or self._is_stopping) and lane.lease.is_live(now)
        if not (lane.messages and may_run and now - lane.since < _WAIT_SECONDS_MAX):
            self._end(lane)
            return
        message = lane.messages.popleft()
        handler = self._route(message)
        if isinstance(handler, Ack):
            self._ack_and_end(lane, message, handler)
            return
        if self._batch is not None:
            count = self._acks.count_fitting([message, *islice(lane.messages, self._batch - 1)])
            batch = [message, *(lane.messages.popleft() for _ in range(count - 1))]
            for each in batch:
                each._batch = batch
        message._flush_acks, message._on_stop = self._acks.flush_before, self._stop_message
        message._lease_end = lane.lease.ends_at
        message._start_check = lane.lease
        lane.message, lane.handler, lane.started_at = message, handler, now
        self._running[lane.partition_id] = lane
        pool = self._pool_of[message.queue]
        pool.running[lane] = None
        pool.fetcher.occupied[message.queue] += 1
        self._redeliveries += message._wire["deliveryAttempt"] > 1
        self._start_handler(lane, message)

    def _start_handler(self, lane: Lane, message: Message) -> None:
        try:
            self._executors[lane.handler.run_in].start(lane.handler, message)
        except RuntimeError as error:
            # The application's loop is closed, or the system has no more threads.
            self._fail(error)
            self._finish(lane, message, Ack("retry", is_unhandled=True))

    def _interrupt(self, lane: Lane, reason: StopReason) -> None:
        message = lane.message
        if reason == "lease_lost":
            lane.is_lost = True
        # A handler's own ack ends the lease, which is no loss.
        if message is None or message._stop_reason or (reason == "lease_lost" and message._is_in_transaction):
            return
        message._stop_reason, message._stopped_at = reason, monotonic()
        log.log(logging.INFO if reason == "cancelled" else logging.WARNING, "interrupting %s: %s", message, reason)
        with contextlib.suppress(RuntimeError):
            self._executors[lane.handler.run_in].interrupt(message)

    def _stop_message(self, message: Message, reason: StopReason) -> None:
        lane = self._running.get(message._wire["partitionId"])
        if lane is not None and lane.message is message:
            self._interrupt(lane, reason)

    def _post_progress(self, message: Message, value: bytes) -> None:
        self._io.mailbox.post(self._report_progress, message, value)

    def _report_progress(self, message: Message, value: bytes) -> None:
        lane = self._running.get(message._wire["partitionId"])
        if lane is not None and lane.message is message:
            if lane.reporter is None:
                on_cancelled = functools.partial(lane.lease.note_cancelled, lane, message)
                lane.reporter = ProgressReporter(self._transport, message, on_cancelled)
            lane.reporter.report(value)

    # Acking

    def _handler_ended(self, message: Message, ack: Ack) -> None:
        lane = self._running[message._wire["partitionId"]]
        lane.message = None
        reason = message._stop_reason
        if self._is_stopping and isinstance(ack.exception, asyncio.CancelledError):
            # An event loop that ends cancels all its tasks.
            reason = reason or "shutdown"
        # A handler that returns without having noticed the interruption has done all its work.
        is_done = ack.status == "completed" and not message._has_seen_stop
        # The handler itself turns a timeout into a failure, so that its hooks see it.
        if reason not in (None, "timeout") and not is_done:
            is_unhandled = ack.is_unhandled or self._is_uncounted(message)
            ack = Ack("retry", f"interrupted: {reason}", is_unhandled=is_unhandled, is_interrupted=True)
        elif ack.status == "retry" and ack.delay is not None and not (ack.waits or ack.is_unhandled):
            delay = with_backoff(ack.delay, message.attempt, pauses=ack.pause is not None)
            ack = replace(ack, delay=delay, is_deferred=self._confirms_starts)
        if lane.reporter is None and ack.status != "failed" and ack.pause is None and not message._step_pauses:
            self._finish(lane, message, ack)
        else:
            self._io.spawn(self._finish_later(lane, message, ack))

    async def _finish_later(self, lane: Lane, message: Message, ack: Ack) -> None:
        try:
            if lane.reporter is not None:
                await lane.reporter.close()
            for pause in step_pauses(message, ack) if self._applies_pauses else ():
                await begin_pause(self._transport, message, pause)
            if ack.pause is not None and self._applies_pauses:
                ack = await begin_pause(self._transport, message, ack)
            if ack.status == "failed":
                decided = ack if self._is_stopping else await lane.handler.on_failure(message, ack)
                ack = self._without_retry(message, ack) if self._is_stopping else decided
        finally:
            self._finish(lane, message, ack)

    def _without_retry(self, message: Message, ack: Ack) -> Ack:
        """The stop may be the cause: a service manager also signals a job's programs, and applications close pools."""
        log.warning("%s failed while the worker was stopping, which uses no retry: %s", message, ack.error)
        is_unhandled = self._is_uncounted(message)
        ack = replace(ack, error=f"interrupted: {ack.error}")
        return replace(ack, status="retry", delay=_FAILED_IN_STOP_DELAY, is_unhandled=is_unhandled, is_interrupted=True)

    def _is_uncounted(self, message: Message) -> bool:
        """A stop must not use up `maxDeliveries`. In other queues, `attempt` shows that the job has run before."""
        return self._is_stopping and message.queue in self._limited_deliveries

    def _finish(self, lane: Lane, message: Message, ack: Ack) -> None:
        now = monotonic()
        pool, took = self._pool_of[message.queue], now - lane.started_at
        pool.job_seconds = took if pool.job_seconds == math.inf else pool.job_seconds + (took - pool.job_seconds) / 8
        self._redeliveries -= message._wire["deliveryAttempt"] > 1
        del self._running[lane.partition_id]
        del pool.running[lane]
        pool.fetcher.occupied[message.queue] -= 1
        lane.message = lane.reporter = None
        if message._batch:
            message, ack = self._ack_all_but_one(lane, message._batch, ack)
        if message._is_acked_by_handler:
            if ack.status in ("failed", "dlq"):
                log.error("%s failed after its own ack: %s", message, ack.error)
            # The broker ignores the repetition, and its response closes the lease here.
            ack = Ack("completed")
        self._observe(lane.handler, message, ack, took)
        if pool.is_ordered:
            pool.acking.add(lane)
        if ack.status == "completed":
            self._ack(lane, message, ack)
            self._run_next(lane, now)
        else:
            self._ack_and_end(lane, message, ack)
        self._schedule()

    def _ack_all_but_one(self, lane: Lane, batch: Sequence[Message], ack: Ack) -> tuple[Message, Ack]:
        """Returns the last ack of a batch. A failure names every message, since each has had its run."""
        acks = list(zip(batch, ack.batch or [ack] * len(batch), strict=True))
        acks = [each for each in acks if not each[0]._is_acked_by_handler] or acks[-1:]
        if ack.status in ("failed", "dlq"):
            acks[1:] = [(message, Ack(own.status, delay=own.delay, is_continuation=True)) for message, own in acks[1:]]
        *earlier, last = acks
        if ack.status == "retry":
            return (*earlier, last)[0]
        for message, own in earlier:
            self._ack(lane, message, own)
        return last

    def _ack(self, lane: Lane, message: Message, ack: Ack) -> None:
        lane.unconfirmed_acks += 1
        self._acks.add(message, ack, functools.partial(self._confirmed, lane))

    def _ack_and_end(self, lane: Lane, message: Message, ack: Ack) -> None:
        """A nack also returns the messages after it."""
        lane.messages.clear()
        self._ack(lane, message, ack)
        self._end(lane)

    def _end(self, lane: Lane, delay: float | None = None) -> None:
        if lane.messages:
            self._ack(lane, lane.messages[0], Ack("retry", delay=delay, is_unhandled=True))
        lane.is_ended = True
        if lane.successor is not None:
            self._end(lane.successor)

    def _confirmed(self, lane: Lane, is_accepted: bool) -> None:
        lane.unconfirmed_acks -= 1
        for pool in self._pools:
            if lane in pool.acking:
                pool.acking.remove(lane)
                self._schedule()
        if not is_accepted:
            self._interrupt(lane, "lease_lost")
        if lane.is_ended and lane.unconfirmed_acks == 0:
            del lane.lease.lanes[lane.partition_id]
            if not lane.lease.lanes:
                self._leases.discard(lane.lease)

    # What a task worker overrides

    def _observe(self, handler: Handler, message: Message, ack: Ack, seconds: float) -> None:
        """A run has ended."""

    async def _before_acks(self, acks: Iterable[tuple[Message, Ack]]) -> None:
        """A request with these acks is about to leave."""

    def _dead_lettered(self, message: Message) -> None:
        """The broker has confirmed that an ack dead-lettered the message."""
