"""Runs the handlers for final failures.

Only the DLQ knows of every final failure, whoever caused it. So workers read it, and enqueue one job per dead letter in
a queue of their own. The TypeScript worker uses the same names, keys and payloads.
"""

from __future__ import annotations

import asyncio
import contextlib
import inspect
from collections import deque
from collections.abc import AsyncIterator, Callable
from datetime import datetime
from typing import Any
from urllib.parse import urlencode

from .._base.clock import monotonic
from .._base.drivers import run_blocking
from .._base.runtime import log
from .._client.client import Client
from .._client.message import DEFAULT_GROUP
from .._client.push import Push
from .._tasks.errors import Failure
from .._tasks.job import Job
from .._tasks.queue import Queue
from .._values.job_format import SEPARATOR, escape_account
from .expired_jobs import ExpirySweeper, find_expired
from .failure_cursors import CURSOR_LAG_SECONDS, FailureCursors

QUEUE_SUFFIX = ".on-failure"
TASK_SUFFIX = ".on_failure"
_SWEEP_SECONDS = 5.0
_SWEEP_SECONDS_MIN = 1.0
WHOLE_APP = "lanemq:app"
"""Stands for the app among the tasks that have a handler. Its handler hears of every dead letter."""
_PAGE_ROWS = 200


def _dlq_route(queue: str, **query: object) -> str:
    return f"/api/v1/dlq?{urlencode({'queue': queue, 'consumerGroup': DEFAULT_GROUP, **query})}"


async def _pages(client: Client, queue: str, filters: dict[str, str]) -> AsyncIterator[list[dict[str, Any]]]:
    """Newest first. It pages by time, because a redrive or purge would shift the offsets."""
    offset = 0
    while True:
        response = await client.arequest("GET", _dlq_route(queue, **filters, limit=_PAGE_ROWS, offset=offset))
        rows = response["messages"]
        yield rows
        if not rows or offset + len(rows) >= response["total"]:
            return
        oldest = rows[-1]["failedAt"]
        offset = (offset if oldest == filters.get("to") else 0) + sum(row["failedAt"] == oldest for row in rows)
        filters = filters | {"to": oldest}


async def _find(queue: Queue, letter_id: str, partition: str, failed_at: str) -> dict[str, Any] | None:
    # The time of a dead letter changes if the broker's clock is corrected.
    for times in ({"from": failed_at, "to": failed_at}, {}):
        async for rows in _pages(queue.app.client, queue.name, {"partition": partition, **times}):
            if found := next((row for row in rows if row["id"] == letter_id), None):
                return found
    log.info("the dead letter %s of queue %r is gone, so its on_failure handler does not run", letter_id, queue.name)
    return None


def _failure_of(queue: Queue, row: dict[str, Any]) -> Failure:
    job = Job(queue.name, row, lambda *_: None)
    task = queue._by_name.get(job.task or "")
    args = job.data.get("args", {}) if isinstance(job.data, dict) else {}
    if task is not None:
        # A validator can raise anything.
        with contextlib.suppress(Exception):
            args = task._arguments_by_name(task._signature.decode_arguments(job.data))
    return Failure(
        id=task._id_of(job) if task else job.id,
        task=job.task or "",
        account=job.account,
        args=args if isinstance(args, dict) else {},
        error=row["errorMessage"] or "",
        failed_at=datetime.fromisoformat(row["failedAt"]),
    )


def failure_task(queue: Queue, handler: Callable[[Failure], object]) -> Callable[..., Any]:
    """The function of the task that calls a handler. Its job has only a reference, so erasure need not find it.

    The reference has an `offset` if the job has expired, and otherwise names a dead letter.
    """

    async def find(id: str, partition: str, failed_at: str, offset: int | None) -> dict[str, Any] | None:
        if offset is None:
            return await _find(queue, id, partition, failed_at)
        row = await find_expired(queue, id, partition, offset)
        return row and row | {"errorMessage": "the job has expired", "failedAt": failed_at}

    async def in_loop(id: str, partition: str, failed_at: str, offset: int | None = None) -> None:
        if row := await find(id, partition, failed_at, offset):
            await finish(handler(_failure_of(queue, row)))

    def in_thread(id: str, partition: str, failed_at: str, offset: int | None = None) -> Any:
        row = run_blocking(find(id, partition, failed_at, offset))
        value = row and handler(_failure_of(queue, row))
        return finish(value) if inspect.isawaitable(value) else None

    async def finish(work: Any) -> None:
        await work

    return in_loop if inspect.iscoroutinefunction(handler) else in_thread


class Sweeper:
    """Enqueues a handler's job for each new dead letter of a queue. The job's key deduplicates it among workers.

    Each task has a cursor, because workers may know different tasks. It is the time of the newest dead letter that is
    known to have its job.
    """

    def __init__(self, queue: Queue, tasks: list[str]) -> None:
        self._client = queue.app.client
        self._queue = queue.name
        self._tasks = tasks
        target = queue.name + QUEUE_SUFFIX
        self._stored = FailureCursors(self._client, target)
        self._expiries = ExpirySweeper(self._client, queue.name, target) if WHOLE_APP in tasks else None
        self._cursors: dict[str, str] = {}
        self._newest: deque[tuple[float, str]] = deque()
        """When each recent sweep had seen its newest dead letter, and that one's time."""
        self._pushed: set[str] = set()
        self._wanted = asyncio.Event()

    def wake(self) -> None:
        self._wanted.set()

    async def run(self, hints: Callable[[], dict[str, dict[str, Any]]]) -> None:
        has_failed, idle_mark = False, None
        while True:
            mark = hints().get(self._queue, {}).get("deadLetterMark")
            is_due = mark is None or mark != idle_mark or self._wanted.is_set()
            self._wanted.clear()
            try:
                if is_due:
                    idle_mark = None if await self._sweep_dead_letters() else mark
                if self._expiries is not None:
                    await self._expiries.sweep(hints().get(self._queue))
                has_failed = False
            except Exception as error:
                if not has_failed:
                    log.error("on_failure handlers of queue %r are delayed: %s", self._queue, error)
                has_failed = True
            await asyncio.sleep(_SWEEP_SECONDS_MIN)
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self._wanted.wait(), _SWEEP_SECONDS - _SWEEP_SECONDS_MIN)

    async def sweep(self) -> None:
        await self._sweep_dead_letters()
        if self._expiries is not None:
            await self._expiries.sweep()

    async def _sweep_dead_letters(self) -> bool:
        """False if there was nothing to do."""
        if not self._cursors:
            await self._read_cursors()
        # With a filter, the broker would compare every dead letter of the queue.
        rows = (await self._client.arequest("GET", _dlq_route(self._queue, limit=1)))["messages"]
        if not rows or rows[0]["failedAt"] <= min(self._cursors.values()):
            return False
        now, done = monotonic(), ""
        while self._newest and self._newest[0][0] <= now - CURSOR_LAG_SECONDS:
            done = self._newest.popleft()[1]
        await self._read_cursors()
        await self._push_jobs()
        self._newest.append((now, rows[0]["failedAt"]))
        for task, cursor in self._cursors.items():
            if cursor < done:
                await self._stored.write(task, done)
                self._cursors[task] = done
        return True

    async def _push_jobs(self) -> None:
        pushed: set[str] = set()
        async for rows in _pages(self._client, self._queue, {"from": min(self._cursors.values())}):
            pushes = []
            for row in rows:
                for task in (Job(self._queue, row, lambda *_: None).task, WHOLE_APP):
                    if task in self._cursors and row["failedAt"] > self._cursors[task]:
                        pushed.add(key := f"{row['id']}:app" if task == WHOLE_APP else row["id"])
                        if key not in self._pushed:
                            pushes.append(self._push_of(task, key, row))
            await self._client.apush_many(pushes)
        self._pushed = pushed

    def _push_of(self, task: str, key: str, row: dict[str, Any]) -> Push:
        args = {"id": row["id"], "partition": row["partition"], "failed_at": row["failedAt"]}
        payload = {"task": task + TASK_SUFFIX, "args": args}
        return Push(self._queue + QUEUE_SUFFIX, payload, partition=f"{escape_account(None)}{SEPARATOR}{key}", key=key)

    async def _read_cursors(self) -> None:
        self._cursors = {task: await self._stored.read(task) for task in self._tasks}
