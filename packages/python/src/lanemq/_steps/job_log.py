"""The log of a running job, and the requests that the appends of concurrent jobs share."""

from __future__ import annotations

import asyncio
import contextlib
import json
from collections import deque
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Literal, NamedTuple

from .._base.clock import monotonic
from .._base.drivers import driver
from .._base.errors import NOT_APPLIED, DeadLetter, LaneError
from .._base.runtime import log, runtime
from .._client.client import Client
from .._client.message import Message
from .._transport.resend import in_parts, is_too_large, through_outage
from .._transport.transport import Request
from .._values.encoding import from_json, path
from .log_cache import CachedLog, LogCache

type Kind = Literal["checkpoint", "event", "output"]

ENTRIES_MAX = 100_000
VALUE_BYTES_MAX = 1024 * 1024
# The broker takes 1,024 appends and 10,000 entries in a request, and common proxies 1 MiB.
REQUEST_ENTRIES_MAX = 1024
_REQUEST_BYTES_MAX = 900_000
_RETRY_SECONDS = 0.25
# An append waits this long for a tenant that is at its quota, since a failure makes the step run again.
_QUOTA_WAIT_SECONDS = 300.0
_RETRIED_CODES = NOT_APPLIED | {"outcome_unknown", "rate_limited", "overloaded"}

_quote = json.encoder.encode_basestring_ascii


def log_route(queue: str, partition: str, message: str) -> str:
    return path("resources/queues/{}/partitions/{}/messages/{}/log", queue, partition, message)


def encode_entry(kind: Kind, name: str, value: bytes) -> bytes:
    return b'{"kind":"%s","name":%s,"value":%s}' % (kind.encode(), _quote(name).encode(), value)


class LogEntry(NamedTuple):
    value: Any
    at: str
    is_outside: bool = False

    @property
    def time(self) -> float:
        return datetime.fromisoformat(self.at).timestamp()


@dataclass(slots=True)
class _Append:
    job: Message
    text: bytes
    entries: int
    on_done: Callable[[], None]
    outcome: dict[str, Any] | LaneError | None = None
    """None if the job was interrupted first."""


class Appender:
    """A lone append leaves at once, and those that come meanwhile share a request of the I/O thread."""

    def __init__(self, client: Client) -> None:
        self.client = client
        self.cache = LogCache()
        self._appends: deque[_Append] = deque()
        self._is_sending = False
        self._is_caller_sending = False

    async def send(self, job: Message, text: bytes, entries: int) -> dict[str, Any] | LaneError | None:
        """Any thread may call it. A lone caller sends the request itself, which saves two thread switches."""
        if not (self._is_sending or self._is_caller_sending):
            self._is_caller_sending = True
            try:
                # After anything but a plain success, the I/O thread repeats the append and handles its outcome.
                with contextlib.suppress(LaneError):
                    [row] = await self._post([text])
                    if row["success"] and not row.get("cancelled"):
                        return row
            except asyncio.CancelledError:
                runtime().mailbox.post(self._add, _Append(job, text, entries, lambda: None))
                raise
            finally:
                self._is_caller_sending = False
        signal = driver().signal()
        append = _Append(job, text, entries, signal.set)
        runtime().mailbox.post(self._add, append)
        await signal.wait()
        return append.outcome

    async def _post(self, texts: list[bytes]) -> list[dict[str, Any]]:
        request = Request("POST", "/api/v1/log", b'{"appends":[%s]}' % b",".join(texts), is_background=True)
        rows: list[dict[str, Any]] = (await self.client._transport.send(request))["results"]
        return rows

    def _add(self, append: _Append) -> None:
        self._appends.append(append)
        if not self._is_sending:
            self._is_sending = True
            runtime().spawn(self._send_all())

    async def _send_all(self) -> None:
        try:
            while self._appends:
                batch: list[_Append] = []
                size = entries = 0
                while self._appends:
                    size += len(self._appends[0].text) + 1
                    entries += self._appends[0].entries
                    if batch and (size > _REQUEST_BYTES_MAX or entries > REQUEST_ENTRIES_MAX):
                        break
                    batch.append(self._appends.popleft())
                # One job's value must not fail the other jobs, so any refusal splits the batch.
                await in_parts(batch, self._send, lambda _: True)
        finally:
            self._is_sending = False

    async def _send(self, batch: list[_Append]) -> None:
        try:
            rows = await self._post([append.text for append in batch])
        except LaneError as error:
            if error.retriable:
                runtime().loop.call_later(error.retry_after or _RETRY_SECONDS, self._retry, batch)
            elif len(batch) > 1:
                raise
            else:
                batch[0].outcome = error
                batch[0].on_done()
            return
        for append, row in zip(batch, rows, strict=True):
            if row.get("code") in _RETRIED_CODES:
                runtime().loop.call_later(_RETRY_SECONDS, self._retry, [append])
                continue
            append.outcome = row if row["success"] else LaneError(row["error"], row["code"])
            if row.get("cancelled") or row.get("code") == "conflict":
                append.job._stop("cancelled" if row["success"] else "lease_lost")
            append.on_done()

    def _retry(self, appends: list[_Append]) -> None:
        for append in appends:
            if append.job._stop_reason is None:
                self._add(append)
            else:
                append.on_done()


class JobLog:
    """What one run knows of its log. Any thread or event loop may use it."""

    def __init__(self, job: Message, appender: Appender) -> None:
        self.client = appender.client
        self.length = 0
        self.events = 0
        """How many entries from outside have been read."""
        self.earlier_output: dict[str | None, list[Any]] = {}
        """The valid chunks of earlier runs, by step."""
        self._job = job
        self._appender = appender
        self._entries: dict[tuple[Kind, str], LogEntry] = {}
        self._is_loaded = not (job._wire.get("hasLog") or job._has_run_in_child)
        self._next = 0
        self._confirmed_until = 0.0
        self._reading = asyncio.Lock()
        self._clock = ("", 0.0)
        wire = job._wire
        lease = f'"leaseId":{_quote(wire["leaseId"])},"partitionId":{_quote(wire["partitionId"])}'
        self._lease = f'{lease},"offset":{wire["offset"]}'.encode()

    def get(self, name: str, kind: Kind = "checkpoint") -> LogEntry | None:
        return self._entries.get((kind, name))

    def checkpoints(self) -> list[tuple[str, Any]]:
        """Their names and values, in the order of the log."""
        return [(name, entry.value) for (kind, name), entry in self._entries.copy().items() if kind == "checkpoint"]

    def values(self, prefix: str) -> list[Any]:
        """Those of the checkpoints whose names start with this prefix and a colon."""
        start = f"{prefix}:"
        return [value for name, value in self.checkpoints() if name.startswith(start)]

    def stalled_seconds(self) -> float:
        """The time since the job last stored a checkpoint."""
        return max(0, self.now() - self._entries["checkpoint", self.checkpoints()[-1][0]].time)

    def forget(self) -> None:
        """Frees the cached entries of a job that will not run again."""
        if self._job._wire.get("hasLog"):
            runtime().mailbox.post(self._appender.cache.take, self._job._wire["id"])

    def now(self) -> float:
        """The broker's Unix time, once a read or an append has told it."""
        text, heard_at = self._clock
        return datetime.fromisoformat(text).timestamp() + monotonic() - heard_at

    async def confirm_lease(self) -> None:
        """Stops a run whose lease has ended. After a freeze, its thread may resume before the I/O thread does."""
        job = self._job
        while job._lease_end is not None and monotonic() >= max(job._lease_end(), self._confirmed_until):
            job._raise_if_stopped()
            if not await self.through_outage(lambda: driver().on_io_thread(self._has_lease())):
                raise asyncio.CancelledError("lease_lost")

    async def _has_lease(self) -> bool:
        wire, sent_at = self._job._wire, monotonic()
        # The broker never shortens a lease, and its response tells the time left.
        request = Request("POST", path("lease/{}/extend", wire["leaseId"]), b'{"seconds":1}', is_background=True)
        lease = await self.client._transport.send(request)
        if not (lease["success"] and wire["partitionId"] in lease["partitionIds"]):
            self._job._stop("lease_lost")
            return False
        self._confirmed_until = sent_at + lease["leaseMs"] / 1000
        return True

    async def load(self) -> None:
        if not self._is_loaded:
            await self.through_outage(lambda: driver().on_io_thread(self._read(only_once=True)))

    async def refresh(self) -> None:
        await self.through_outage(lambda: driver().on_io_thread(self._read(only_once=False)))

    async def _read(self, *, only_once: bool) -> None:
        async with self._reading:
            if not self._is_loaded:
                await self._read_all()
                return
            while not only_once:
                page = await self._read_page("checkpoint,event", self._next)
                for entry in page["entries"]:
                    self._add(entry)
                self._next = page["next"]
                if page["next"] >= page["length"]:
                    return

    async def _read_all(self) -> None:
        cache, message_id = self._appender.cache, self._job._wire["id"]
        cached = cache.take(message_id)
        while True:
            page = await self._read_page("checkpoint,event,output", cached.next)
            if cached.next and (page["logId"] != cached.log_id or page["length"] < cached.next):
                cached = CachedLog()
                continue
            cached.pages.append(text := json.dumps(page["entries"], separators=(",", ":")))
            cached.log_id, cached.next, cached.size = page["logId"], page["next"], cached.size + len(text)
            if page["next"] >= page["length"]:
                break
        for text in cached.pages:
            for entry in json.loads(text):
                self._add(entry)
        self._next, self._is_loaded = cached.next, True
        cache.keep(message_id, cached)

    async def _read_page(self, kinds: str, start: int) -> dict[str, Any]:
        job = self._job
        route = log_route(job.queue, job.partition, job._wire["id"])
        request = Request("GET", f"{route}?kind={kinds}&from={start}", is_background=True)
        page: dict[str, Any] = await self.client._transport.send(request)
        if page["logId"] is None and (self._is_loaded or job._wire.get("hasLog")):
            raise LaneError("the job's log has been deleted", "not_found")
        self.length, self._clock = page["length"], (page["now"], monotonic())
        return page

    def _add(self, entry: dict[str, Any]) -> None:
        value, is_outside = entry["value"], entry.get("outside", False)
        if entry["kind"] == "output":
            chunks = self.earlier_output.setdefault(value["step"], [])
            chunks[value.get("keep", len(chunks)) :] = value["chunks"]
        else:
            self._entries[entry["kind"], entry["name"]] = LogEntry(value, entry["at"], is_outside)
            self.events += is_outside

    async def put(self, name: str, value: bytes, kind: Kind = "checkpoint") -> LogEntry:
        """Returns the entry that is stored under the name, which may be an earlier one."""
        if (kind, name) not in self._entries:
            row = await self.append([encode_entry(kind, name, value)])
            if row["stored"][0]:
                self._entries[kind, name] = LogEntry(from_json(value), row["now"])
            else:
                await self.refresh()
        return self._entries[kind, name]

    async def append(self, entries: list[bytes]) -> dict[str, Any]:
        text = b'{%s,"entries":[%s]}' % (self._lease, b",".join(entries))
        deadline = monotonic() + _QUOTA_WAIT_SECONDS
        outcome = await self._appender.send(self._job, text, len(entries))
        while isinstance(outcome, LaneError) and outcome.code == "storage_quota_exceeded" and monotonic() < deadline:
            self._job._raise_if_stopped()
            await driver().sleep(_RETRY_SECONDS)
            outcome = await self._appender.send(self._job, text, len(entries))
        if isinstance(outcome, dict):
            self.length, self._clock = outcome["length"], (outcome["now"], monotonic())
            return outcome
        self._job._raise_if_stopped()
        assert outcome is not None
        if outcome.code == "log_full" or is_too_large(outcome):
            raise DeadLetter(
                f"{outcome}. Keep large values elsewhere, and split long jobs into child jobs"
            ) from outcome
        raise outcome

    async def through_outage[T](self, call: Callable[[], Awaitable[T]]) -> T:
        def end_if_stopped(error: LaneError) -> None:
            log.debug("%s waits for the broker: %s", self._job, error)
            self._job._raise_if_stopped()

        return await through_outage(call, end_if_stopped)
