"""Gives each pop an ID.

Its retries get the same lease, and a pop that ends without a response is cancelled, so that no lane stays leased to
nobody.
"""

from __future__ import annotations

import asyncio
import secrets
from dataclasses import dataclass
from typing import Any

from .._base.errors import LaneError
from .._base.runtime import runtime, until
from .._transport.transport import Request, Transport

_CANCEL_SECONDS = 2.0
# In an outage every pop fails, but only the first ones can have got a lease.
_LOST_MAX = 64


@dataclass(slots=True)
class _Key:
    """Has one pop at a time. The broker keeps an entry per key, so keys are reused."""

    name: str
    sequence: int = 0


class PopIds:
    """Runs on the I/O thread."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._idle: list[_Key] = []
        self._open: set[asyncio.Task[Any] | None] = set()
        """The tasks that wait for a response."""
        self._lost: list[str] = []
        """The paths of cancellations that have failed. Each later pop makes another attempt."""
        self._cancellations: set[asyncio.Task[None]] = set()
        self._is_stopped = False

    async def send(self, request: Request) -> Any:
        if self._is_stopped:
            raise asyncio.CancelledError
        if self._lost and not self._cancellations:
            self._cancel_lost()
        key = self._idle.pop() if self._idle else _Key(secrets.token_urlsafe(12))
        key.sequence += 1
        request.pop_id = pop_id = f"{key.name}.{key.sequence}"
        request.copies = 0
        cancel_path = f"/api/v1/pops/{pop_id}/cancel"
        self._open.add(task := asyncio.current_task())
        try:
            response = await self._transport.send(request)
        except BaseException as error:
            if isinstance(error, LaneError) and not error.outcome_unknown and error.code != "bad_response":
                self._idle.append(key)
            elif request.copies:
                self._cancel(cancel_path)
            raise
        finally:
            self._open.discard(task)
        if request.copies > 1 or "lanemq-pop-id" in (request.response_headers or ()):
            # Another copy may be on its way. That, or a shard that has failed, may have another lease.
            messages = response["messages"] if response else ()
            self._cancel(f"{cancel_path}?keep={messages[0]['leaseId']}" if messages else cancel_path)
        else:
            self._idle.append(key)
        return response

    def stop(self) -> None:
        """Ends the pops that wait for a response, and has the broker return what they have got."""
        self._is_stopped = True
        for task in filter(None, self._open):
            task.cancel()
        self._cancel_lost()

    async def stopped(self) -> None:
        await until(lambda: not self._open and not self._cancellations, _CANCEL_SECONDS)
        for cancellation in self._cancellations:
            cancellation.cancel()

    def _cancel_lost(self) -> None:
        if self._lost:
            self._cancel(self._lost.pop(0))

    def _cancel(self, path: str) -> None:
        cancellation = runtime().spawn(self._send_cancellation(path))
        self._cancellations.add(cancellation)
        cancellation.add_done_callback(self._cancellations.discard)

    async def _send_cancellation(self, path: str) -> None:
        request = Request("POST", path, timeout=_CANCEL_SECONDS, is_background=True)
        try:
            await self._transport.send(request)
        except LaneError as error:
            if error.retriable and len(self._lost) < _LOST_MAX:
                self._lost.append(path)
        else:
            self._cancel_lost()
