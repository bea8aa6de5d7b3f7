"""Schedules are repeating timers with the key `schedule:TASK:ID`. The TypeScript SDK writes the same."""

from __future__ import annotations

import base64
import json
from collections.abc import AsyncIterator, Iterator, Mapping
from dataclasses import KW_ONLY, dataclass
from datetime import datetime, timedelta, tzinfo
from typing import Any
from urllib.parse import quote, unquote, urlencode

from .._base.drivers import run_blocking
from .._base.durations import Duration
from .._base.errors import LaneError
from .._client.client import Client
from .._client.push import Push, require_encryption
from .._transport.transport import Request
from .._values.encoding import path, to_json
from .._values.job_format import ID_HEADER, SEPARATOR, account_of, escape_account
from .._values.job_options import MAX_WAIT_HEADER, MODE_HEADER, UNIQUE_HEADER, Key, key_text, positive_millis

SCHEDULE_PREFIX = f"schedule{SEPARATOR}"

type TimerRow = dict[str, Any]


@dataclass(frozen=True)
class Cron:
    """The times of a cron expression: five fields, or six with seconds first."""

    expression: str
    _: KW_ONLY
    tz: str | tzinfo = "UTC"
    coalesce: bool = True
    """At most one run waits, so a night without workers leaves one job."""

    def _fields(self) -> dict[str, Any]:
        return {"cron": self.expression, "timeZone": str(self.tz) if isinstance(self.tz, tzinfo) else self.tz}


@dataclass(frozen=True)
class Every:
    """A fixed interval of at least a second. The first run is one interval from now."""

    interval: Duration
    _: KW_ONLY
    coalesce: bool = True

    def _fields(self) -> dict[str, Any]:
        return {"everyMs": positive_millis("the interval", self.interval)}


@dataclass(frozen=True, slots=True, kw_only=True)
class Schedule:
    id: str
    task: str
    account: str | None
    args: Any
    """As plain JSON. None if the queue is encrypted."""
    cron: str | None
    tz: str | None
    every: timedelta | None
    next_run_at: datetime


def _prefix_of(task: str) -> str:
    return SCHEDULE_PREFIX + escape_account(task) + SEPARATOR


def schedule_key(task: str, schedule_id: Key) -> str:
    return _prefix_of(task) + key_text("the ID of a schedule", schedule_id)


def headers_of_runs(given: Mapping[str, str], timer_key: str, when: Cron | Every) -> dict[str, str]:
    """A run keeps the key that its task declares. It is not debounced, since each run could postpone the one before."""
    if not isinstance(when, Cron | Every) or not isinstance(when.coalesce, bool):
        raise TypeError(f"a schedule needs a lanemq.Cron or lanemq.Every, with coalesce True or False; got {when!r}")
    headers = {name: value for name, value in given.items() if name != MAX_WAIT_HEADER}
    mode = headers.get(MODE_HEADER)
    if mode == "finished" or (mode is None and not when.coalesce):
        return headers
    return {UNIQUE_HEADER: timer_key, **headers, ID_HEADER: "message", MODE_HEADER: "started"}


async def timer_page(
    client: Client, queue: str, after: str, key_prefix: str = "", partition_prefix: str = ""
) -> tuple[list[TimerRow], str | None]:
    """Timers in the order of their keys, and the `after` of the next page."""
    fields = {"after": after, "keyPrefix": key_prefix, "partitionPrefix": partition_prefix}
    query = urlencode({name: value for name, value in fields.items() if value}, quote_via=quote)
    page = await client.arequest("GET", f"{path('timers/{}', queue)}?{query}")
    return page["rows"], page["nextAfter"]


async def read_timer(client: Client, queue: str, key: str, partition: str) -> TimerRow | None:
    row: TimerRow = await client.arequest("GET", path("timers/{}/{}?partition={}", queue, key, partition))
    return row if row["found"] else None


async def _partitions_of(client: Client, queue: str, key: str) -> list[str]:
    """A spread queue can have a timer of this key for each partition. The newest comes first."""
    rows: list[TimerRow] = []
    after: str | None = ""
    while after is not None and all(row["timerKey"] == key for row in rows):
        page, after = await timer_page(client, queue, after, key)
        rows += page
    rows.sort(key=lambda row: row["createdAt"], reverse=True)
    return [row["partition"] for row in rows if row["timerKey"] == key]


def _are_two_accounts(key: str, *partitions: str) -> bool:
    """A cron job, unlike a schedule, follows its declaration to another account."""
    return key.startswith(SCHEDULE_PREFIX) and len(set(map(account_of, partitions)) - {None}) > 1


async def put_timer(client: Client, key: str, job: Push, when: Cron | Every, *, is_spread: bool) -> datetime:
    """Returns the next run, which an unchanged time keeps."""
    await require_encryption(client._transport, [job])
    timer = {"op": "schedule", "queue": job.queue, "timerKey": key, "txn": key, "partition": job.partition}
    content = {"payload": base64.b64encode(job._payload).decode(), "headers": job.headers}
    body = to_json({"operations": [{**timer, **content, **when._fields()}]})
    [result] = (await client._transport.send(Request("POST", "/api/v1/timers", body)))["results"]
    # On a spread queue, the timer has not replaced one of another account or lane.
    try:
        partitions = await _partitions_of(client, job.queue, key)
    except LaneError as error:
        if error.status != 403 or is_spread:
            raise
        partitions = []
    is_new = result["status"] == "scheduled" and job.partition in partitions
    if is_new and any(
        _are_two_accounts(key, each, job.partition) for each in partitions[partitions.index(job.partition) :]
    ):
        await client.aunschedule(job.queue, key, partition=job.partition)
        remedy = "put the account into its ID, or unschedule it first"
        raise LaneError(
            f"the schedule {key.split(SEPARATOR, 2)[2]} belongs to another account: {remedy}", "conflict", 409
        )
    for partition in partitions[1:]:
        # A call for another account removes its own timer.
        if not _are_two_accounts(key, partition, partitions[0]):
            await client.aunschedule(job.queue, key, partition=partition)
    return datetime.fromisoformat(result["deliverAt"])


async def remove_timer(client: Client, queue: str, key: str) -> bool:
    try:
        return await client.aunschedule(queue, key)
    except LaneError as error:
        # A spread queue needs the partition.
        if error.status != 400:
            raise
    removed = [
        await client.aunschedule(queue, key, partition=each) for each in await _partitions_of(client, queue, key)
    ]
    return any(removed)


def _schedule_of(timer: TimerRow) -> Schedule:
    _, task, schedule_id = timer["timerKey"].split(SEPARATOR, 2)
    data = None if timer["encrypted"] else json.loads(base64.b64decode(timer["payload"]))
    return Schedule(
        id=schedule_id,
        task=unquote(task),
        account=account_of(timer["partition"]),
        args=data.get("args") if isinstance(data, dict) else None,
        cron=timer.get("cron"),
        tz=timer.get("timeZone"),
        every=timedelta(milliseconds=timer["everyMs"]) if "everyMs" in timer else None,
        next_run_at=datetime.fromisoformat(timer["deliverAt"]),
    )


class ScheduleList:
    """The schedules that match a filter, by task and ID. Use it with `for` or `async for`."""

    def __init__(self, client: Client, queue: str, account: str | None = None, task: str | None = None) -> None:
        self._client = client
        self._queue = queue
        self._prefixes = (_prefix_of(task) if task else SCHEDULE_PREFIX, account + SEPARATOR if account else "")

    async def _read(self, after: str) -> tuple[list[TimerRow], str | None]:
        rows, next_after = await timer_page(self._client, self._queue, after, *self._prefixes)
        timers = [await read_timer(self._client, self._queue, row["timerKey"], row["partition"]) for row in rows]
        return [timer for timer in timers if timer and timer["timerKey"].count(SEPARATOR) > 1], next_after

    async def _timers(self) -> AsyncIterator[TimerRow]:
        after: str | None = ""
        while after is not None:
            timers, after = await self._read(after)
            for timer in timers:
                yield timer

    def __aiter__(self) -> AsyncIterator[Schedule]:
        return (_schedule_of(timer) async for timer in self._timers())

    def __iter__(self) -> Iterator[Schedule]:
        after: str | None = ""
        while after is not None:
            timers, after = run_blocking(self._read(after))
            yield from map(_schedule_of, timers)
