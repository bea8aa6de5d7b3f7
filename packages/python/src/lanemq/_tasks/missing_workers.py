"""Tells those who wait for a result that no worker could run the job."""

from __future__ import annotations

import contextlib
from typing import Any
from weakref import WeakKeyDictionary

from .._base.clock import monotonic
from .._base.errors import LaneError
from .._base.warn import warn_once
from .._client.client import Client
from .._transport.transport import Request

# Limits the request, and for this long all waiting jobs share its response.
_LOOKUP_SECONDS = 1.0
_lookups: WeakKeyDictionary[Client, tuple[float, list[Any] | None]] = WeakKeyDictionary()


async def _served_queues(client: Client) -> list[Any] | None:
    if client not in _lookups or monotonic() >= _lookups[client][0]:
        stale_at = monotonic() + _LOOKUP_SECONDS
        _lookups[client] = stale_at, None
        with contextlib.suppress(LaneError, KeyError):
            request = Request("GET", "/api/v1/workers", timeout=_LOOKUP_SECONDS, is_background=True)
            workers = (await client._transport.send(request))["workers"]
            _lookups[client] = stale_at, [each for worker in workers for each in worker["queues"]]
    return _lookups[client][1]


async def report_missing_worker(client: Client, queue: str, task: str | None) -> str | None:
    """Logs and returns the remedy. None if there is a worker, or if the broker does not tell."""
    served = await _served_queues(client)
    if served is None or any(each["queue"] == queue and task in (None, *each["tasks"]) for each in served):
        return None
    subject = f"queue {queue!r}" if task is None else f"task {task!r} of queue {queue!r}"
    text = (
        f"the broker lists no worker for {subject}: "
        "start `python -m lanemq worker MODULE:APP` with a module that imports the task"
    )
    warn_once(text)
    return text
