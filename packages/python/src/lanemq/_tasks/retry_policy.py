"""Decides the retry of a failed job. The task's options come first, then the queue's, then the defaults."""

from __future__ import annotations

import asyncio
import math
import random
from dataclasses import replace
from typing import Any

from .._base.clock import monotonic
from .._base.durations import Duration, seconds
from .._base.errors import LaneError
from .._client.message import DEFAULT_GROUP, Ack, Message
from .._transport.transport import Request, Transport
from .._values.encoding import path

_BROKER_RETRIES_DEFAULT = 20
_RETRIES_MAX = 1_000_000
# The first failures of all jobs of a task share one request for this long.
_SHARED_SECONDS = 1


class RetryPolicy:
    def __init__(self, retries: int | None, backoff: Duration | None, max_backoff: Duration | None) -> None:
        self.retries_by_default = True
        """False, as in Django: a job is retried only if its task or its queue has a limit."""
        self._retries = None if retries is None else min(int(retries), _RETRIES_MAX)
        self._backoff = None if backoff is None else seconds(backoff)
        self._max_backoff = None if max_backoff is None else seconds(max_backoff)
        self._queue_has_limit = False
        self._first: tuple[asyncio.Task[dict[str, Any]], float] | None = None

    def worker_started(self, *, queue_has_limit: bool) -> None:
        self._first = None
        self._queue_has_limit = queue_has_limit

    async def decide(self, transport: Transport, message: Message, ack: Ack) -> Ack:
        if not ack.is_retriable or self._retries == 0:
            return replace(ack, status="dlq")
        state = await self._state(transport, message)
        # In doubt the job is retried, and the broker enforces the limit.
        failures = state.get("retryCount", min(message.attempt, self._retries or message.attempt) - 1)
        limit = self._retries or state.get("retryLimit")
        is_set = self._retries or self._queue_has_limit or limit not in (None, _BROKER_RETRIES_DEFAULT)
        # A broker before 0.8 ignores `retryLimit`, and would retry up to the queue's.
        if (self._retries and failures >= self._retries) or not (is_set or self.retries_by_default):
            return replace(ack, status="dlq")
        if limit is not None and failures >= limit:
            return replace(ack, retry_limit=limit, is_exhausted=True)
        return replace(ack, retry_limit=limit, delay=self._delay(failures, state))

    def _delay(self, failures: int, state: dict[str, Any]) -> float | None:
        """None leaves it to the broker."""
        longest = self._max_backoff
        if self._backoff is None:
            if (milliseconds := state.get("nextRetryDelayMs")) is not None:
                return min(float(milliseconds) / 1000, math.inf if longest is None else longest)
            if "nextRetryDelayMs" not in state and longest is None:
                return None
        first = 1 if self._backoff is None else self._backoff
        doubled = first * 2.0 ** min(failures, 64)
        return min(max(60, first) if longest is None else longest, doubled) * random.uniform(0.75, 1)

    async def _state(self, transport: Transport, message: Message) -> dict[str, Any]:
        """`attempt` also counts deliveries that use no retry, so the broker is asked."""
        if message.attempt > 1:
            return await _peek(transport, message)
        if self._first is None or monotonic() > self._first[1]:
            self._first = asyncio.create_task(_peek(transport, message)), monotonic() + _SHARED_SECONDS
        return await asyncio.shield(self._first[0])


async def _peek(transport: Transport, message: Message) -> dict[str, Any]:
    """The job's earlier failures, and what its queue would do after the next. Empty if that cannot be read."""
    route = path(
        "resources/queues/{}/partitions/{}/peek?limit=1&group={}", message.queue, message.partition, DEFAULT_GROUP
    )
    try:
        response = await transport.send(Request("GET", route, timeout=5, is_background=True))
        state: dict[str, Any] = response["groups"][0]
    except (LaneError, LookupError):
        return {}
    # Otherwise another worker has taken over the lane.
    return state if state["retryCount"] < message.attempt else {}
