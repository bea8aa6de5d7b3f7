"""The worker: a consumer that applies an app's declarations, and runs each job's task."""

from __future__ import annotations

import asyncio
import contextlib
import json
import logging
import math
import re
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import Future
from typing import Any

from .._base.clock import monotonic
from .._base.durations import Duration, seconds
from .._base.errors import LaneError
from .._base.runtime import log
from .._client.consumer import Consumer
from .._client.executors import Executor
from .._client.leases import Lane
from .._client.message import DEFAULT_GROUP, Ack, Handler, Message, RunIn
from .._client.pools import Slots
from .._steps.job_log import Appender
from .._steps.parents import PARENT_HEADER, Parents
from .._steps.step_runner import Rules
from .._tasks.app import App
from .._tasks.job import Job
from .._tasks.queue import FORGET_SECONDS_DEFAULT, Queue
from .._tasks.task import Task, TaskHandler
from .._values.job_options import run_options_fault
from .child_sweep import ChildSweep
from .crash_trials import CrashTrials
from .crons import Crons
from .declarations import check_kind, declare_crons, declare_options
from .expired_jobs import EXPIRY_TASK
from .failures import QUEUE_SUFFIX, TASK_SUFFIX, WHOLE_APP, Sweeper, failure_task
from .health_server import Page, serve_pages
from .heartbeat import Heartbeat
from .job_lines import JobOutcome, job_log, log_finished
from .late_jobs import LateJobs
from .metrics import CONTENT_TYPE, Metrics, TaskKey
from .orphans import killing_orphans
from .processes import ProcessExecutor, import_path
from .unknown_tasks import UnknownJobs

LOG_FORMAT = "%(asctime)s %(levelname)s %(name)s: %(message)s"
_OUTCOMES = {"completed": "succeeded", "failed": "failed", "dlq": "dead", "retry": "retry_later"}
_SIZE_UNITS = {"": 1, "b": 1, "kb": 10**3, "mb": 10**6, "gb": 10**9, "kib": 2**10, "mib": 2**20, "gib": 2**30}
_CHILD_SWEEP_SECONDS = 2.0
_CONCURRENCY_DEFAULT = 10
_HEALTH_HOST_DEFAULT = "127.0.0.1"
_HUNG_SECONDS = 5.0
_UNHEALTHY_BLOCK_SECONDS = 30.0


def _check_tasks(tasks: Sequence[Task[..., Any]]) -> None:
    """Reports all tasks that cannot run at once, since a large application is slow to start."""
    errors = []
    for task in tasks:
        try:
            # The arguments of a Django task's schedule are not the user's.
            task._check(is_cron=task.name in task.queue._crons and not task.queue._crons[task.name].args)
            if task._handler.run_in == "process":
                import_path(task._handler)
        except TypeError as error:
            errors.append(error)
    if errors:
        raise TypeError("\n".join(map(str, errors))) from errors[0].__cause__


class Worker(Consumer):
    """Runs the tasks of an app, in all its queues or in those named.

    `concurrency` is the number of jobs at a time, and `grace` how long they may go on after a stop. A job whose task is
    unknown waits for a newer worker for `unknown_task_wait`. With `health_port`, it serves `/health` and
    `/metrics`. A child process is replaced after `max_tasks_per_child` jobs, or above `max_memory_per_child`.

    `queue_concurrency` gives queues slots of their own, beside the `concurrency` that the others share. With
    `strict_order`, a free shared slot goes to the first of `queues` that has a ready job.

    A child process logs with the worker's configuration, and its startup does not count towards a task's `timeout`.
    """

    _message_type = Job
    _confirms_starts = True
    _is_in_child = False

    def __init__(
        self,
        app: App,
        *,
        queues: Sequence[str] | None = None,
        concurrency: int = _CONCURRENCY_DEFAULT,
        queue_concurrency: Mapping[str, int] | None = None,
        strict_order: bool = False,
        grace: Duration = 25,
        unknown_task_wait: Duration = "15m",
        health_port: int | None = None,
        health_host: str = _HEALTH_HOST_DEFAULT,
        max_tasks_per_child: int | None = None,
        max_memory_per_child: int | str | None = None,
    ) -> None:
        wanted = None if queues is None else [queues] if isinstance(queues, str) else list(dict.fromkeys(queues))
        app._before_worker(wanted or ())
        # By default, `logging.config` disables every logger that exists, and the worker would fail without a word.
        log.disabled = job_log.disabled = False
        served = [name for name, queue in app.queues.items() if _handled_tasks(queue)]
        names = served if wanted is None else wanted
        if not names:
            raise ValueError("the app has no tasks: import the modules that define them, or their handlers")
        if unknown := set(names) - set(served):
            raise ValueError(f"the app has no tasks in a queue {min(unknown)!r}, only in: {', '.join(served)}")
        if max_tasks_per_child is not None and (not isinstance(max_tasks_per_child, int) or max_tasks_per_child < 1):
            raise ValueError(f"max_tasks_per_child must be a whole number of at least 1, got {max_tasks_per_child!r}")
        if not isinstance(strict_order, bool):
            raise TypeError(f"strict_order must be True or False, got {strict_order!r}")
        self._queue_concurrency, self._is_strict = dict(queue_concurrency or {}), strict_order
        if unknown := self._queue_concurrency.keys() - names:
            raise ValueError(f"queue_concurrency names {min(unknown)!r}, but the worker serves: {', '.join(names)}")
        self._queues = {name: app.queues[name] for name in names}
        self._sweepers: dict[str, Sweeper] = {}
        self._failure_queues: set[str] = set()
        for name in names:
            self._add_failure_queue(app.queues[name])
        transport = app.client._transport
        super().__init__(transport, names, self._find_task, group=DEFAULT_GROUP, concurrency=concurrency, grace=grace)
        self._appender = Appender(app.client)
        self._parents = Parents(app.client)
        self._child_sweep = ChildSweep(app.client, self._parents)
        self._app_queues = list(app.queues)
        self._late_jobs = LateJobs()
        self._trials = CrashTrials(app.client, lambda: self._is_stopping)
        self._unknown_jobs = UnknownJobs(seconds(unknown_task_wait))
        self._health_address = (health_host, health_port)
        self._health_server: asyncio.Server | None = None
        self._crons = Crons(app, seconds(unknown_task_wait))
        self._sweeps: list[asyncio.Task[None]] = []
        tasks = [task for queue in self._queues.values() for task in _handled_tasks(queue)]
        self._metrics = Metrics((queue.name, name) for queue in self._queues.values() for name in _handled_names(queue))
        self._heartbeat = Heartbeat(
            transport,
            self._slots,
            self._describe_queues,
            self._restore,
            self._result_limits,
            self._crons.on_heartbeat,
            self._metrics.take_runs,
            lambda: {*self._app_queues, *self._parents.queues},
        )
        self._processes = ProcessExecutor(
            self._handler_ended,
            self._fail,
            max_tasks_per_child or math.inf,
            math.inf if max_memory_per_child is None else _memory_bytes(max_memory_per_child),
            self._metrics.process_exits,
        )
        for queue in self._queues.values():
            self._result_ttls[queue.name] = queue._forget_seconds
        _check_tasks(tasks)
        self._app, self._serves_all = app, wanted is None
        self._declared = self._declarations()
        # Workers of different queues may share their flags.
        handlers = (task._handler for queue in app.queues.values() for task in _handled_tasks(queue))
        if (max_tasks_per_child or max_memory_per_child) and all(each.run_in != "process" for each in handlers):
            option = "max_tasks_per_child" if max_tasks_per_child else "max_memory_per_child"
            raise ValueError(f'{option} needs a task with run_in="process": add that, or remove the limit')
        if health_port is None and health_host != _HEALTH_HOST_DEFAULT:
            raise ValueError("health_host needs a health_port")
        for name, queue in app.queues.items():
            if wanted is None and name not in served and any(task._on_failure for task in queue.tasks.values()):
                remedy = "import one, or if other workers serve that queue, give this one its `queues`"
                raise ValueError(f"on_failure in queue {name!r} runs only beside a handler of a task there: {remedy}")
            if name in names and queue._options.get("priority"):
                raise ValueError(f"a worker ignores the priority of queue {name!r}: rank queues with strict_order")

    def _declarations(self) -> set[str]:
        """What the worker reads only when it is created."""
        queues = [each for name, each in self._app.queues.items() if self._serves_all or name in self._queues]
        tasks = [task for queue in queues for task in queue.tasks.values()]
        handlers = {f"the failure handler of task {task.name!r}" for task in tasks if task._on_failure}
        if self._app._on_failure:
            handlers.add("the failure handler of the app")
        return {f"queue {task.queue.name!r}" for task in tasks if task._has_handler} | handlers

    def _start(self) -> Future[None]:
        if late := self._declarations() - self._declared:
            raise RuntimeError(f"{min(late)} was declared after the worker was created: declare it first")
        ended = super()._start()
        self._app._serving[self] = (self._queues.keys(), self._serves_all)
        ended.add_done_callback(lambda _: self._app._serving.pop(self))
        return ended

    def _add_failure_queue(self, queue: Queue) -> None:
        handlers = {name: task._on_failure for name, task in queue._by_name.items() if task._on_failure is not None}
        if queue.app._on_failure is not None:
            handlers[WHOLE_APP] = queue.app._on_failure
        if not handlers:
            return
        failures = Queue(queue.app, queue.name + QUEUE_SUFFIX)
        if failures.name in queue.app.queues:
            failures._options = queue.app.queues[failures.name]._options
        for name, handler in handlers.items():
            failures.task(name=name + TASK_SUFFIX)(failure_task(queue, handler))
        if WHOLE_APP in handlers:
            failures.task(name=EXPIRY_TASK)(failure_task(queue, handlers[WHOLE_APP]))
        self._queues[failures.name] = failures
        self._failure_queues.add(failures.name)
        self._sweepers[queue.name] = Sweeper(queue, list(handlers))

    def _run(self, exit_process: Callable[[int], object]) -> None:
        with killing_orphans():
            super()._run(exit_process)

    def _divide_slots(self, queues: Sequence[str], concurrency: int) -> list[Slots]:
        def slots(count: int, names: list[str]) -> Slots:
            ranked = []
            for name in names:
                ranked += [name + QUEUE_SUFFIX, name] if name in self._sweepers else [name]
            return Slots(count, ranked, self._is_strict)

        own = [slots(count, [name]) for name, count in self._queue_concurrency.items()]
        shared = slots(concurrency, [name for name in queues if name not in self._queue_concurrency])
        if not shared.queues and concurrency != _CONCURRENCY_DEFAULT:
            raise ValueError(
                "concurrency limits only the queues without a queue_concurrency, and there is none: remove it"
            )
        return [shared, *own] if shared.queues else own

    def _create_executors(self) -> dict[RunIn, Executor]:
        return {**super()._create_executors(), "process": self._processes}

    def _find_task(self, message: Message) -> Handler | Ack:
        assert isinstance(message, Job)
        name = message.task
        if name is None:
            return Ack("dlq", 'not a job: the payload must be {"task": NAME, "args": {...}}')
        task = self._queues[message.queue]._by_name.get(name)
        if task is not None and task._has_handler:
            if fault := run_options_fault(message.headers):
                return Ack("dlq", fault)
            queue_limit = self._heartbeat.retry_limits.get(message.queue)
            message._wire["retryLimit"] = task._handler.retry_policy.limit_of(message, queue_limit)
            message._appender = self._appender
            message._rules = Rules(task._handler.caught_errors, task._handler.timeout_of(message))
            self._late_jobs.set_deadline(message)
            return task._handler
        self._metrics.unknown_jobs[message.queue] += 1
        # An on_failure handler runs at least once, however long its workers are away.
        may_dead_letter = message.queue not in self._failure_queues
        return self._unknown_jobs.decide(message, monotonic(), may_dead_letter=may_dead_letter)

    def _start_handler(self, lane: Lane, message: Message) -> None:
        if PARENT_HEADER in message.headers or message.attempt > 1 or not self._trials.admit_at_once(message):
            self._io.spawn(self._start_after_reads(lane, message))
        else:
            super()._start_handler(lane, message)

    async def _start_after_reads(self, lane: Lane, message: Message) -> None:
        ack = await self._parents.check(message) if PARENT_HEADER in message.headers else None
        if ack is None:
            assert isinstance(lane.handler, TaskHandler)
            ack = await self._admit(lane.handler, message)
        if ack is None and message._stop_reason is None and not self._is_stopping:
            lane.started_at = monotonic()
            super()._start_handler(lane, message)
        else:
            self._handler_ended(message, ack or Ack("retry", is_unhandled=True))

    async def _admit(self, handler: TaskHandler, message: Message) -> Ack | None:
        """The ack of a job that must not run again."""
        crashes = 0
        if message.attempt > 1:
            message._wire["failures"] = await handler.retry_policy.failures_of(self._transport, message)
            if message.attempt >= handler.max_crashes:
                crashes = await handler.retry_policy.crashes_of(self._transport, message)
        if await self._trials.admit(message, crashes, handler.max_crashes):
            return None
        runs = "1 run" if crashes == 1 else f"{crashes} runs"
        return Ack("dlq", f"its worker crashed or froze in {runs}, the limit of the task's max_crashes")

    async def _before_acks(self, acks: Iterable[tuple[Message, Ack]]) -> None:
        await self._parents.before_acks(acks)

    def _observe(self, handler: Handler, message: Message, ack: Ack, seconds: float) -> None:
        assert isinstance(message, Job)
        self._trials.leave(message)
        if ack.is_unhandled:
            self._late_jobs.note_return(message)
        outcome = "interrupted" if ack.is_interrupted or ack.is_unhandled else _OUTCOMES[ack.effect]
        if ack.waits:
            outcome = "suspended"
        has_timed_out = message._stop_reason == "timeout" and outcome != "succeeded"
        self._metrics.observe((message.queue, str(message.task)), outcome, seconds, has_timed_out=has_timed_out)
        message._run_seconds = seconds
        if message._stop_reason == "cancelled":
            self._log_finished(message, "cancelled")
        elif outcome in ("succeeded", "dead"):
            self._log_finished(message, "failed" if outcome == "dead" else "succeeded")

    def _log_finished(self, job: Job, outcome: JobOutcome) -> None:
        if job_log.isEnabledFor(logging.INFO) and not job._is_logged:
            job._is_logged = True
            task = self._queues[job.queue]._by_name.get(job.task or "")
            log_finished(job, task._id_of(job) if task else job.id, outcome, job._run_seconds)

    def _dead_lettered(self, message: Message) -> None:
        assert isinstance(message, Job)
        # The job may have had no run, or `maxDeliveries` may have ended its retries.
        self._log_finished(message, "failed")
        self._parents.dead_lettered(message)
        if message.queue in self._sweepers:
            self._sweepers[message.queue].wake()

    async def _prepare(self) -> None:
        if self._is_in_child:
            raise RuntimeError('a task\'s process cannot run a worker: start it under `if __name__ == "__main__"`')
        await self._serve_health()
        handlers = [task._handler for queue in self._queues.values() for task in _handled_tasks(queue)]
        if in_children := [each for each in handlers if self._executors[each.run_in] is self._processes]:
            await self._processes.preload(in_children)
        for queue in self._queues.values():
            await check_kind(queue)
            await self._declare(queue)
        await self._heartbeat.start()
        self._start_sweeps()
        tasks = "; ".join(
            f"{name}: {', '.join(task.name for task in _handled_tasks(queue))}" for name, queue in self._queues.items()
        )
        log.info("the worker is ready, with %d slots for %s", self._slots, tasks)

    def _start_sweeps(self) -> None:
        self._sweeps = [
            self._io.spawn(sweeper.run(lambda: self._heartbeat.hints)) for sweeper in self._sweepers.values()
        ]
        self._sweeps.append(self._io.spawn(self._sweep_children()))
        self._sweeps.append(self._io.spawn(self._crons.run()))

    async def _sweep_children(self) -> None:
        while True:
            await asyncio.sleep(_CHILD_SWEEP_SECONDS)
            jobs = [lane.message for lane in self._running.values() if lane.message is not None]
            checks = [self._parents.interrupt_if_abandoned(job) for job in jobs if PARENT_HEADER in job.headers]
            empty = [name for name, hint in self._heartbeat.hints.items() if not hint["hasChildren"]]
            # The fetchers report an outage.
            sweep = self._child_sweep.sweep(self._app_queues, takes_turns=True, empty=empty)
            await asyncio.gather(sweep, *checks, return_exceptions=True)

    def _describe_queues(self) -> list[dict[str, Any]]:
        running = Counter(queue for queue, _ in self._count_running().elements())
        return [
            {
                "queue": name,
                "tasks": _handled_names(queue),
                "crons": list(queue._crons),
                "unknownTasks": self._unknown_jobs.sample(name),
                "running": running[name],
            }
            for name, queue in self._queues.items()
        ]

    async def _restore(self, name: str) -> None:
        if self._is_stopping:
            return
        log.warning("queue %r was deleted and created again, so its options are applied again", name)
        try:
            await self._declare(self._queues[name])
        except (LaneError, ValueError) as error:
            self._fail(error)

    async def _declare(self, queue: Queue) -> None:
        await self._declare_options(queue)
        await declare_crons(queue, self._crons)

    async def _declare_options(self, queue: Queue) -> None:
        options = await declare_options(queue)
        self._result_ttls[queue.name] = int(options.get("forgetAfterSeconds") or FORGET_SECONDS_DEFAULT)
        if options.get("maxDeliveries"):
            self._limited_deliveries.add(queue.name)
        has_dlq = options.get("deadLetterQueue", True) or options.get("dlqAfterMaxRetries", True)
        if queue.name in self._sweepers and not has_dlq:
            raise ValueError(f"on_failure needs the dead letters of queue {queue.name!r}: set deadLetterQueue to True")

    async def _shut_down(self) -> None:
        for sweep in self._sweeps:
            sweep.cancel()
        await super()._shut_down()
        await self._heartbeat.stop()
        if self._health_server is not None:
            self._health_server.close()
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(self._processes.retire_idle(), 1.5)

    def _count_running(self, *, only_hung: bool = False) -> Counter[TaskKey]:
        counts: Counter[TaskKey] = Counter()
        stopped_before = monotonic() - _HUNG_SECONDS
        for lane in list(self._running.values()):
            message = lane.message
            if isinstance(message, Job) and (not only_hung or (message._stopped_at or math.inf) < stopped_before):
                counts[message.queue, str(message.task)] += 1
        return counts

    def metrics(self) -> str:
        """What `/metrics` serves, in Prometheus's text format."""
        hung = self._count_running(only_hung=True)
        return self._metrics.render(self._count_running(), hung, self._slots, self.problem is None)

    @property
    def problem(self) -> str | None:
        """Why the worker is not healthy, or None. `/health` then responds with 503."""
        if self._error is not None or (self._ended is not None and self._ended.done()):
            return "it has stopped"
        if not self._is_ready:
            return "it is starting"
        if any(pool.fetcher.outage for pool in self._pools):
            return "the broker is unavailable"
        if self._loop_executor.blocked_for(monotonic()) > _UNHEALTHY_BLOCK_SECONDS:
            return "its event loop is blocked"
        hung = Counter(self._pool_of[queue] for queue, _ in self._count_running(only_hung=True).elements())
        if any(count >= pool.slots.count for pool, count in hung.items()):
            return "all its slots are held by hung jobs"
        return None

    async def _serve_health(self) -> None:
        host, port = self._health_address
        if port is not None:
            pages = {"/health": self._health_page, "/metrics": lambda: Page(200, CONTENT_TYPE, self.metrics())}
            self._health_server = await serve_pages(host, port, pages)

    def _health_page(self) -> Page:
        problem = self.problem
        body = {"healthy": problem is None, "problem": problem, "running": len(self._running)}
        return Page(503 if problem else 200, "application/json; charset=utf-8", json.dumps(body))


def _handled_tasks(queue: Queue) -> list[Task[..., Any]]:
    return [task for task in queue.tasks.values() if task._has_handler]


def _handled_names(queue: Queue) -> list[str]:
    """Former names too."""
    return [name for name, task in queue._by_name.items() if task._has_handler]


def _memory_bytes(size: int | str) -> float:
    parts = re.fullmatch(r"(\d+(?:\.\d+)?)\s*([a-z]*)", str(size).lower())
    value = float(parts[1]) * _SIZE_UNITS.get(parts[2], 0) if parts else 0
    # A small number is probably in KiB, as in Celery, and would replace the process after every job.
    if value < 2**20:
        raise ValueError(f"max_memory_per_child must be at least 1 MiB, in bytes or as in '512MiB', got {size!r}")
    return value
