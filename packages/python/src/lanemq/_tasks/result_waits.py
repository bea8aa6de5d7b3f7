"""Lets the `result()` calls of a client share a few connections.

The first few have a long poll each. The others wait in batches, which the broker ends when one of their jobs is final.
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
# More are opened only if these are full.
_BATCHES_MAX = 4
_ENTRIES_MAX = 500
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


class ResultWaits:
    """Any thread may call `wait`. The batches belong to the I/O thread."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._own_polls: list[None] = []
        """Unlike a counter, a list needs no lock."""
        self._unsent: list[_Waiter] = []
        self._sent: dict[asyncio.Task[None], list[_Waiter]] = {}
        self._send_at = 0.0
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
        self._add([waiter])
        try:
            async with asyncio.timeout(None if deadline == math.inf else deadline + _OVERDUE_SECONDS - monotonic()):
                return await waiter.row
        except TimeoutError:
            return None

    def _add(self, waiters: list[_Waiter]) -> None:
        if waiters and not self._unsent:
            runtime().loop.call_later(self._send_at - monotonic(), self._flush, context=contextvars.Context())
        self._unsent += waiters

    def _flush(self) -> None:
        self._sent = {task: batch for task, batch in self._sent.items() if not task.done()}
        if len(self._sent) >= _BATCHES_MAX:
            smallest = min(self._sent, key=lambda task: len(self._sent[task]))
            if len(self._sent[smallest]) < _ENTRIES_MAX:
                smallest.cancel()
                self._unsent += self._sent.pop(smallest)
        waiters, self._unsent = [each for each in self._unsent if not each.row.done()], []
        self._pause(_PAUSE_MIN + len(waiters) * _PAUSE_PER_ENTRY)
        for start in range(0, len(waiters), _ENTRIES_MAX):
            batch = waiters[start : start + _ENTRIES_MAX]
            self._sent[runtime().spawn(self._send(batch))] = batch

    def _pause(self, seconds: float) -> None:
        self._send_at = max(self._send_at, monotonic() + min(seconds, _PAUSE_MAX))

    async def _send(self, batch: list[_Waiter]) -> None:
        wait = max(0, min(each.until for each in batch) - monotonic())
        try:
            body = to_json({"entries": [each.entry for each in batch], "waitMs": math.ceil(wait * 1000)})
            request = Request("POST", "/api/v1/messages/status", body, wait=wait, is_background=True)
            rows = (await self._transport.send(request))["statuses"]
        except Exception:
            self._alone_until = monotonic() + _ALONE_SECONDS
            batch += self._unsent
            rows = []
        now = monotonic()
        # Rows are also missing if large results have filled the response.
        for each, row in zip_longest(batch, rows):
            is_over = row is None or (row["final"] and not (row["state"] == "unknown" and each.entry["waitIfUnknown"]))
            if (is_over or now >= min(each.until, each.since + _WAITED_SECONDS_MIN)) and not each.row.done():
                each.row.set_result(row)
        left = [each for each in batch if not each.row.done()]
        if len(left) == len(batch):
            self._pause(_PAUSE_WITHOUT_NEWS)
        batch.clear()
        self._add(left)


_by_process: WeakKeyDictionary[Client, dict[int, ResultWaits]] = WeakKeyDictionary()


def result_waits(client: Client) -> ResultWaits:
    """A forked process starts afresh."""
    return _by_process.setdefault(client, {}).setdefault(os.getpid(), ResultWaits(client._transport))
