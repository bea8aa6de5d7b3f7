"""Event-sourced entities: each is a partition, and its state is the fold of its records.

A cached state is only a guess. The broker checks it with the append, by the partition's bounds and the time of its last
record. Where nothing is appended, a fetch checks the same. The application gets only copies of cached states.
"""

from __future__ import annotations

import contextlib
import copy
import functools
import inspect
import json
from collections import OrderedDict
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Protocol

from .._base.drivers import blocking
from .._base.errors import LaneError, Position, Pushed
from .._transport.transport import Transport
from .._values.encoding import check_names
from . import reads
from .push import Push
from .status import Status


class _Client(Protocol):
    _transport: Transport

    async def apush_many(self, pushes: list[Push], *, expected_offset: int) -> list[Pushed]: ...

    async def astatus(self, queue: str, partition: str, key: str) -> Status: ...


@dataclass(frozen=True, slots=True)
class Entity[S]:
    state: S
    """The caller's own copy."""
    next_offset: int
    """The offset of its next event, which is its version."""
    is_duplicate: bool = False
    """After `execute`: a command with this `key` had been stored before."""
    position: Position | None = field(default=None, repr=False, compare=False)
    """After `execute`: where its events are in the feed, for `has_passed`."""


@dataclass(frozen=True, slots=True)
class _Version[S]:
    """A state, and the records that it was made of."""

    state: S
    next_offset: int
    log_start_offset: int
    time: str | None
    """Of the last record."""


def _equal_copy[S](state: S) -> tuple[S] | None:
    """None if the state cannot be copied, or if a copy differs from it, as that of a sentinel `object()` does."""
    with contextlib.suppress(Exception):
        if (copied := copy.deepcopy(state)) == state:
            return (copied,)
    return None


def _plain[S](source: str, state: S) -> S:
    """`decide` would take a coroutine for the state."""
    if inspect.iscoroutine(state):
        state.close()
        raise TypeError(f"{source} must return the state, so it cannot be async")
    return state


class Entities[S]:
    """Made by `Client.entities`. Keep it, because it holds the cache. Threads and event loops can share it."""

    def __init__(
        self, client: _Client, queue: str, initial: S | Callable[[], S], evolve: Callable[[S, Any], S], cache_size: int
    ) -> None:
        check_names(queue)
        reads.check_offset("cache_size", cache_size)
        self._initial: Callable[[], S]
        if callable(initial):
            self._initial = lambda: _plain("initial", initial())
        elif first := _equal_copy(initial):
            self._initial = functools.partial(copy.deepcopy, first[0])
        else:
            raise TypeError("initial does not equal its copy, so pass a function that creates it")
        self._evolve: Callable[[S, Any], S] = lambda state, event: _plain("evolve", evolve(state, event))
        self._client, self._queue, self._cache_size = client, queue, cache_size
        # The least recently used comes first. Each use is one call, so it needs no lock, which a fork could copy held.
        self._cache: OrderedDict[str, _Version[S]] = OrderedDict()

    async def aload(self, entity: str) -> Entity[S]:
        """The current state of an entity. It fetches only the events that the cache lacks."""
        check_names(entity)
        version = await self._read(entity)
        return Entity(version.state, version.next_offset)

    async def aexecute(
        self, entity: str, decide: Callable[[S], Sequence[Any] | None], *, key: str | None = None
    ) -> Entity[S]:
        """Appends the events that `decide` returns for the entity's state, all or none, or raises what it raises.

        If the entity has changed meanwhile, it decides again, so `decide` must have no side effects. `key` identifies
        the command: within the queue's deduplication window, a repeat stores nothing, and has `is_duplicate`.
        """
        check_names(entity, *([] if key is None else [key]))
        cached = self._cached(entity)
        while True:
            version, is_guess, cached = cached or await self._read(entity), cached is not None, None
            try:
                pushes, state = self._decide(entity, version, decide, key)
            except Exception:
                if is_guess:
                    continue
                if await self._has_run(entity, key):
                    break
                raise
            if not pushes:
                if is_guess:
                    continue
                if await self._has_run(entity, key):
                    break
                return Entity(state, version.next_offset)
            try:
                pushed = await self._client.apush_many(pushes, expected_offset=version.next_offset)
            except LaneError as error:
                if error.code == "offset_conflict":
                    continue
                raise
            if pushed[0].is_duplicate:
                return replace(await self.aload(entity), is_duplicate=True, position=pushed[0].position)
            next_offset = version.next_offset + len(pushes)
            if (time := pushes[0]._time) is not None:
                self._remember(entity, _Version(state, next_offset, version.log_start_offset, time))
            return Entity(state, next_offset, position=pushed[0].position)
        return replace(await self.aload(entity), is_duplicate=True)

    def _decide(
        self, entity: str, version: _Version[S], decide: Callable[[S], Sequence[Any] | None], key: str | None
    ) -> tuple[list[Push], S]:
        """The append of a command, and the state after it. An event that `evolve` refuses is not stored."""
        events = decide((_equal_copy(version.state) or (version.state,))[0])
        if not isinstance(events, list | tuple | None):
            raise TypeError(f"decide must return a list of events, got {type(events).__name__}")
        pushes = [
            Push(self._queue, event, partition=entity, key=None if index else key)
            for index, event in enumerate(events or ())
        ]
        if pushes:
            pushes[0]._conditions = {"expectedLogStartOffset": version.log_start_offset, "expectedTs": version.time}
        # As a later load will read them: a dataclass is a dict by then.
        return pushes, functools.reduce(self._evolve, (json.loads(push._payload) for push in pushes), version.state)

    async def _has_run(self, entity: str, key: str | None) -> bool:
        """A repeated command decides on a state that has its own events, and may be refused for that."""
        return key is not None and (await self._client.astatus(self._queue, entity, key)).state != "unknown"

    async def _read(self, entity: str) -> _Version[S]:
        """Each page begins with the last record that is known. If that is still there, so is everything before it."""
        version = self._cached(entity) or _Version(self._initial(), 0, 0, None)
        end: int | None = None
        is_checked = False
        while end is None or version.next_offset < end:
            overlaps = version.time is not None and not is_checked
            page = await reads.page(self._client._transport, self._queue, entity, version.next_offset - overlaps)
            records, start, high = page["records"], page["logStartOffset"], page["highWatermark"]
            if (
                start != version.log_start_offset
                or high < version.next_offset
                or (overlaps and records[0]["ts"] != version.time)
            ):
                version, end, is_checked = _Version(self._initial(), start, start, None), high, False
                continue
            end = high if end is None else min(end, high)
            fresh = records[overlaps:]
            # The known record may be so large that no other fits beside it.
            is_checked = not fresh
            for row in fresh:
                # A repair leaves a cancelled 0 in place of a lost event. Only a state cached before it is still right.
                if "cancelled" in row and repr(row["payload"]) == "0":
                    lost = f"{self._queue}/{entity} has lost its event at offset {row['offset']}"
                    raise LaneError(f"{lost}: push a snapshot of the entity, and truncate before it", "messages_missed")
            if fresh:
                state = functools.reduce(self._evolve, (row["payload"] for row in fresh), version.state)
                version = _Version(state, fresh[-1]["offset"] + 1, start, fresh[-1]["ts"])
        self._remember(entity, version)
        return version

    def _cached(self, entity: str) -> _Version[S] | None:
        version = self._cache.get(entity)
        return version and replace(version, state=copy.deepcopy(version.state))

    def _remember(self, entity: str, version: _Version[S]) -> None:
        self._cache.pop(entity, None)
        if self._cache_size and (copied := _equal_copy(version.state)):
            self._cache[entity] = replace(version, state=copied[0])
            # Another thread may have emptied it.
            with contextlib.suppress(KeyError):
                while len(self._cache) > self._cache_size:
                    self._cache.popitem(last=False)

    load = blocking(aload)
    execute = blocking(aexecute)
