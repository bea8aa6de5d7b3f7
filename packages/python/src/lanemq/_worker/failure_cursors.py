"""The stored cursors of the sweeps for failure handlers: the time up to which every failure has its handler's job."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Any

from .._client.client import Client

# The shards of a spread queue can commit out of order, so a cursor stays behind for this long.
CURSOR_LAG_SECONDS = 5.0
_FIRST_LOOK_BACK = timedelta(hours=24)
_CLOCK_KEY = "lanemq:clock"


def cursor_at(time: datetime) -> str:
    """With microseconds, as the broker writes times, so that cursors compare as text."""
    return time.strftime("%Y-%m-%dT%H:%M:%S.%fZ")


class FailureCursors:
    def __init__(self, client: Client, queue: str) -> None:
        self._client = client
        self._namespace = {"name": "lanemq-on-failure", "queue": queue, "partition": "_:cursors"}

    async def read(self, name: str) -> str:
        row = await self._call("get", name)
        if not row["found"]:
            start = cursor_at(await self.broker_time() - _FIRST_LOOK_BACK)
            await self._call("putIfAbsent", name, value=start, forever=True)
            row = await self._call("get", name)
        return str(row["value"])

    async def write(self, name: str, cursor: str) -> None:
        await self._call("put", name, value=cursor, forever=True)

    async def broker_time(self) -> datetime:
        """This machine's clock may be wrong, or frozen by a test."""
        await self._call("put", _CLOCK_KEY, value=0, ttlSeconds=3600)
        return datetime.fromisoformat((await self._call("get", _CLOCK_KEY))["updatedAt"])

    async def _call(self, op: str, key: str, **fields: object) -> Any:
        operation = {"op": op, "ns": self._namespace, "key": key, **fields}
        return (await self._client.arequest("POST", "/api/v1/kv", {"operations": [operation]}))["results"][0]
