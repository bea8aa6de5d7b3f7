"""Finds the expired jobs of a queue for `app.on_failure`. They leave no dead letter, so a sweep lists the jobs."""

from __future__ import annotations

from collections.abc import AsyncIterator
from datetime import datetime, timedelta
from typing import Any
from urllib.parse import urlencode

from .._base.errors import LaneError
from .._client.client import Client
from .._client.push import Push
from .._tasks.queue import Queue
from .._values.encoding import path
from .._values.job_format import SEPARATOR, escape_account
from .failure_cursors import CURSOR_LAG_SECONDS, FailureCursors, cursor_at

EXPIRY_TASK = "lanemq:app.on_expiry"
"""The task that calls the handler, and the name of its cursor."""
_PAGE_JOBS = 500


async def find_expired(queue: Queue, job_id: str, partition: str, offset: int) -> dict[str, Any] | None:
    """The job's message. None if it was forgotten or erased."""
    route = path("resources/queues/{}/partitions/{}/peek", queue.name, partition)
    try:
        page = await queue.app.client.arequest("GET", f"{route}?limit=1&offset={offset}")
    except LaneError as error:
        if error.code != "not_found":
            raise
        return None
    return next((row | {"partition": partition} for row in page["records"] if row["id"] == job_id), None)


class ExpirySweeper:
    def __init__(self, client: Client, source: str, target: str) -> None:
        """`target` is the queue of the handlers' jobs."""
        self._client, self._source, self._target = client, source, target
        self._cursors = FailureCursors(client, target)
        self._idle_mark: str | None = None

    async def sweep(self, hint: dict[str, Any] | None = None) -> None:
        """Without a hint, it always reads the list."""
        mark = (hint or {}).get("expiryMark")
        if hint and mark in (None, self._idle_mark):
            return
        newest = cursor = datetime.fromisoformat(await self._cursors.read(EXPIRY_TASK))
        safe = await self._cursors.broker_time() - timedelta(seconds=CURSOR_LAG_SECONDS)
        async for rows in self._pages(cursor_at(cursor)):
            pushes = []
            for row in rows:
                failed_at = row.get("finishedAt") or row["enqueuedAt"]
                if (time := datetime.fromisoformat(failed_at)) > cursor:
                    newest = max(newest, time)
                    pushes.append(self._push_of(row, failed_at))
            await self._client.apush_many(pushes)
        if safe > cursor:
            await self._cursors.write(EXPIRY_TASK, cursor_at(safe))
        # The cursor must pass a job while its key still deduplicates, or a much later sweep would report it again.
        if newest <= safe:
            self._idle_mark = mark

    def _push_of(self, row: dict[str, Any], failed_at: str) -> Push:
        args = {"id": row["id"], "partition": row["partition"], "offset": row["offset"], "failed_at": failed_at}
        partition = f"{escape_account(None)}{SEPARATOR}{row['id']}"
        return Push(self._target, {"task": EXPIRY_TASK, "args": args}, partition=partition, key=row["id"])

    async def _pages(self, expired_from: str) -> AsyncIterator[list[dict[str, Any]]]:
        route = path("resources/queues/{}/jobs", self._source)
        query = {"phase": "expired", "expiredFrom": expired_from, "limit": _PAGE_JOBS}
        while True:
            page = await self._client.arequest("GET", f"{route}?{urlencode(query)}")
            yield page["jobs"]
            if page["next"] is None:
                return
            query["after"] = page["next"]
