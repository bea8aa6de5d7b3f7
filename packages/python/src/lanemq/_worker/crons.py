"""Schedules an app's cron jobs, and stops those that its code no longer has. The TypeScript worker does the same.

A cron job's timer names the tasks of the app that has declared it. A worker cancels the timer only if:
- it has at least half of the others, so it is a later version of that app, and not a worker for other tasks;
- nobody has declared the timer since the worker started, so it is not the old side of a rolling deploy;
- no live worker has had the cron job during a whole wait, in which this worker could always reach the broker.
"""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
from collections.abc import Iterator
from dataclasses import dataclass

from .._base.clock import monotonic
from .._base.errors import LaneError
from .._base.runtime import log
from .._tasks.app import App
from .._tasks.queue import Queue
from .._tasks.schedules import SCHEDULE_PREFIX, TimerRow, put_timer, read_timer, remove_timer, timer_page

_TASKS_HEADER = "lanemq-cron-tasks"
# Its keys are the queues with cron jobs, since the code may lose a whole queue.
_NAMESPACE = "lanemq-crons"
_KEY_PREFIX = "queue:"
_AFTER_SCHEDULES = "schedule;"
_NAMED_TASKS_MAX = 16
# After a restart of the broker, its list of workers is complete within this time.
_WAIT_SECONDS_MIN = 5.0


def _hash_of(queue: str, task: str) -> str:
    return hashlib.sha256(f"{queue}\n{task}".encode()).hexdigest()[:8]


def _former_crons(queue: Queue) -> list[str]:
    """Their timers must go, or a renamed cron job would run twice."""
    return [former for name in queue._crons for former in queue.tasks[name]._former_names]


@contextlib.contextmanager
def _unless_forbidden() -> Iterator[None]:
    try:
        yield
    except LaneError as error:
        if error.status != 403:
            raise


@dataclass
class _Other:
    """A cron job that this code lacks."""

    row: TimerRow
    seen_at: float
    """When a worker last had it."""


class Crons:
    """Runs on the I/O thread."""

    def __init__(self, app: App, wait: float) -> None:
        self._app = app
        self._wait = max(wait, _WAIT_SECONDS_MIN)
        tasks = [task for queue in app.queues.values() for task in queue.tasks.values() if task._has_handler]
        self._tasks = sorted(
            _hash_of(task.queue.name, name) for task in tasks for name in (task.name, *task._former_names)
        )
        self._scheduled: dict[str, Queue] = {}
        self._others: list[_Other] | None = None
        self._contact_at = self._former_checked_at = monotonic()
        self._contact = asyncio.Event()
        self._was_cut_off = False

    async def schedule(self, queue: Queue, *, only_missing: bool = False) -> None:
        client = self._app.client
        for name, cron in queue._crons.items():
            job = cron.job()
            if only_missing and await read_timer(client, queue.name, name, job.partition):
                continue
            others = [each for each in self._tasks if each != _hash_of(queue.name, name)]
            job.headers[_TASKS_HEADER] = " ".join(others[:_NAMED_TASKS_MAX])
            await put_timer(client, name, job, cron.when, is_spread=bool(queue._options.get("spread")))
        for former in _former_crons(queue):
            await remove_timer(client, queue.name, former)
        if queue._crons and queue.name not in self._scheduled:
            self._scheduled[queue.name] = queue
            # Without the key, the cron jobs still stop as long as the code declares their queue.
            with contextlib.suppress(LaneError):
                await client.aput(_NAMESPACE, _KEY_PREFIX + queue.name, True, ttl=None, expect=0)

    def on_heartbeat(self) -> None:
        self._was_cut_off |= monotonic() - self._contact_at > max(_WAIT_SECONDS_MIN, self._wait / 2)
        self._contact_at = monotonic()
        self._contact.set()

    async def run(self) -> None:
        while True:
            await self._contact.wait()
            # The fetchers report an outage, and the next sweep tries again.
            with contextlib.suppress(LaneError):
                await self._sweep(self._contact_at)
            await asyncio.sleep(self._wait / 30)
            self._contact.clear()

    async def _sweep(self, now: float) -> None:
        if self._others is None:
            self._others = [each for name in await self._queue_names() for each in await self._find_others(name)]
        if self._was_cut_off:
            for other in self._others:
                other.seen_at = now
            # Another worker may have taken this one for gone.
            for queue in list(self._scheduled.values()):
                await self.schedule(queue, only_missing=True)
            self._was_cut_off = False
        # An old worker that starts during a rolling deploy declares the former name again.
        former = set[tuple[str, str]]()
        if now - self._former_checked_at >= self._wait / 5:
            self._former_checked_at = now
            former = {(queue.name, name) for queue in self._scheduled.values() for name in _former_crons(queue)}
        if not (self._others or former):
            return
        workers = (await self._app.client.arequest("GET", "/api/v1/workers"))["workers"]
        live = {(each["queue"], name) for row in workers for each in row["queues"] for name in each.get("crons", ())}
        for queue_name, name in former - live:
            await remove_timer(self._app.client, queue_name, name)
        for other in list(self._others):
            if (other.row["queue"], other.row["timerKey"]) in live:
                other.seen_at = now
            elif now - other.seen_at >= self._wait:
                await self._stop(other.row)
                self._others.remove(other)

    async def _queue_names(self) -> set[str]:
        names = set(self._app.queues)
        operation = {"op": "getPrefix", "ns": _NAMESPACE, "prefix": _KEY_PREFIX}
        with _unless_forbidden():
            while True:
                page = await self._app.client._call_keys(operation)
                names.update(row["key"].removeprefix(_KEY_PREFIX) for row in page["rows"])
                if not page["truncated"]:
                    break
                operation["after"] = page["nextAfter"]
        return names

    async def _find_others(self, name: str) -> list[_Other]:
        queue = self._app.queues.get(name) or Queue(self._app, name)
        known = {*queue._crons, *(task.name for task in queue.tasks.values() if not task._has_handler)}
        crons: list[TimerRow] = []
        after: str | None = ""
        with _unless_forbidden():
            while after is not None:
                rows, after = await timer_page(self._app.client, name, after)
                crons += [row for row in rows if _TASKS_HEADER in row.get("headers", ())]
                if after and after.startswith(SCHEDULE_PREFIX):
                    after = _AFTER_SCHEDULES
        return [_Other(row, monotonic()) for row in crons if row["timerKey"] not in known]

    async def _stop(self, row: TimerRow) -> None:
        client, queue, name = self._app.client, row["queue"], row["timerKey"]
        timer = await read_timer(client, queue, name, row["partition"])
        if timer is None or _TASKS_HEADER not in timer.get("headers", ()):
            return
        named = row["headers"][_TASKS_HEADER].split() or [_hash_of(queue, name)]
        is_same_app = 2 * sum(each in self._tasks for each in named) >= len(named)
        subject = f"the cron job {name!r} of queue {queue!r}"
        if is_same_app and timer["createdAt"] == row["createdAt"]:
            with _unless_forbidden():
                await client.aunschedule(queue, name, partition=row["partition"])
                log.warning("%s was stopped, since the code no longer has it", subject)
                return
        if is_same_app or queue in self._app.queues:
            log.warning("no worker has %s. To stop it, run: lanemq timers %s --cancel %s", subject, queue, name)
