"""Writes a run's output to the job's log."""

from __future__ import annotations

import asyncio
import itertools
import json
import secrets
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Protocol

from .._base.clock import monotonic
from .._base.drivers import driver
from .._base.runtime import runtime
from .._transport.resend import in_parts
from .._values.encoding import from_json, with_field
from .job_log import REQUEST_ENTRIES_MAX, VALUE_BYTES_MAX, JobLog, encode_entry

# Leaves room for the other fields of an entry, such as the name of its step.
CHUNK_BYTES_MAX = VALUE_BYTES_MAX - 2048
_APPEND_BYTES = 500_000
_UNSENT_BYTES_MAX = 16 * 1024 * 1024
# The interval doubles as the log grows, so that a long stream does not fill it.
_INTERVAL_SECONDS = 0.06
_DOUBLING_ENTRIES = 10_000

type _Write = tuple[str | None, bytes | None]
"""A step and its chunk. Without a chunk, it voids the earlier ones that this run has not repeated."""


@dataclass(slots=True)
class _Entry:
    step: str | None
    keep: int | None
    chunks: list[bytes] = field(default_factory=list)
    size: int = 0


class Writer(Protocol):
    def add(self, step: str | None, chunk: bytes | None) -> None: ...
    async def flush(self) -> None: ...


def check_unsent(size: int) -> None:
    if size > _UNSENT_BYTES_MAX:
        raise BufferError("16 MiB of output have not reached the broker yet: write less, or more slowly")


class OutputWriter:
    """Any thread adds chunks, and the I/O thread sends them in order."""

    def __init__(self, log: JobLog, on_sent: Callable[[int | BaseException], None] = lambda _: None) -> None:
        """`on_sent` gets the size of the chunks that have been stored, or the error that ends the output."""
        self._on_sent = on_sent
        self._log = log
        self._run = secrets.token_hex(6)
        self._numbers = itertools.count()
        self._lock = threading.Lock()
        self._writes: list[_Write] = []
        self._unsent_bytes = 0
        self._is_pacing = False
        self._sending = asyncio.Lock()
        self._error: BaseException | None = None
        self._repeated: int | None = 0
        """How many chunks outside steps have matched those of earlier runs; None after the first difference."""

    def add(self, step: str | None, chunk: bytes | None) -> None:
        if self._error is not None:
            raise self._error
        size = chunk_size(chunk)
        with self._lock:
            check_unsent(self._unsent_bytes + size)
            self._unsent_bytes += size
            self._writes.append((step, chunk))
            was_pacing, self._is_pacing = self._is_pacing, True
        if not was_pacing:
            runtime().mailbox.post(lambda: runtime().spawn(self._pace()))

    async def flush(self) -> None:
        async def send() -> None:
            await asyncio.shield(runtime().spawn(self._send()))

        if self._unsent_bytes:
            await driver().on_io_thread(send())
        if self._error is not None:
            raise self._error

    async def _pace(self) -> None:
        while self._is_pacing:
            began_at = monotonic()
            await self._send()
            await asyncio.sleep(
                began_at + _INTERVAL_SECONDS * 2 ** (self._log.length / _DOUBLING_ENTRIES) - monotonic()
            )
            with self._lock:
                self._is_pacing = bool(self._writes) and self._error is None

    async def _send(self) -> None:
        async with self._sending:
            if self._error is not None:
                return
            try:
                await self._log.load()
                with self._lock:
                    writes, self._writes = self._writes, []
                for entries in _batches(self._entries(writes)):
                    await in_parts(entries, self._append)
                if size := sum(chunk_size(chunk) for _, chunk in writes):
                    with self._lock:
                        self._unsent_bytes -= size
                    self._on_sent(size)
            except (Exception, asyncio.CancelledError) as error:
                self._error = error
                self._on_sent(error)

    def _entries(self, writes: list[_Write]) -> list[_Entry]:
        entries: list[_Entry] = []
        earlier = self._log.earlier_output.get(None, [])
        for step, chunk in writes:
            keep = 0 if chunk is None and step is not None else None
            if step is None and self._repeated is not None:
                if self._repeated < len(earlier):
                    if chunk is not None and json.dumps(from_json(chunk)) == json.dumps(earlier[self._repeated]):
                        self._repeated += 1
                        continue
                    keep = self._repeated
                self._repeated = None
            if chunk is None and keep is None:
                continue
            last = entries[-1] if entries else None
            if last is None or last.step != step or keep is not None or last.size + chunk_size(chunk) > _APPEND_BYTES:
                entries.append(last := _Entry(step, keep))
            if chunk is not None:
                last.chunks.append(chunk)
                last.size += chunk_size(chunk)
        return entries

    async def _append(self, entries: list[_Entry]) -> None:
        if len(entries) > 1:
            await self._log.append([self._encode(entry, entry.chunks) for entry in entries])
            return
        [entry] = entries

        async def append(chunks: list[bytes]) -> None:
            await self._log.append([self._encode(entry, chunks)])
            # Only the first part voids earlier chunks.
            entry.keep = None

        await in_parts(entry.chunks, append)

    def _encode(self, entry: _Entry, chunks: list[bytes]) -> bytes:
        fields = {"step": entry.step} if entry.keep is None else {"step": entry.step, "keep": entry.keep}
        value = with_field(fields, "chunks", b"[%s]" % b",".join(chunks))
        return encode_entry("output", f"{self._run}:{next(self._numbers)}", value)


def _batches(entries: list[_Entry]) -> Iterator[list[_Entry]]:
    batch: list[_Entry] = []
    size = 0
    for entry in entries:
        if batch and (size + entry.size > _APPEND_BYTES or len(batch) == REQUEST_ENTRIES_MAX):
            yield batch
            batch, size = [], 0
        batch.append(entry)
        size += entry.size
    if batch:
        yield batch


def chunk_size(chunk: bytes | None) -> int:
    """Includes the comma that follows the chunk in a JSON array."""
    return len(chunk or b"") + 1
