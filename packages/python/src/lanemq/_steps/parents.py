"""A child's side of `gather`: its worker checks that the parent still waits, and tells it of the end."""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import json
import re
from collections.abc import Iterable
from typing import Any, TypeAlias

from .._base.errors import LaneError
from .._base.runtime import log, runtime
from .._client.client import Client
from .._client.message import Ack, Message
from .._transport.resend import in_parts
from .._transport.transport import Request
from .._values.encoding import path
from .job_log import encode_entry, log_route

PARENT_HEADER = "lanemq-parent"
EVENT_HEADER = "lanemq-parent-event"
ANCESTORS_HEADER = "lanemq-ancestors"
_STATUS_CACHE_SECONDS = 0.1
# Acks wait for the events, and a parent that misses one finds the child's status later.
_EVENTS_SECONDS = 2.0
_CONCURRENT_REQUESTS_MAX = 32

_Parent: TypeAlias = tuple[str, str, str]
"""The queue, the partition and the message ID."""


def lane_digest(queue: str, partition: str) -> str:
    return hashlib.sha256(f"{queue}\n{partition}".encode()).hexdigest()[:12]


def blocked_lanes(job: Message) -> list[str]:
    """The lanes in which no later job can run until this one has ended."""
    return [*job.headers.get(ANCESTORS_HEADER, "").split(), lane_digest(job.queue, job.partition)]


def _parent_of(job: Message) -> _Parent | None:
    with contextlib.suppress(ValueError, RecursionError):
        match json.loads(job.headers.get(PARENT_HEADER, "")):
            case [str(queue), str(partition), str(message)] if queue and partition and message:
                return queue, partition, message
    return None


class Parents:
    """Runs on the I/O thread."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self._statuses: dict[_Parent, asyncio.Task[Any]] = {}
        self._dead: list[tuple[Message, bytes | None]] = []
        self.unsent = 0
        """How many dead letters have not been reported to their parents yet."""
        self._requests = asyncio.Semaphore(_CONCURRENT_REQUESTS_MAX)
        self._has_warned = False

    async def check(self, job: Message) -> Ack | None:
        """The ack of a child that must not run."""
        parent = _parent_of(job)
        if parent is None:
            return None
        try:
            outcome = (await self._status(parent)).get("outcome")
        except LaneError as error:
            if error.retriable:
                return Ack("retry", delay=1, is_unhandled=True)
            self._warn(error)
            return None
        # A parent that has failed may be redriven, and so may a child that has outlived its parent.
        if outcome in (None, "succeeded", "failed") or (outcome == "unknown" and await self._has_run(job)):
            return None
        try:
            await self._client.acancel(job.queue, job.partition, job.key)
        except LaneError as error:
            if error.retriable:
                return Ack("retry", delay=1, is_unhandled=True)
            return Ack("dlq", f"its parent has ended ({outcome}), and cancelling it was refused: {error}")
        return Ack("retry", is_unhandled=True)

    def _status(self, parent: _Parent) -> asyncio.Task[Any]:
        if parent not in self._statuses:
            io = runtime()
            self._statuses[parent] = task = io.spawn(self._read_status(*parent))
            task.add_done_callback(lambda _: io.loop.call_later(_STATUS_CACHE_SECONDS, self._statuses.pop, parent))
        return self._statuses[parent]

    async def _read_status(self, queue: str, partition: str, message: str) -> Any:
        route = path("resources/queues/{}/partitions/{}/messages/{}/status", queue, partition, message)
        return await self._client._transport.send(Request("GET", route, timeout=5, is_background=True))

    async def _has_run(self, job: Message) -> bool:
        """`hasLog` leaves out the failures that the broker has logged."""
        with contextlib.suppress(LaneError):
            return bool(
                job._wire.get("hasLog") or (await self._read_status(job.queue, job.partition, job.key)).get("log")
            )
        return True

    async def before_acks(self, acks: Iterable[tuple[Message, Ack]]) -> None:
        """A result reaches the parent first, since the child may be forgotten soon after its ack."""
        events: list[tuple[Message, bytes | None]] = []
        for job, ack in acks:
            if EVENT_HEADER not in job.headers:
                continue
            if job._is_acked_by_handler or job._stop_reason == "cancelled":
                events.append((job, None))
            elif ack.status == "completed" and job._stop_reason != "lease_lost":
                events.append((job, ack.result or b"null"))
        if events:
            await self._notify(events)

    def dead_lettered(self, job: Message) -> None:
        async def notify() -> None:
            dead, self._dead = self._dead, []
            try:
                await self._notify(dead)
            finally:
                self.unsent -= len(dead)

        if EVENT_HEADER in job.headers:
            if not self._dead:
                runtime().spawn(notify())
            self._dead.append((job, None))
            self.unsent += 1

    async def _notify(self, events: list[tuple[Message, bytes | None]]) -> None:
        """An event without a result only wakes the parent."""
        entries: dict[_Parent, list[bytes]] = {}
        for job, result in events:
            parent, place = _parent_of(job), job.headers[EVENT_HEADER]
            if parent is not None and re.fullmatch("[0-9a-f]{16}:[0-9]{1,9}", place):
                name = f"lanemq:{'failed' if result is None else 'succeeded'}:{place}"
                entries.setdefault(parent, []).append(encode_entry("event", name, result or b"null"))
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_EVENTS_SECONDS):
                await asyncio.gather(*(self._send(*each) for each in entries.items()))

    async def _send(self, parent: _Parent, entries: list[bytes]) -> None:
        async def send(part: list[bytes]) -> None:
            body = b'{"entries":[%s]}' % b",".join(part)
            await self._client._transport.send(Request("POST", log_route(*parent), body, is_background=True))

        try:
            async with self._requests:
                await in_parts(entries, send)
        except LaneError as error:
            if error.status == 403:
                self._warn(error)

    def _warn(self, error: LaneError) -> None:
        if not self._has_warned:
            self._has_warned = True
            log.warning(
                "a job's parent cannot be reached, so it may wake late or its cancellation be missed: %s", error
            )
