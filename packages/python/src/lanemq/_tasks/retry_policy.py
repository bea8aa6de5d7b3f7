"""Decides the retry of a failed job. The job's options come first, then the task's, the queue's and the defaults."""

from __future__ import annotations

import asyncio
import math
import random
from collections.abc import Iterable
from dataclasses import replace
from typing import Any
from weakref import WeakKeyDictionary

from .._base.clock import monotonic
from .._base.drivers import Limit
from .._base.durations import Duration, seconds
from .._base.errors import LaneError
from .._client.message import DEFAULT_GROUP, Ack, Message
from .._transport.resend import through_outage
from .._transport.transport import Request, Transport
from .._values.encoding import path
from .._values.job_options import BACKOFF_HEADER, RETRIES_HEADER, RETRIES_MAX

_BROKER_RETRIES_DEFAULT = 20
# The first failures of all jobs of a task share one request for this long.
_SHARED_SECONDS = 1
_READ_SECONDS_MAX = 10
# The broker runs 16 reads of a tenant at once, and refuses further ones, also those of other clients.
_reads = Limit(8)


def raised_limit(policies: Iterable[RetryPolicy]) -> int | None:
    """Workers before 0.8 raise a queue's limit to the highest of its tasks, which is not meant for the other tasks."""
    most = max((policy._retries or 0 for policy in policies), default=0)
    return most if most > _BROKER_RETRIES_DEFAULT else None


class RetryPolicy:
    def __init__(self, retries: int | None, backoff: Duration | None, max_backoff: Duration | None) -> None:
        self.retries_by_default = True
        """False, as in Django: a job is retried only if its task or its queue has a limit."""
        self._retries = None if retries is None else min(int(retries), RETRIES_MAX)
        self._backoff = None if backoff is None else seconds(backoff)
        self._max_backoff = None if max_backoff is None else seconds(max_backoff)
        self._queue_has_limit = False
        self._queue_limit = _BROKER_RETRIES_DEFAULT
        self._recent: WeakKeyDictionary[Message, tuple[dict[str, Any], float]] = WeakKeyDictionary()
        """What was read before a run also serves its failure, if that follows soon."""
        self._raised_limit: int | None = None
        self._first: tuple[asyncio.Task[dict[str, Any]], float] | None = None

    def worker_started(self, queue_options: dict[str, Any], raised: int | None) -> None:
        self._first = None
        self._queue_has_limit = (
            bool(queue_options.get("retrySchedule")) or queue_options.get("retryLimit", raised) != raised
        )
        self._raised_limit = raised
        by_default = len(queue_options.get("retrySchedule") or ()) or _BROKER_RETRIES_DEFAULT
        self._queue_limit = by_default if (limit := queue_options.get("retryLimit")) is None else limit

    def limit_of(self, message: Message, queue_limit: int | None) -> int:
        """Without `queue_limit`, that from the worker's start applies."""
        if (retries := self._own_retries(message)) is not None:
            return retries
        limit = self._queue_limit if queue_limit is None else queue_limit
        if limit == self._raised_limit:
            limit = _BROKER_RETRIES_DEFAULT
        return limit if self._applies(limit) else 0

    async def failures_of(self, transport: Transport, message: Message) -> int:
        """For a message that has been delivered before."""
        return 0 if self._own_retries(message) == 0 else self._failures(message, await self._state(transport, message))

    async def crashes_of(self, transport: Transport, message: Message) -> int:
        """The earlier runs whose lease has expired. In doubt 0, since the broker has a limit of its own."""
        return int((await self._state(transport, message)).get("lostLeases", 0))

    async def decide(self, transport: Transport, message: Message, ack: Ack) -> Ack:
        retries = self._own_retries(message)
        # A delay would hold the lane even after the job's last failure.
        asked, ack = ack.delay, replace(ack, delay=None)
        if not ack.is_retriable or retries == 0:
            return replace(ack, status="dlq")
        state = await self._state(transport, message)
        failures = self._failures(message, state)
        limit = retries or state.get("retryLimit")
        if limit and not retries and limit == self._raised_limit:
            limit = _BROKER_RETRIES_DEFAULT
        # The end of a task's own retries leaves a dead letter, even in a queue that would drop the job.
        if failures >= retries if retries else not self._applies(limit):
            return replace(ack, status="dlq")
        if limit is not None and failures >= limit:
            return replace(ack, retry_limit=limit, is_exhausted=True)
        delay = self._delay(message, failures, state) if asked is None else asked
        return replace(ack, retry_limit=limit, delay=delay, has_own_retries=bool(retries))

    def _own_retries(self, message: Message) -> int | None:
        given = message.headers.get(RETRIES_HEADER)
        return self._retries if given is None else min(int(given), RETRIES_MAX)

    def _applies(self, queue_limit: int | None) -> bool:
        return self.retries_by_default or self._queue_has_limit or queue_limit not in (None, _BROKER_RETRIES_DEFAULT)

    def _failures(self, message: Message, state: dict[str, Any]) -> int:
        # In doubt the job is retried, and the broker enforces the limit.
        return int(state.get("retryCount", min(message.attempt, self._own_retries(message) or message.attempt) - 1))

    def _delay(self, message: Message, failures: int, state: dict[str, Any]) -> float | None:
        """None leaves it to the broker."""
        given, longest = message.headers.get(BACKOFF_HEADER), self._max_backoff
        backoff = self._backoff if given is None else int(given) / 1000
        if backoff is None:
            if (milliseconds := state.get("nextRetryDelayMs")) is not None:
                return min(float(milliseconds) / 1000, math.inf if longest is None else longest)
            if "nextRetryDelayMs" not in state and longest is None:
                return None
        first = 1 if backoff is None else backoff
        doubled = first * 2.0 ** min(failures, 64)
        return min(max(60, first) if longest is None else longest, doubled) * random.uniform(0.75, 1)

    async def _state(self, transport: Transport, message: Message) -> dict[str, Any]:
        """`attempt` also counts deliveries that use no retry, so the broker is asked."""
        if message.attempt > 1:
            if message not in self._recent or monotonic() > self._recent[message][1]:
                self._recent[message] = await _peek(transport, message), monotonic() + _SHARED_SECONDS
            return self._recent[message][0]
        if self._first is None or monotonic() > self._first[1]:
            self._first = asyncio.create_task(_peek(transport, message)), monotonic() + _SHARED_SECONDS
        return await asyncio.shield(self._first[0])


async def _peek(transport: Transport, message: Message) -> dict[str, Any]:
    """The job's earlier failures, and what its queue would do after the next. Empty if that cannot be read."""
    route = path(
        "resources/queues/{}/partitions/{}/peek?limit=1&group={}", message.queue, message.partition, DEFAULT_GROUP
    )
    request = Request("GET", route, timeout=5, is_background=True)

    def raise_unless_busy(error: LaneError) -> None:
        if error.code != "retry":
            raise error

    try:
        async with asyncio.timeout(_READ_SECONDS_MAX), _reads.of_loop(asyncio.get_running_loop()):
            response = await through_outage(lambda: transport.send(request), raise_unless_busy)
        state: dict[str, Any] = response["groups"][0]
    except LaneError, LookupError, TimeoutError:
        return {}
    # Otherwise another worker has taken over the lane.
    return state if state["retryCount"] < message.attempt else {}
