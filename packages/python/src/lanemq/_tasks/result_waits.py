"""Lets the `result()` calls of a client share a few connections.

The first few have a long poll each. The others wait in batches, which the broker ends when one of their jobs is final.
The newest calls have small batches of their own, so that a quick job does not wait for the rounds of many slow ones.
The TypeScript SDK follows the same rules.
"""

from __future__ import annotations

import asyncio
import contextvars
import math
import os
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from itertools import zip_longest
from typing import Any
from weakref import WeakKeyDictionary

from .._base.clock import monotonic
from .._base.drivers import driver
from .._base.runtime import runtime
from .._client.client import Client
from .._client.status import Status, status_of
from .._transport.transport import Request, Transport
from .._values.encoding import to_json

_OWN_POLLS_MAX = 8
# Each round reads all its jobs again, so the pause before the next one grows with their number.
_PAUSE_MIN, _PAUSE_PER_ENTRY, _PAUSE_WITHOUT_NEWS, _PAUSE_MAX = 0.005, 0.00025, 0.1, 0.5
# After this time, any response ends a wait. So the waits of a batch come to expire together.
_WAITED_SECONDS_MIN = 5.0
# One unavailable shard holds up a whole batch. So this long after its timeout, a call asks by itself.
_OVERDUE_SECONDS = 0.5
# A call that times out sooner has no time for a batch and then a request of its own.
_LEFT_SECONDS_MIN = 3.0
# After a batch has failed, no call shares for this long.
# The broker refuses one if it might forget a job between two rounds.
_ALONE_SECONDS = 60.0


@dataclass(slots=True)
class _Waiter:
    entry: dict[str, Any]
    until: float
    row: asyncio.Future[dict[str, Any] | None]
    """None: the caller has to ask by itself."""
    since: float = field(default_factory=monotonic)


@dataclass(slots=True)
class _Tier:
    """Batches that are merged and paced together."""

    batches_max: int
    """More are opened only if these are full."""
    entries_max: int
    unsent: list[_Waiter] = field(default_factory=list)
    sent: dict[asyncio.Task[None], list[_Waiter]] = field(default_factory=dict)
    send_at: float = 0.0

    def pause(self, seconds: float) -> None:
        self.send_at = max(self.send_at, monotonic() + min(seconds, _PAUSE_MAX))


class ResultWaits:
    """Any thread may call `wait`. The batches belong to the I/O thread."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._own_polls: list[None] = []
        """Unlike a counter, a list needs no lock."""
        self._newest = _Tier(batches_max=2, entries_max=32)
        self._older = _Tier(batches_max=4, entries_max=500)
        self._alone_until = 0.0

    async def wait(
        self, entry: dict[str, Any], wait: float, deadline: float, poll: Callable[[float], Awaitable[Status]]
    ) -> Status:
        """The status may come before it is final and before `wait` is over."""
        if len(self._own_polls) >= _OWN_POLLS_MAX and self._alone_until <= monotonic() <= deadline - _LEFT_SECONDS_MIN:
            until = monotonic() + wait
            if row := await driver().on_io_thread(self._join(entry, until, deadline)):
                return status_of(row)
            wait = max(0, until - monotonic())
        self._own_polls.append(None)
        try:
            return await poll(wait)
        finally:
            self._own_polls.pop()

    async def _join(self, entry: dict[str, Any], until: float, deadline: float) -> dict[str, Any] | None:
        waiter = _Waiter(entry, until, runtime().loop.create_future())
        self._add(self._newest, [waiter])
        try:
            async with asyncio.timeout(None if deadline == math.inf else deadline + _OVERDUE_SECONDS - monotonic()):
                return await waiter.row
        except TimeoutError:
            return None

    def _add(self, tier: _Tier, waiters: list[_Waiter]) -> None:
        if waiters and not tier.unsent:
            runtime().loop.call_later(tier.send_at - monotonic(), self._flush, tier, context=contextvars.Context())
        tier.unsent += waiters

    def _flush(self, tier: _Tier) -> None:
        entries_max = tier.entries_max
        tier.sent = {task: batch for task, batch in tier.sent.items() if not task.done()}
        if len(tier.sent) >= tier.batches_max:
            smallest = min(tier.sent, key=lambda task: len(tier.sent[task]))
            if tier is self._newest or len(tier.sent[smallest]) < entries_max:
                smallest.cancel()
                tier.unsent += tier.sent.pop(smallest)
        waiters, tier.unsent = [each for each in tier.unsent if not each.row.done()], []
        if tier is self._newest and len(waiters) > entries_max:
            # Half stay, so that the next calls find room.
            waiters.sort(key=lambda each: each.since)
            self._add(self._older, waiters[: -entries_max // 2])
            del waiters[: -entries_max // 2]
        tier.pause(_PAUSE_MIN + len(waiters) * _PAUSE_PER_ENTRY)
        for start in range(0, len(waiters), entries_max):
            batch = waiters[start : start + entries_max]
            tier.sent[runtime().spawn(self._send(tier, batch))] = batch

    async def _send(self, tier: _Tier, batch: list[_Waiter]) -> None:
        wait = max(0, min(each.until for each in batch) - monotonic())
        try:
            body = to_json({"entries": [each.entry for each in batch], "waitMs": math.ceil(wait * 1000)})
            request = Request("POST", "/api/v1/messages/status", body, wait=wait, is_background=True)
            rows = (await self._transport.send(request))["statuses"]
        except Exception:
            self._alone_until = monotonic() + _ALONE_SECONDS
            batch += self._newest.unsent + self._older.unsent
            rows = []
        now = monotonic()
        # Rows are also missing if large results have filled the response.
        for each, row in zip_longest(batch, rows):
            is_over = row is None or (row["final"] and not (row["state"] == "unknown" and each.entry["waitIfUnknown"]))
            if (is_over or now >= min(each.until, each.since + _WAITED_SECONDS_MIN)) and not each.row.done():
                each.row.set_result(row)
        left = [each for each in batch if not each.row.done()]
        if len(left) == len(batch):
            tier.pause(_PAUSE_WITHOUT_NEWS)
        batch.clear()
        self._add(tier, left)


_by_process: WeakKeyDictionary[Client, dict[int, ResultWaits]] = WeakKeyDictionary()


def result_waits(client: Client) -> ResultWaits:
    """A forked process starts afresh."""
    return _by_process.setdefault(client, {}).setdefault(os.getpid(), ResultWaits(client._transport))
