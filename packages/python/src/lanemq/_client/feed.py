"""The feed: the messages of many queues, in the order of their commits."""

from __future__ import annotations

import re
from collections.abc import AsyncIterator, Callable, Iterator
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from .._base.drivers import run_blocking
from .._base.errors import LaneError, Position
from .._transport.resend import through_outage
from .._transport.transport import Request, Transport
from .._values.encoding import to_json
from .reads import Record, tell_gap

_WAIT_SECONDS = 20


@dataclass(frozen=True, slots=True)
class FeedEntry(Record):
    queue: str
    partition: str
    position: Position
    """Shared by the messages of one push or transaction."""


@dataclass(frozen=True, slots=True)
class FeedPage:
    """Whole transactions. A page may be empty, and then only moves the cursor."""

    entries: list[FeedEntry]
    """A transaction's messages are grouped by partition, oldest partition first, and not in the order of its pushes."""
    cursor: str
    """Store it with the effects of the entries, and pass it as `start` to go on after them."""
    caught_up: bool


def has_passed(cursor: str | None, position: Position | None) -> bool:
    """True if a reader with this cursor has been given the write at `position`. None means no page yet."""
    if not isinstance(position, Position):
        raise TypeError(f"pass the position of a push, or the result of a commit with pushes; got {position!r}")
    if cursor is None:
        return False
    if not re.fullmatch(r"\d+(\.\d+){3}(_\d+(\.\d+){3})*", cursor):
        raise ValueError(f"{cursor!r} is not a cursor of the feed")
    parts = (part.split(".") for part in cursor.split("_"))
    return any(int(shard) == position.shard and int(unread) > position.number for shard, unread, *_ in parts)


def _entry(row: dict[str, Any]) -> FeedEntry:
    return FeedEntry(
        row["offset"],
        row["transactionId"],
        row["payload"],
        row.get("headers", {}),
        datetime.fromisoformat(row["ts"]),
        "cancelled" in row,
        row["queue"],
        row["partition"],
        Position(row["position"], row.get("shard", 0)),
    )


class Feed:
    """Pages for `for` or `async for`. A loop that is left and entered again goes on after the last page that it got."""

    def __init__(
        self,
        transport: Transport,
        selection: dict[str, Any],
        start: str,
        follow: bool,
        on_missed: Callable[[list[str]], object] | None,
    ) -> None:
        self._transport, self._selection, self._follow, self._on_missed = transport, selection, follow, on_missed
        self._cursor = start

    def __iter__(self) -> Iterator[FeedPage]:
        page = None
        while self._goes_on(page):
            yield (page := run_blocking(self._next(page)))

    async def __aiter__(self) -> AsyncIterator[FeedPage]:
        page = None
        while self._goes_on(page):
            yield (page := await self._next(page))

    def _goes_on(self, last: FeedPage | None) -> bool:
        return self._follow or last is None or not last.caught_up

    async def _next(self, last: FeedPage | None) -> FeedPage:
        wait = _WAIT_SECONDS if last is not None and last.caught_up else 0
        body = to_json(self._selection | {"from": self._cursor, "maxWaitMs": wait * 1000})

        async def send() -> Any:
            return await self._transport.send(Request("POST", "/api/v1/feed", body, wait=wait))

        page = await (through_outage(send) if self._follow else send())
        while wait and page["cursor"] == self._cursor:
            page = await through_outage(send)
        if missed := page.get("missed"):
            if self._on_missed is None:
                text = f"retention or a repair has removed messages of {', '.join(missed)} that feed() had not read"
                raise LaneError(f"{text}: pass on_missed to continue after a gap", "messages_missed")
            await tell_gap(self._on_missed, missed)
        self._cursor = page["cursor"]
        return FeedPage([_entry(row) for row in page["entries"]], page["cursor"], page["caughtUp"])
