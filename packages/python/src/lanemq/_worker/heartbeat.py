"""Keeps the worker in the broker's list. The responses tell it of changes to its queues."""

from __future__ import annotations

import asyncio
import contextlib
import os
import secrets
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from typing import Any

from .._base.errors import LaneError
from .._base.process_name import process_name
from .._base.runtime import log, runtime
from .._transport.transport import Request, Transport
from .._values.encoding import to_json

_INTERVAL_SECONDS = 2.0
_TIMEOUT_SECONDS = 10.0
_STOP_SECONDS = 0.5
_OTHER_QUEUES_MAX = 1000


@dataclass
class Heartbeat:
    """Runs on the I/O thread."""

    transport: Transport
    slots: int
    describe_queues: Callable[[], list[dict[str, Any]]]
    on_recreated: Callable[[str], Awaitable[None]]
    """The queue was deleted, and a push or pop has brought it back without options."""
    result_limits: dict[str, int]
    """Gets the size of the largest result that each queue stores."""
    on_arrived: Callable[[], None]
    take_runs: Callable[[], list[dict[str, Any]]]
    swept_queues: Callable[[], set[str]]
    hints: dict[str, dict[str, Any]] = field(default_factory=dict)
    """From the latest response. A queue without a hint has to be swept."""
    retry_limits: dict[str, int] = field(default_factory=dict)
    _id: str = field(default_factory=secrets.token_hex)
    _queue_ids: dict[str, str | None] = field(default_factory=dict)
    _beating: asyncio.Lock = field(default_factory=asyncio.Lock)
    _task: asyncio.Task[None] | None = None
    _unconfirmed_runs: list[dict[str, Any]] = field(default_factory=list)
    """The broker may or may not have counted these, so they are sent unchanged until it responds."""
    _runs_sequence: int = 0
    _has_warned: bool = False

    async def start(self) -> None:
        """Returns after the first heartbeat, whether or not it has arrived."""
        self._task = runtime().spawn(self._repeat())
        await self._beat()

    async def stop(self) -> None:
        if self._task is None:
            return
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_STOP_SECONDS), self._beating:
                if self._unconfirmed_runs:
                    await self._send([])
                await self._send([])
        self._task.cancel()

    async def _repeat(self) -> None:
        while True:
            await asyncio.sleep(_INTERVAL_SECONDS)
            await self._beat()

    async def _beat(self) -> None:
        async with self._beating:
            queues = self.describe_queues()
            for sent, row in zip(queues, await self._send(queues), strict=False):
                name, queue_id = sent["queue"], row["queueId"]
                is_recreated = queue_id not in (None, self._queue_ids.get(name, queue_id))
                self._queue_ids[name], self.result_limits[name] = queue_id, row["resultBytesMax"]
                self.retry_limits[name] = row["retryLimit"]
                self.on_arrived()
                if is_recreated:
                    await self.on_recreated(name)

    def _worker(self) -> dict[str, Any]:
        # A worker may have been created before a fork.
        return {"id": f"2:{self._id}:{os.getpid()}", "name": process_name(), "slots": self.slots}

    async def _post(self, body: dict[str, Any]) -> Any:
        route = "/api/v1/workers/heartbeat"
        return await self.transport.send(
            Request("POST", route, to_json(body), timeout=_TIMEOUT_SECONDS, is_background=True)
        )

    async def _send(self, queues: list[dict[str, Any]]) -> list[dict[str, Any]]:
        worker = self._worker()
        if not self._unconfirmed_runs:
            self._runs_sequence += 1
            self._unconfirmed_runs = self.take_runs()
        runs = {"runs": self._unconfirmed_runs, "runsSequence": self._runs_sequence}
        if others := self.swept_queues() - {each["queue"] for each in queues}:
            worker["otherQueues"] = list(others)[:_OTHER_QUEUES_MAX]
        try:
            response = await self._post({**worker, "queues": queues, **runs})
        except LaneError as error:
            self.hints = {}
            # Repeating a body that is invalid or too large would keep the worker off the list.
            if error.status in (400, 413):
                self._unconfirmed_runs = []
            # The fetchers report an outage.
            if not (error.retriable or self._has_warned):
                self._has_warned = True
                log.warning("the worker is not listed, since its heartbeat was refused: %s", error)
            return []
        self._unconfirmed_runs = []
        fields = response if isinstance(response, dict) else {}
        self.hints = {hint["queue"]: hint for hint in fields.get("sweeps", ())}
        return list(fields.get("queues", ()))
