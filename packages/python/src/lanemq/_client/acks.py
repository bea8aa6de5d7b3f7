"""Sends a consumer's acks. One batch travels to a shard at a time, so acks keep their order and share requests."""

from __future__ import annotations

import asyncio
from collections import defaultdict, deque
from collections.abc import Awaitable, Callable, Collection, Iterable
from contextlib import suppress
from dataclasses import dataclass, field, replace
from itertools import accumulate, chain
from typing import Any, NamedTuple

from .._base.clock import monotonic
from .._base.errors import LaneError
from .._base.runtime import log, runtime, until
from .._transport.resend import in_parts, is_too_large, through_outage
from .._transport.shards import shard_of_id
from .._transport.transport import Request, Transport
from .._values.encoding import to_json, with_field
from .message import RESULT_ERROR, Ack, Message

# Below the default body limit of common proxies.
_REQUEST_BYTES_MAX = 900_000
# A broker extends its leases after an outage, so an ack can succeed long after the lease should have ended.
_RETRY_SECONDS = 600
_LATE_SECONDS = 1
# A request costs as much CPU as several empty jobs, so acks that come in a stream wait a moment for more.
_BATCH_SMALL = 32
_LINGER_SECONDS = 0.002
_SHORT_ERROR_CHARACTERS = 100
# Of a nack, without its transactionId and error.
_NACK_BYTES = 170


class _Entry(NamedTuple):
    text: bytes
    message: Message
    ack: Ack
    on_response: Callable[[bool], None]
    added_at: float

    @property
    def shard(self) -> int:
        return shard_of_id(self.message._wire["partitionId"])


@dataclass(eq=False)
class _Backlog:
    """The acks for one shard. Each has its own, so that a shard without a leader does not hold up the others."""

    entries: deque[_Entry] = field(default_factory=deque)
    sender: asyncio.Task[None] | None = None
    sent: int = 0

    @property
    def is_late(self) -> bool:
        return len(self.entries) > 0 and monotonic() - self.entries[0].added_at > _LATE_SECONDS


class Acks:
    def __init__(
        self,
        transport: Transport,
        group: str,
        before_send: Callable[[Iterable[tuple[Message, Ack]]], Awaitable[None]],
        on_sent: Callable[[], None],
        on_dead_letter: Callable[[Message], None],
    ) -> None:
        self._transport = transport
        self._group = group
        self._before_send = before_send
        self._on_sent = on_sent
        self._on_dead_letter = on_dead_letter
        self._request_bytes_max = _REQUEST_BYTES_MAX
        self._backlogs: defaultdict[int, _Backlog] = defaultdict(_Backlog)
        self._has_sent = asyncio.Event()

    def __len__(self) -> int:
        return sum(len(backlog.entries) for backlog in self._backlogs.values())

    @property
    def is_lagging(self) -> bool:
        """More work would only add to what a crash repeats."""
        awaited = self._awaited()
        return sum(len(backlog.entries) for backlog in awaited) > 1000 or any(backlog.is_late for backlog in awaited)

    @property
    def is_any_late(self) -> bool:
        return any(backlog.is_late for backlog in self._backlogs.values())

    def _awaited(self) -> Collection[_Backlog]:
        """A shard whose acks are late probably has no leader. It is left out if other shards may have work."""
        timely = [backlog for backlog in self._backlogs.values() if not backlog.is_late]
        has_others = timely or len(self._backlogs) < self._transport.shards.width_max
        return timely if has_others else self._backlogs.values()

    def add(self, message: Message, ack: Ack, on_response: Callable[[bool], None]) -> None:
        entry = _Entry(ack.encode(message), message, ack, on_response, monotonic())
        backlog = self._backlogs[entry.shard]
        backlog.entries.append(entry)
        if backlog.sender is None:
            backlog.sender = runtime().spawn(self._send_all(backlog))

    def count_fitting(self, messages: Iterable[Message]) -> int:
        """How many of the messages one request can nack, at least one. A second request would find the lease ended."""
        sizes = accumulate(_NACK_BYTES + len(to_json(each._wire["transactionId"])) for each in messages)
        return max(1, sum(size <= self._request_bytes_max for size in sizes))

    async def flush(self) -> None:
        """Waits for the acks that have been added so far, apart from those that `_awaited` leaves out."""
        targets = {backlog: backlog.sent + len(backlog.entries) for backlog in self._backlogs.values()}
        while any(backlog.sent < targets.get(backlog, 0) for backlog in self._awaited()):
            self._has_sent.clear()
            with suppress(TimeoutError):
                async with asyncio.timeout(_LATE_SECONDS):
                    await self._has_sent.wait()

    async def flush_before(self, message: Message) -> None:
        """Waits for the acks of earlier messages in the partition, whose results a later ack would drop."""
        partition = message._wire["partitionId"]
        entries = self._backlogs[shard_of_id(partition)].entries
        await until(lambda: all(each.message._wire["partitionId"] != partition for each in entries), 30)

    def close(self) -> None:
        senders = [backlog.sender for backlog in self._backlogs.values() if backlog.sender is not None]
        if senders:
            log.error("%d outcomes did not reach the broker, so that work will run again", len(self))
        for sender in senders:
            sender.cancel()

    async def _send_all(self, backlog: _Backlog) -> None:
        entries = backlog.entries
        try:
            while entries:
                batch: list[_Entry] = []
                size = 0
                for entry in entries:
                    size += len(entry.text) + 1
                    if size > self._request_bytes_max and batch and not entry.ack.is_continuation:
                        break
                    batch.append(entry)
                await self._before_send((entry.message, entry.ack) for entry in batch)
                for entry, row in zip(batch, await self._send(batch), strict=True):
                    entries.popleft()
                    _report(entry.message, entry.ack, row)
                    entry.on_response(row["success"])
                    if row.get("dlq"):
                        self._on_dead_letter(entry.message)
                backlog.sent += len(batch)
                self._has_sent.set()
                self._on_sent()
                if 0 < len(entries) < _BATCH_SMALL:
                    await asyncio.sleep(_LINGER_SECONDS)
        finally:
            backlog.sender = None

    async def _send(self, batch: list[_Entry]) -> list[dict[str, Any]]:
        rows: list[dict[str, Any]] = []

        def give_up_if_old(error: LaneError) -> None:
            if monotonic() - batch[0].added_at > _RETRY_SECONDS:
                raise error

        async def send(part: list[_Entry]) -> None:
            try:
                rows.extend(await through_outage(lambda: self._post(part), give_up_if_old))
            except LaneError as error:
                is_one_run = is_too_large(error) and all(each.ack.is_continuation for each in part[1:])
                if is_one_run and len((short := _shortened(part[0])).text) < len(part[0].text):
                    await send([short, *part[1:]])
                    log.error("the result or error of %s was not stored whole: %s", short.message, error)
                elif is_too_large(error) and len(part) > 1:
                    # The broker or a proxy has a lower limit than the default.
                    self._request_bytes_max = min(self._request_bytes_max, sum(len(each.text) for each in part) // 2)
                    raise
                else:
                    rows.extend([{"success": False, "error": str(error)}] * len(part))

        # The nacks of one run are separated only as a last resort.
        runs: list[list[_Entry]] = []
        for entry in batch:
            if not (runs and entry.ack.is_continuation):
                runs.append([])
            runs[-1].append(entry)
        await in_parts(runs, lambda part: send([*chain(*part)]) if len(part) > 1 else in_parts(part[0], send))
        return rows

    async def _post(self, batch: list[_Entry]) -> list[dict[str, Any]]:
        items = b"[%s]" % b",".join(entry.text for entry in batch)
        body = with_field({"consumerGroup": self._group}, "acknowledgments", items)
        has_text = any(entry.ack.error or entry.ack.result for entry in batch)
        request = Request("POST", "/api/v1/ack/batch", body, is_background=True, has_handler_text=has_text)
        request.shard = batch[0].shard
        rows = await self._transport.send(request)
        if not isinstance(rows, list) or len(rows) != len(batch):
            raise LaneError("the response to an ack has the wrong form", "bad_response")
        return rows


def _shortened(entry: _Entry) -> _Entry:
    """Without this ack, the job would run again and again."""
    error, result = entry.ack.error, entry.ack.result
    ack = replace(
        entry.ack,
        error=error and error[:_SHORT_ERROR_CHARACTERS],
        result=result and to_json({RESULT_ERROR: "it exceeds the limit on the size of a request"}),
    )
    return entry._replace(text=ack.encode(entry.message), ack=ack)


def _report(message: Message, ack: Ack, row: dict[str, Any]) -> None:
    if not row["success"] and (ack.status != "retry" or ack.waits):
        log.warning("the outcome of %s was not stored, so it may run again: %s", message, row["error"])
    if not row.get("cancelled") and row.get("resultError"):
        log.error("the result of %s was not stored: %s", message, row["resultError"])
    if ack.is_continuation:
        if row.get("dlq"):
            log.error("%s was dead-lettered with its batch", message)
    elif ack.status in ("failed", "dlq"):
        reason = str(ack.error).partition("\n")[0] if ack.exception else ack.error
        if row.get("dlq"):
            log.error("%s was dead-lettered: %s", message, reason, exc_info=ack.exception)
            if ack.has_own_retries:
                log.warning("%s may have had retries left: maxDeliveries ends them", message)
        else:
            log.warning("%s failed in attempt %d: %s", message, message.attempt, reason, exc_info=ack.exception)
