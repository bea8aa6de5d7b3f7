"""A child's side of `gather`: its worker checks that the parent still waits, and tells it of the end."""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import json
import re
from collections import Counter
from collections.abc import Callable, Coroutine, Iterable, Mapping
from typing import Any, Literal

from .._base.entry_names import Prefix
from .._base.errors import LaneError
from .._base.runtime import log, runtime
from .._client.client import Client
from .._client.message import Ack, Message
from .._transport.resend import in_parts
from .._transport.transport import Request
from .._values.encoding import path, to_json
from .job_log import ENTRIES_MAX, encode_entry, log_route
from .watches import WATCH_PREFIX, Child, JobName, batches, call_keys, unless_refused

PARENT_HEADER = "lanemq-parent"
EVENT_HEADER = "lanemq-parent-event"
ANCESTORS_HEADER = "lanemq-ancestors"
LOG_HEADER = "lanemq-parent-log"
"""The ID of the parent's log, which a seek back replaces. Only in a child that no other parent can share."""
WATCHED_HEADER = "lanemq-parent-watched"
"""The child's own queue has its watch, so a missing one means that the parent has let it go."""
CLAIM_PREFIX = Prefix.PARENT.of()
"""Begins the name of an event by which a further parent gives a child these headers."""
ANCESTORS_MAX = 50
_STATUSES_MAX = 1024
_HEADERS_CACHE_SECONDS = 10.0
_STATUS_CACHE_SECONDS = 0.1
# Acks wait for the events, and a parent that misses one finds the child's status later.
_EVENTS_SECONDS = 2.0
_CONCURRENT_REQUESTS_MAX = 32

type _Fate = Literal["wanted", "abandoned", "unknown"]
"""`unknown`: a parent has been forgotten, and nothing tells how it ended."""
_ORPHAN_ERRORS = {
    "abandoned": "its parent has ended without success",
    "unknown": "its parent has been forgotten, and may have been cancelled: retry the job to run it anyway",
}


def notice_name(has_succeeded: bool, *child: object) -> str:
    return (Prefix.CHILD_SUCCEEDED if has_succeeded else Prefix.CHILD_FAILED).of(*child)


def has_given_up(outcome: str | None) -> bool:
    """A dead letter may be redriven."""
    return outcome not in (None, "succeeded", "failed")


def name_of(job: Message) -> JobName:
    return JobName(job.queue, job.partition, job._wire["id"])


async def _get(client: Client, route: str) -> Any:
    return await client._transport.send(Request("GET", route, timeout=5, is_background=True))


async def read_log_end(client: Client, job: JobName) -> Any:
    """A page without entries."""
    return await _get(client, f"{log_route(*job)}?kind=output&from={2 * ENTRIES_MAX}")


async def read_statuses(client: Client, names: list[JobName]) -> list[dict[str, Any]]:
    rows: dict[JobName, dict[str, Any]] = {}

    async def read(asked: list[JobName]) -> None:
        body = to_json({"entries": [name._asdict() for name in asked]})
        response = await client._transport.send(Request("POST", "/api/v1/messages/status", body, is_background=True))
        # The response may end early.
        rows.update(zip(asked, response["statuses"], strict=False))

    for batch in batches(names, _STATUSES_MAX):
        while asked := [name for name in batch if name not in rows]:
            await in_parts(asked, read)
    return [rows[name] for name in names]


def lane_digest(queue: str, partition: str) -> str:
    return hashlib.sha256(f"{queue}\n{partition}".encode()).hexdigest()[:12]


def blocked_lanes(job: Message) -> list[str]:
    """The lanes in which no later job can run until this one has ended."""
    return [*job.headers.get(ANCESTORS_HEADER, "").split(), lane_digest(job.queue, job.partition)]


def parent_of(headers: Mapping[str, str]) -> JobName | None:
    with contextlib.suppress(ValueError, TypeError, RecursionError):
        match json.loads(headers.get(PARENT_HEADER, "")):
            case [str(queue), str(partition), str(message)] if queue and partition and message:
                return JobName(queue, partition, message)
    return None


def sole_parent_of(headers: Mapping[str, str]) -> JobName | None:
    """None for a job that others may share."""
    return parent_of(headers) if LOG_HEADER in headers else None


class Parents:
    """Runs on the I/O thread."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self.queues: set[str] = set()
        """Those of the parents that this worker has seen."""
        self._reads: dict[str, asyncio.Task[Any]] = {}
        self._dead: list[tuple[Message, bytes | None]] = []
        self.unsent = 0
        """How many dead letters have not been reported to their parents yet."""
        self._requests = asyncio.Semaphore(_CONCURRENT_REQUESTS_MAX)
        self._has_warned = False

    async def check(self, job: Message) -> Ack | None:
        """The ack of a child that must not run."""
        try:
            fate = await self._fate(name_of(job), job.headers, (), job._wire["leaseId"])
            if fate == "unknown" and job._wire.get("redriven"):
                # Its own children cannot see the redrive, but they see this claim.
                await self._send(name_of(job), [encode_entry("event", f"{CLAIM_PREFIX}none", b"{}")])
                return None
            if fate == "wanted":
                return None
            if fate == "abandoned":
                with unless_refused():
                    await self._client.acancel(*name_of(job))
                    return Ack("retry", is_unhandled=True)
            return Ack("dlq", _ORPHAN_ERRORS[fate])
        except LaneError as error:
            if error.retriable:
                return Ack("retry", delay=1, is_unhandled=True)
            self._warn(error)
            return None

    async def interrupt_if_abandoned(self, job: Message) -> None:
        """Also reaches a running child that no sweep can cancel."""
        if job._stop_reason is None and await self._fate(name_of(job), job.headers, ()) == "abandoned":
            with unless_refused():
                await self._client.acancel(*name_of(job))
            job._stop("cancelled")

    async def is_abandoned(self, job: JobName, status: dict[str, Any], without: tuple[str, ...] = ()) -> bool:
        """`without` has the message IDs of parents that count as ended."""
        with unless_refused():
            return await self._fate(job, await self._headers_of(job, status), without) == "abandoned"
        return False

    async def sole_parent_of(self, job: JobName, status: dict[str, Any]) -> JobName | None:
        with unless_refused():
            return sole_parent_of(await self._headers_of(job, status))
        return None

    async def cancel(self, children: Iterable[Child], without: tuple[str, ...] = ()) -> Counter[str]:
        """Counts the unfinished children that it has `cancelled`, and the `shared` ones, which others wait for."""
        counts: Counter[str] = Counter()

        async def cancel(child: Child, status: dict[str, Any]) -> None:
            if status["final"]:
                return
            if child.is_keyed and not await self.is_abandoned(child.name, status, without):
                counts["shared"] += 1
            elif await self._client.acancel(*child.name):
                counts["cancelled"] += 1

        for batch in batches(list(children), _CONCURRENT_REQUESTS_MAX):
            statuses = await read_statuses(self._client, [child.name for child in batch])
            await asyncio.gather(*map(cancel, batch, statuses, strict=True))
        return counts

    async def _fate(self, job: JobName, headers: Mapping[str, str], without: tuple[str, ...], lease: str = "") -> _Fate:
        """A job is wanted if any of its parents wants it."""
        fates = [await self._fate_under(job, headers, without, lease)]
        if fates[0] == "wanted" or (fates[0] == "abandoned" and LOG_HEADER in headers):
            return fates[0]
        start, end = 0, (await self._status(job)).get("log", {}).get("events", 0)
        while start < end:
            page = await _get(self._client, f"{log_route(*job)}?kind=event&from={start}")
            claims = [entry["value"] for entry in page["entries"] if entry["name"].startswith(CLAIM_PREFIX)]
            fates += [await self._fate_under(job, each, without, lease) for each in claims if isinstance(each, dict)]
            start, end = page["next"], page["length"]
        return "wanted" if "wanted" in fates else "unknown" if "unknown" in fates else "abandoned"

    async def _fate_under(
        self, job: JobName, headers: Mapping[str, str], without: tuple[str, ...], lease: str
    ) -> _Fate:
        parent = parent_of(headers)
        if parent is None or len(without) > ANCESTORS_MAX:
            return "wanted"
        if parent.id in without:
            return "abandoned"
        self.queues.add(parent.queue)
        # A read from before the job's lease may also predate the seek that has brought the job back.
        key = f"log {parent.id} {headers.get(LOG_HEADER)} {lease}"
        page = await self._shared(key, _STATUS_CACHE_SECONDS, lambda: read_log_end(self._client, parent))
        outcome, log_id = page.get("outcome"), page["logId"]
        if outcome == "unknown":
            return await self._fate_by_watch(job, parent, is_watched=WATCHED_HEADER in headers)
        is_replaced = log_id != headers.get(LOG_HEADER, log_id) and (log_id is not None or outcome is None)
        if has_given_up(outcome) or is_replaced:
            return "abandoned"
        if outcome == "succeeded" or " " not in str(headers.get(ANCESTORS_HEADER)):
            return "wanted"
        # A worker without `manage` dead-letters a job instead of cancelling it.
        if outcome == "failed" and (await self._status(parent)).get("lastError") == _ORPHAN_ERRORS["abandoned"]:
            return "abandoned"
        above = await self._shared(f"headers {parent.id}", _HEADERS_CACHE_SECONDS, lambda: self._headers_of(parent))
        return await self._fate(parent, above, (*without, parent.id), lease)

    async def _fate_by_watch(self, job: JobName, parent: JobName, *, is_watched: bool) -> _Fate:
        with unless_refused():
            for queue in [job.queue] if is_watched else [job.queue, parent.queue]:
                page = await call_keys(self._client, queue, "getPrefix", prefix=f"{WATCH_PREFIX}{parent.id}:", limit=1)
                if page["rows"]:
                    return "abandoned"
            # A sweep may just have cancelled the job, and deleted the watch.
            if (await self._status(job))["state"] == "cancelled":
                return "abandoned"
            if is_watched:
                return "wanted"
        return "unknown"

    async def _headers_of(self, job: JobName, status: dict[str, Any] | None = None) -> Any:
        offset = (status or await self._status(job))["offset"]
        if offset is None:
            return {}
        route = path("resources/queues/{}/partitions/{}/peek", job.queue, job.partition)
        records = (await _get(self._client, f"{route}?offset={offset}&limit=1"))["records"]
        return next((record.get("headers", {}) for record in records if record["offset"] == offset), {})

    async def _status(self, job: JobName) -> dict[str, Any]:
        return (await read_statuses(self._client, [job]))[0]

    def _shared(self, key: str, seconds: float, read: Callable[[], Coroutine[Any, Any, Any]]) -> asyncio.Future[Any]:
        if key not in self._reads:
            io = runtime()
            self._reads[key] = task = io.spawn(read())
            task.add_done_callback(lambda _: io.loop.call_later(seconds, self._reads.pop, key))
        return asyncio.shield(self._reads[key])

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
        entries: dict[JobName, list[bytes]] = {}
        with contextlib.suppress(TimeoutError, LaneError):
            async with asyncio.timeout(_EVENTS_SECONDS):
                statuses = await read_statuses(self._client, [name_of(job) for job, _ in events])
                for (job, returned), status in zip(events, statuses, strict=True):
                    # The job may have been cancelled, or acked in another way.
                    result = returned if status["state"] == "leased" else None
                    parent, place = parent_of(job.headers), job.headers[EVENT_HEADER]
                    if parent is not None and re.fullmatch("[0-9a-f]{16}:[0-9]{1,9}", place):
                        name = notice_name(result is not None, place)
                        entries.setdefault(parent, []).append(encode_entry("event", name, result or b"null"))
                await asyncio.gather(*(self._send(*each) for each in entries.items()))

    async def _send(self, parent: JobName, entries: list[bytes]) -> None:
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
