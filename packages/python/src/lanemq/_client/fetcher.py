"""Pops for the queues that share a pool of slots, and takes only what can start soon."""

from __future__ import annotations

import asyncio
import math
from collections import Counter, OrderedDict
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote, urlencode

from .._base.clock import monotonic
from .._base.errors import LaneError
from .._base.process_name import process_name
from .._base.runtime import log, runtime, until
from .._transport.shards import shard_of_id
from .._transport.transport import Request, Transport
from .._values.encoding import path, to_json
from .pop_ids import PopIds
from .start_window import WAITED_HEADER

# Work that is leased ahead of the slots, to hide the round trip of a pop.
_AHEAD_SECONDS = 0.025
RANKED_SECONDS = 0.005
"""Once jobs have priorities, an urgent one waits at most for this much work that a slot has fetched."""
_AHEAD_MESSAGES_MAX = 256
BATCH_MAX = 10_000
_PARTITIONS_MAX = 64
_CONCURRENT_POPS_MAX = 4
_RESERVATION_SECONDS_MIN = 1
_RESERVATION_SECONDS_MAX = 10
_SHARED_QUEUES_MAX = 64
# Proxies limit the length of a URL.
_SHARED_NAMES_LENGTH_MAX = 3000
_SHARED_WAIT_MIN = 0.2
# Time for the responses of polls that have ended together to arrive.
_GATHER_SECONDS = 0.02


@dataclass(slots=True, eq=False)
class _Source:
    queue: str
    has_backlog: bool = False
    """The last pop was full, so the next ones need not wait."""
    is_parked: bool = False
    turn: int = 0
    """The lowest has waited longest for a pop."""
    is_quiet: bool = False
    """Its last long poll was empty, and it is not spread."""
    overdue_pops: int = 0
    retry_at: float = 0.0


class Fetcher:
    """Each queue without a backlog has one long poll. Queues with one get pops that do not wait.

    The queue that occupies the fewest slots goes first. With plain turns, the slowest jobs would end up in every slot.

    Quiet queues share a long poll. Replacing a poll would cost a cancellation, which is a write. So
    all shared polls end at the same moment, and a queue that has become quiet in between joins the others then.
    """

    long_poll_seconds = 20.0
    has_priorities = False

    def __init__(
        self,
        transport: Transport,
        queues: Sequence[str],
        query: dict[str, str],
        *,
        where: str | None = None,
        batch: int | None = None,
        headers: dict[str, str] | None = None,
        on_messages: Callable[[str, dict[str, Any], float], Awaitable[None]],
        on_pop_ended: Callable[[], None],
        on_fatal: Callable[[Exception], None],
    ) -> None:
        self.outage: LaneError | None = None
        self.occupied: Counter[str] = Counter()
        """Slots by queue. The scheduler counts those in use, and a pop under way counts those that it will fill."""
        self._transport = transport
        self._ids = PopIds(transport)
        self._sources = {queue: _Source(queue) for queue in queues}
        # Indexes of the sources, so that the cost of a pop does not depend on the number of queues.
        self._backlogs: OrderedDict[_Source, None] = OrderedDict()
        self._unparked = OrderedDict.fromkeys(self._sources.values())
        """They have neither a backlog nor a long poll."""
        self._rate_limited: set[_Source] = set()
        self._turns = 0
        self._group = query.get("consumerGroup", "")
        self._is_filtered, self._batch = where is not None, batch
        query = query if where is None else {**query, "where": where}
        self._query = urlencode({**query, "retryPolicy": "backoff", "each": "true", "tellLease": "true"})
        self._headers = headers
        self._on_messages = on_messages
        self._on_pop_ended = on_pop_ended
        self._on_fatal = on_fatal
        self._pops: set[asyncio.Task[None]] = set()
        self._prompt_pops = 0
        self._expected = 0
        """Lanes that the pops under way will probably bring."""
        self._lane_depth = 1.0
        self._round_trip = 0.0
        self._has_failed = False
        self._joined: list[_Source] = []
        """They wait for the next shared poll to be sent."""
        self._shared_until = 0.0

    def fetch(self, slots: int, free: int, job_seconds: float) -> None:
        """`free` is the number of idle slots, less the lanes that wait for one."""
        # A rate limit counts a message at its delivery, so it has to start at once.
        per_slot = 0.0 if self._rate_limited or self._batch else _AHEAD_SECONDS / max(job_seconds, 1e-6)
        if self.has_priorities:
            per_slot = math.floor(per_slot * RANKED_SECONDS / _AHEAD_SECONDS)
        ahead = int(min(slots * per_slot, _AHEAD_MESSAGES_MAX) / self._lane_depth)
        per_lane = self._batch or max(1, min(_PARTITIONS_MAX, int(per_slot)))
        now = monotonic()
        while (capacity := free + ahead - self._expected) > 0:
            # While the slots have work, wait until a wide pop is possible.
            if free <= self._expected and capacity < min(_PARTITIONS_MAX, ahead / 2):
                return
            source = self._next_source(now)
            if source is None:
                return
            self._turns += 1
            source.turn = self._turns
            width = min(capacity, _PARTITIONS_MAX)
            if source.has_backlog:
                # Slots that are freed together would otherwise all go to one queue.
                share = math.ceil(slots / len(self._backlogs))
                self._backlogs.move_to_end(source)
                self._reserve(source, min(width, share + ahead), per_lane)
            else:
                # After a failure no pop waits, so that the first response shows the end of an outage.
                self._park(source, width, per_lane, 0 if self._has_failed else self.long_poll_seconds)

    async def pop_now(self, queue: str, lanes: int) -> None:
        source = self._sources[queue]
        if not source.overdue_pops:
            await self._reserve(source, min(lanes, _PARTITIONS_MAX), 1).wait()

    @property
    def is_parked(self) -> bool:
        return not self._unparked and all(each.is_parked for each in self._backlogs)

    def unwatched(self) -> list[_Source]:
        """The queues that have no long poll, and may get one."""
        return [
            each for each in (*self._backlogs, *self._unparked) if not each.is_parked and monotonic() >= each.retry_at
        ]

    def watch_all(self) -> None:
        for source in self.unwatched():
            self._park(source, 1, 1, self.long_poll_seconds)

    def _next_source(self, now: float) -> _Source | None:
        candidates: list[_Source] = []
        for index in (self._unparked, self._backlogs if self._prompt_pops < _CONCURRENT_POPS_MAX else ()):
            for source in index:
                if now >= source.retry_at:
                    candidates.append(source)
                    if not self.occupied[source.queue]:
                        break
        return min(candidates, key=lambda each: (self.occupied[each.queue], each.turn), default=None)

    def _update(self, source: _Source, *, has_backlog: bool | None = None, is_parked: bool | None = None) -> None:
        if has_backlog is not None:
            source.has_backlog = has_backlog
        if is_parked is not None:
            source.is_parked = is_parked
        is_unparked = not (source.has_backlog or source.is_parked)
        for index, belongs in ((self._backlogs, source.has_backlog), (self._unparked, is_unparked)):
            if belongs:
                index[source] = None
            else:
                index.pop(source, None)

    def _park(self, source: _Source, width: int, per_lane: int, wait: float) -> None:
        self._update(source, is_parked=True)
        if source.is_quiet and wait > _SHARED_WAIT_MIN and len(self._sources) > 1:
            if not self._joined:
                self._start(self._share(width, per_lane, wait))
            self._joined.append(source)
        else:
            self._poll([source], width, per_lane, wait)

    async def _share(self, width: int, per_lane: int, wait: float) -> None:
        if monotonic() + _SHARED_WAIT_MIN >= self._shared_until:
            self._shared_until = monotonic() + wait
            await asyncio.sleep(_GATHER_SECONDS)
        while self._joined:
            sources: list[_Source] = []
            length = 0
            while self._joined and len(sources) < _SHARED_QUEUES_MAX and length < _SHARED_NAMES_LENGTH_MAX:
                sources.append(self._joined.pop(0))
                length += len(quote(sources[-1].queue, safe=""))
            self._poll(sources, width, per_lane, max(0.001, self._shared_until - monotonic()))

    def _poll(self, sources: list[_Source], width: int, per_lane: int, wait: float) -> None:
        def ended(_: object) -> None:
            for source in sources:
                self._update(source, is_parked=False)
            self._on_pop_ended()

        self._start(self._pop(sources, width, per_lane, wait)).add_done_callback(ended)

    def _reserve(self, source: _Source, width: int, per_lane: int) -> asyncio.Event:
        """Pops without waiting. An overdue pop loses its slots, or an unavailable queue would stop the others."""
        released = asyncio.Event()

        def count(pops: int) -> None:
            self._prompt_pops += pops
            self._expected += pops * width
            self.occupied[source.queue] += pops * width

        def release() -> None:
            count(-1)
            released.set()
            self._on_pop_ended()

        def expire() -> None:
            self._update(source, has_backlog=False)
            source.overdue_pops += 1
            release()

        def ended(_: object) -> None:
            timer.cancel()
            if released.is_set():
                source.overdue_pops -= 1
                self._on_pop_ended()
            else:
                release()

        count(1)
        seconds = min(_RESERVATION_SECONDS_MIN + 2 * self._round_trip, _RESERVATION_SECONDS_MAX)
        timer = runtime().loop.call_later(seconds, expire)
        self._start(self._pop([source], width, per_lane, 0)).add_done_callback(ended)
        return released

    def _start(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        pop = runtime().spawn(work)
        self._pops.add(pop)
        pop.add_done_callback(self._pops.discard)
        return pop

    async def _pop(self, sources: list[_Source], width: int, per_lane: int, wait: float) -> None:
        source, is_shared = sources[0], len(sources) > 1
        batch = min(width * per_lane, BATCH_MAX if self._batch else _AHEAD_MESSAGES_MAX)
        query = f"{self._query}&partitions={width}&perPartition={per_lane}&batch={batch}"
        query += f"&consumer={quote(process_name(), safe='')}"
        if wait:
            query += "&wait=true&timeout={wait}"
        route = f"{path('pop/queue/{}', source.queue)}?{query}"
        if is_shared:
            route = f"/api/v1/pop/queues?{query}&anyOf={quote(to_json([each.queue for each in sources]), safe='')}"
        asked_at = monotonic()
        request = Request("GET", route, wait=wait, is_background=True, headers=self._headers)
        try:
            response = await self._send_to_leader(request, source.queue, is_shared)
            if not wait:
                self._round_trip = monotonic() - asked_at
            if self.outage is not None:
                log.info("the broker responds again")
            self.outage, self._has_failed = None, False
            if not response or not response["messages"]:
                is_spread = "-" in (request.response_headers or {}).get("lanemq-shards", "")
                for each in sources:
                    self._update(each, has_backlog=False)
                    if wait:
                        # A long poll that is empty at once would otherwise spin.
                        each.retry_at = asked_at + min(wait, 0.1)
                        each.is_quiet = not is_spread
                return
            if is_shared:
                source = next(each for each in sources if each.queue == response["queue"])
            source.is_quiet = False
            count, lanes = len(response["messages"]), response["partitionsClaimed"]
            self._update(source, has_backlog=lanes >= width or count >= batch)
            if response.get("rateLimited"):
                self._rate_limited.add(source)
            else:
                self._rate_limited.discard(source)
            self._lane_depth = count / lanes
            waited = int((request.response_headers or {}).get(WAITED_HEADER, 0)) / 1000
            await self._on_messages(source.queue, response, min(asked_at + waited, monotonic()))
        except Exception as error:
            for each in sources:
                each.is_quiet = False
            # Polls of their own will tell whether one queue is the cause.
            if is_shared and isinstance(error, LaneError):
                return
            self._update(source, has_backlog=False)
            if not isinstance(error, LaneError) or not error.retriable:
                self._on_fatal(error)
                return
            source.retry_at = monotonic() + (error.retry_after or 0.5)
            self._has_failed = True
            # A proxy may cut off a long poll while the broker is well, so only the pop after it counts.
            if not wait:
                self.report_outage(error)

    async def _send_to_leader(self, request: Request, queue: str, is_shared: bool) -> Any:
        """Pops of a spread queue start at its shards in turn, and the broker goes on from there."""
        shards = self._transport.shards
        request.queue = None if is_shared else queue
        if is_shared or (turns := shards.turns(queue, self._group)) is None:
            request.shard = shards.of_partition(queue)
            return await self._send(request, queue)
        start, request.shard = turns.take()
        request.headers = {**(request.headers or {}), "lanemq-first-shard": str(start)}
        response = await self._send(request, queue)
        if response and response["messages"]:
            turns.delivered(start, shard_of_id(response["messages"][0]["partitionId"]))
        return response

    async def _send(self, request: Request, queue: str) -> Any:
        try:
            return await self._ids.send(request)
        except LaneError as error:
            if not self._is_filtered or error.code != "queue_not_found":
                raise
        # Other pops create their queue, so that a consumer can start before its producer.
        await self._transport.send(Request("POST", "/api/v1/configure", to_json({"queue": queue}), is_background=True))
        return await self._ids.send(request)

    def report_outage(self, error: LaneError) -> None:
        if self.outage is None:
            log.warning("the broker is unavailable, and the worker keeps trying: %s", error)
        self.outage = error

    def stop(self) -> None:
        """Cancels the pops under way, and sends no others."""
        self._ids.stop()

    async def close(self) -> None:
        await self._ids.stopped()
        await until(lambda: not self._pops, 0.25)
        for pop in self._pops:
            pop.cancel()
