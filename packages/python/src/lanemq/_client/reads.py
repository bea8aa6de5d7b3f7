"""Reads by offset. They need no group, take no lease and move no position."""

from __future__ import annotations

import functools
import inspect
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Literal

from .._base.drivers import run_blocking
from .._base.errors import LaneError
from .._transport.resend import through_outage
from .._transport.transport import Request, Transport
from .._values.encoding import check_names, to_json

_ENTRIES_MAX = 1000
_REQUEST_BYTES = 8 * 1024 * 1024
_FOLLOW_WAIT_SECONDS = 20


@dataclass(frozen=True, slots=True)
class Record:
    """A stored message. `key` is its deduplication key."""

    offset: int
    key: str
    data: Any
    headers: Mapping[str, str]
    created_at: datetime
    is_cancelled: bool


@dataclass(slots=True)
class FetchedPartition:
    records: list[Record] = field(default_factory=list)
    next_offset: int = 0
    """Where the next fetch goes on, and the `expected_offset` of the next push."""
    high_watermark: int = 0
    """The offset that the partition's next record gets."""
    log_start_offset: int = 0
    """The oldest offset that is retained."""
    restarted: bool = False
    """The record given in `after` was lost to a restore or deletion. `records` begin with the first one since."""
    _missed: str | None = field(default=None, init=False, repr=False, compare=False)


@dataclass(frozen=True, slots=True)
class Changes:
    partitions: list[str]
    """In the order of their creation."""
    safe_time: str
    """The next `since`: no write is missed between the two calls."""
    reset: bool
    """Partitions were deleted, or the data was restored. No list shows what has vanished, so list everything again."""


def names_in(partitions: str | Iterable[str]) -> Iterable[str]:
    """A single value that is no string, such as a UUID, is left for `check_names` to refuse."""
    return [partitions] if isinstance(partitions, str) or not isinstance(partitions, Iterable) else partitions


def iso_time(time: datetime | str) -> str:
    if isinstance(time, str):
        return time
    if not isinstance(time, datetime) or time.utcoffset() is None:
        raise ValueError(f"{time!r} must be a datetime with a time zone")
    return time.isoformat()


def check_offset(name: str, value: object) -> None:
    if type(value) is not int or value < 0:
        raise ValueError(f"{name} must be a non-negative integer, got {value!r}")


async def _read(transport: Transport, route: str, body: dict[str, Any], wait: float = 0) -> dict[str, Any]:
    response: dict[str, Any] = await transport.send(Request("POST", f"/api/v1/{route}", to_json(body), wait=wait))
    return response


async def fetch(
    transport: Transport,
    queue: str,
    partitions: Iterable[str],
    offsets: Mapping[str, int],
    last: int | None,
    *,
    page_wait: float | None = None,
) -> dict[str, FetchedPartition]:
    """Reads to where each partition ends at its first response. With `page_wait`, it is one request, which may wait."""
    read = {name: FetchedPartition(next_offset=offsets.get(name, 0)) for name in partitions}
    check_names(queue, *read)
    for offset in offsets.values():
        check_offset("an offset", offset)
    if last is not None:
        check_offset("last", last)
    ends: dict[str, int] = {}
    pending = list(read)
    while pending:
        names, pending = pending[:_ENTRIES_MAX], pending[_ENTRIES_MAX:]
        entries: list[dict[str, Any]] = [
            {"queue": queue, "partition": name, "offset": read[name].next_offset, "maxBytes": _REQUEST_BYTES}
            | ({} if last is None or name in ends else {"last": last})
            for name in names
        ]
        wait = page_wait or 0
        body = {"entries": entries, "maxBytes": _REQUEST_BYTES, "maxWaitMs": round(wait * 1000)}
        for name, entry in zip(names, (await _read(transport, "fetch", body, wait))["entries"], strict=True):
            if page_wait is not None and entry.get("error") == "UNKNOWN_TOPIC_OR_PARTITION":
                raise LaneError(f"queue {queue!r} does not exist", "not_found", 404)
            end = ends.setdefault(name, entry["highWatermark"])
            is_positioned = name in offsets or bool(read[name].records)
            _take(entry, read[name], 0 if last is None else end - last, is_positioned)
            if page_wait is None and read[name].next_offset < min(end, entry["highWatermark"]):
                pending.append(name)
    return read


async def page(transport: Transport, queue: str, partition: str, offset: int) -> dict[str, Any]:
    """One entry of a fetch, as it was sent. It has a record, unless the offset is outside the partition."""
    asked = {"queue": queue, "partition": partition, "offset": offset, "maxBytes": _REQUEST_BYTES}
    entry: dict[str, Any] = (await _read(transport, "fetch", {"entries": [asked]}))["entries"][0]
    if not entry["records"] and entry["logStartOffset"] <= offset < entry["highWatermark"]:
        fault = entry.get("error", "no record came")
        raise LaneError(f"{queue}/{partition} cannot be read at offset {offset}: {fault}", "data_corrupt", 409)
    return entry


def _take(entry: dict[str, Any], into: FetchedPartition, first: int, is_positioned: bool) -> None:
    if entry.get("error") not in (None, "UNKNOWN_TOPIC_OR_PARTITION", "OFFSET_OUT_OF_RANGE"):
        raise LaneError(f"{entry['queue']}/{entry['partition']}: {entry['error']}", "data_corrupt", 409)
    into.log_start_offset, into.high_watermark = entry["logStartOffset"], entry["highWatermark"]
    if into.next_offset > into.high_watermark:
        into._missed, into.next_offset = "restarted", 0
    elif is_positioned and max(into.next_offset, first) < into.log_start_offset:
        into._missed = into._missed or "removed"
    into.next_offset = max(into.next_offset, into.log_start_offset, first)
    for row in entry["records"]:
        if row["offset"] >= into.next_offset:
            created_at, headers = datetime.fromisoformat(row["ts"]), row.get("headers", {})
            record = Record(
                row["offset"], row["transactionId"], row["payload"], headers, created_at, "cancelled" in row
            )
            into.records.append(record)
            into.next_offset = record.offset + 1


async def tell_gap(on_missed: Callable[..., object], *facts: object) -> None:
    """The read goes on only when the handler has ended, also if that is `async def`."""
    if inspect.isawaitable(result := on_missed(*facts)):
        await result


async def report_gaps(
    queue: str, read: Mapping[str, FetchedPartition], on_missed: Callable[[str, str], object] | None
) -> None:
    for name, found in read.items():
        if found._missed is None:
            continue
        if on_missed is None:
            fault = f"has lost its records before offset {found.log_start_offset}"
            if found._missed == "restarted":
                fault = f"ends before the offset, at {found.high_watermark}"
            advice = "Pass on_missed to continue at its oldest record"
            raise LaneError(f"fetch() has missed messages: {queue}/{name} {fault}. {advice}", "messages_missed")
        await tell_gap(on_missed, found._missed, name)


async def lost_positions(transport: Transport, queue: str, after: Mapping[str, Record]) -> dict[str, int]:
    """For each partition that has lost the record other than by retention, the offset of its first newer one.

    Offsets repeat after a restore or deletion, and times do not. Call it after the read: a record that is still there
    was there during it.
    """
    lost: dict[str, int] = {}
    names = list(after)
    for start in range(0, len(names), _ENTRIES_MAX):
        entries = [
            {"queue": queue, "partition": name, "timestamp": after[name].created_at.isoformat()}
            for name in names[start : start + _ENTRIES_MAX]
        ]
        for found in (await _read(transport, "fetch/offsets", {"entries": entries}))["entries"]:
            record, is_found = after[found["partition"]], found.get("offset") is not None
            first = found["offset"] if is_found else found["highWatermark"]
            if first <= record.offset and not (is_found and datetime.fromisoformat(found["ts"]) == record.created_at):
                lost[found["partition"]] = first
    return lost


async def _changed_page(transport: Transport, queue: str, since: datetime | str | None, after: str | None) -> Any:
    entry = {"queue": queue, "since": None if since is None else iso_time(since)} | ({"after": after} if after else {})
    page = await _read(transport, "partitions/changed", {"entries": [entry]})
    (row,) = page["entries"]
    if row.get("error") not in (None, "UNKNOWN_TOPIC_OR_PARTITION"):
        raise LaneError(f"{queue}: {row['error']}", "bad_response")
    names = [each["name"] for each in row.get("partitions", ())]
    return Changes(names, page["safeTime"], row.get("reset", False)), row.get("next")


async def changed_since(transport: Transport, queue: str, since: datetime | str | None) -> Changes:
    check_names(queue)
    pages: list[Changes] = []
    after = None
    while after or not pages:
        page, after = await _changed_page(transport, queue, since, after)
        pages.append(page)
    names = [name for page in pages for name in page.partitions]
    # Pages may come from different members, and the earliest time holds for all.
    return Changes(names, min(page.safe_time for page in pages), any(page.reset for page in pages))


def partitions_written_since(transport: Transport, queue: str, since: datetime | None) -> Iterator[str]:
    """In the order of their creation. It blocks, and reads only as far as its caller."""
    after = ""
    while after is not None:
        page, after = run_blocking(_changed_page(transport, queue, since, after))
        yield from page.partitions


class Follower:
    """The records of a partition as they are written. Iterate with `for` or `async for`; it waits through outages."""

    def __init__(
        self,
        transport: Transport,
        queue: str,
        partition: str,
        start: Literal["all", "new"] | int,
        on_missed: Callable[[str], object] | None,
    ) -> None:
        check_names(queue, partition)
        if start not in ("all", "new"):
            check_offset("start, unless it is 'all' or 'new',", start)
        self._transport, self._queue, self._partition, self._on_missed = transport, queue, partition, on_missed
        self._start = start
        self._next_offset = start if isinstance(start, int) else None
        self._last: Record | None = None

    def __iter__(self) -> Iterator[Record]:
        while True:
            yield from self._passing(run_blocking(through_outage(self._next)))

    async def __aiter__(self) -> AsyncIterator[Record]:
        while True:
            for record in self._passing(await through_outage(self._next)):
                yield record

    def _passing(self, records: list[Record]) -> Iterator[Record]:
        """A loop that is left and entered again goes on after the last record that it got."""
        for record in records:
            self._last, self._next_offset = record, record.offset + 1
            yield record

    async def _next(self) -> list[Record]:
        name = self._partition
        read = functools.partial(fetch, self._transport, self._queue, [name])
        if self._next_offset is None:
            found = (await read({}, 1, page_wait=0))[name]
            self._next_offset = found.next_offset if self._start == "new" else found.log_start_offset
            self._last = next(iter(found.records), None) if self._start == "new" else None
        offset = self._next_offset
        page = (await read({name: offset}, None, page_wait=_FOLLOW_WAIT_SECONDS))[name]
        if lost := await lost_positions(self._transport, self._queue, {name: self._last} if self._last else {}):
            await self._missed("restarted", lost[name])
        elif page.log_start_offset > offset:
            await self._missed("removed", page.log_start_offset)
        elif page.high_watermark < offset:
            await self._missed("restarted", page.log_start_offset)
        else:
            return page.records
        return []

    async def _missed(self, reason: str, next_offset: int) -> None:
        if self._on_missed is None:
            text = f"follow() has missed messages of {self._queue}/{self._partition} ({reason})"
            raise LaneError(f"{text}: pass on_missed to continue after a gap", "messages_missed")
        await tell_gap(self._on_missed, reason)
        self._next_offset, self._last = next_offset, None
