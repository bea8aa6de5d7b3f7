"""Cancels the children of parents that have ended without success, whoever has ended them."""

from __future__ import annotations

import asyncio
import functools
from collections.abc import Awaitable, Callable, Iterable
from typing import Any

from .._base.clock import monotonic
from .._base.errors import LaneError
from .._client.client import Client
from .._steps.parents import Parents, has_given_up, read_statuses
from .._steps.watches import WATCH_PREFIX, JobName, call_keys, children_of, unless_refused

_PAGE_ROWS = 500
_PAGE_PAUSE_SECONDS = 0.1
# Each refusal is an entry in the audit log, so the request is not repeated for this long.
_DENIED_SECONDS = 600.0


class ChildSweep:
    def __init__(self, client: Client, parents: Parents) -> None:
        self._client = client
        self._parents = parents
        self._denied_until: dict[str, float] = {}
        self._has_cancelled = False

    async def sweep(self, queues: Iterable[str], *, takes_turns: bool, empty: Iterable[str] = ()) -> None:
        """With `takes_turns`, it leaves a queue out if another worker has just swept it.

        The `empty` queues had no watches at the latest heartbeat.
        """
        names = {*queues, *self._parents.queues}
        self._has_cancelled = True
        # The children that a pass cancels may be parents.
        while self._has_cancelled:
            self._has_cancelled = False
            for queue in names.difference(empty):
                await self._unless_denied(f"read {queue}", functools.partial(self._sweep_queue, queue, takes_turns))
            takes_turns, empty = False, ()

    async def _sweep_queue(self, queue: str, takes_turns: bool) -> None:
        async def write(op: str, **fields: object) -> Any:
            return await self._unless_denied(f"write {queue}", lambda: call_keys(self._client, queue, op, **fields))

        read = functools.partial(call_keys, self._client, queue, "getPrefix", prefix=WATCH_PREFIX)
        # A worker that may not cancel must not take the turn of one that may.
        turn = {"key": f"turn:{len(self._denied_until)}", "value": 0, "ttlSeconds": 1}
        if takes_turns:
            if not (await read(limit=1))["rows"]:
                return
            if (taken := await write("putIfAbsent", **turn)) and not taken["applied"]:
                return
        page = await read(limit=_PAGE_ROWS)
        while True:
            for parent_queue in {row["value"]["parent"]["queue"] for row in page["rows"]}:
                rows = [row for row in page["rows"] if row["value"]["parent"]["queue"] == parent_queue]
                ask = functools.partial(
                    read_statuses, self._client, [JobName(**row["value"]["parent"]) for row in rows]
                )
                for row, status in zip(
                    rows, await self._unless_denied(f"read {parent_queue}", ask) or (), strict=False
                ):
                    watch = row["value"]
                    passes_on = watch.get("isInherited") and status.get("outcome") == "succeeded"
                    if passes_on and (parent := await self._parents.sole_parent_of(JobName(**watch["parent"]), status)):
                        await write("put", key=row["key"], value=watch | {"parent": parent._asdict()}, forever=True)
                    elif await self._settle(watch, status):
                        await write("delete", key=row["key"], expect=row["version"])
            if page.get("nextAfter") is None:
                return
            await write("put", **turn)
            await asyncio.sleep(_PAGE_PAUSE_SECONDS)
            page = await read(limit=_PAGE_ROWS, after=page["nextAfter"])

    async def _settle(self, watch: dict[str, Any], status: dict[str, Any]) -> bool:
        """True if the watch is not needed any more."""
        outcome, parents = status.get("outcome"), self._parents
        # An ancestor does not delete this watch when it succeeds, so the watch proves nothing.
        if watch.get("isInherited") and outcome == "unknown":
            return True
        is_abandoned = (
            outcome == "failed"
            and watch["hasAncestors"]
            and await parents.is_abandoned(JobName(**watch["parent"]), status)
        )
        if not has_given_up(outcome) and not is_abandoned:
            return outcome == "succeeded"
        counts = await self._unless_denied(f"cancel {watch['queue']}", lambda: parents.cancel(children_of(watch)))
        self._has_cancelled |= bool(counts and counts["cancelled"])
        return counts is not None and not counts["shared"]

    async def _unless_denied[T](self, action: str, request: Callable[[], Awaitable[T]]) -> T | None:
        with unless_refused():
            try:
                return await request() if monotonic() >= self._denied_until.get(action, 0) else None
            except LaneError as error:
                if error.status == 403 and error.code != "kv_quota_exceeded":
                    self._denied_until[action] = monotonic() + _DENIED_SECONDS
                raise
        return None
