"""The worker: a consumer that applies an app's declarations, and runs each job's task."""

from __future__ import annotations

import asyncio
import random
import time
from collections.abc import Awaitable, Callable, Sequence
from typing import TYPE_CHECKING, TypeVar

from ._app import App, Queue
from ._consumer import Consumer
from ._errors import LaneError
from ._executors import Executor
from ._jobs import Job
from ._message import DEFAULT_GROUP, Ack, Handler, Message, RunIn
from ._processes import ProcessExecutor, import_path
from ._runtime import log
from ._values import Duration, seconds

if TYPE_CHECKING:
    from aiohttp import web

T = TypeVar("T")

LOG_FORMAT = "%(asctime)s %(levelname)s %(name)s: %(message)s"
_UNKNOWN_TASK_DELAY_MAX = 5.0
_UNHEALTHY_BLOCK_SECONDS = 30.0


class Worker(Consumer):
    """Runs the tasks of an app, in all its queues or in those named.

    `concurrency` is the number of jobs at a time, and `grace` how long they may go on after a stop. A job whose task is
    unknown waits for a newer worker for `unknown_task_wait`. With `health_port`, it serves `/health`.
    """

    _message_type = Job
    _is_in_child = False

    def __init__(
        self,
        app: App,
        *,
        queues: Sequence[str] | None = None,
        concurrency: int = 10,
        grace: Duration = 25,
        unknown_task_wait: Duration = "15m",
        health_port: int | None = None,
        health_host: str = "127.0.0.1",
    ) -> None:
        served = [name for name, queue in app.queues.items() if queue.tasks]
        names = served if queues is None else [queues] if isinstance(queues, str) else list(dict.fromkeys(queues))
        if not names:
            raise ValueError("the app has no tasks: import the modules that declare them")
        if unknown := set(names) - set(served):
            raise ValueError(f"the app has no tasks in a queue {min(unknown)!r}, only in: {', '.join(served)}")
        super().__init__(
            app.client._transport, names, self._find_task, group=DEFAULT_GROUP, concurrency=concurrency, grace=grace
        )
        self._queues = {name: app.queues[name] for name in names}
        self._unknown_task_wait = seconds(unknown_task_wait)
        self._unknown_since: dict[str, float] = {}
        self._health_address = (health_host, health_port)
        self._health_server: web.BaseRunner | None = None
        for queue in self._queues.values():
            self._result_ttls[queue.name] = queue._forget_seconds
            for task in queue.tasks.values():
                task._check(is_cron=task.name in queue._crons)
                if task._handler.run_in == "process":
                    import_path(task._handler)

    def _create_executors(self) -> dict[RunIn, Executor]:
        return {**super()._create_executors(), "process": ProcessExecutor(self._handler_ended)}

    def _find_task(self, message: Message) -> Handler | Ack:
        assert isinstance(message, Job)
        name = message.task
        if name is None:
            return Ack("dlq", 'not a job: the payload must be {"task": NAME, "args": {...}}')
        if task := self._queues[message.queue].tasks.get(name):
            return task._handler
        # Deliveries measure the wait. The job's age would also count its delay and its time in the backlog.
        delay = min(_UNKNOWN_TASK_DELAY_MAX, self._unknown_task_wait / 4)
        # They include those to workers that know the task, so this worker must also have missed it for that long.
        now = time.monotonic()
        missed_for = now - self._unknown_since.setdefault(name, now)
        if min((message.attempt - 1) * delay, missed_for) >= self._unknown_task_wait:
            return Ack("dlq", f"no worker knows the task {name!r}")
        if message.attempt == 1:
            log.warning("%s is unknown here, and waits for another worker", message)
        return Ack("retry", f"a worker does not know the task {name!r}", delay * random.uniform(0.9, 1.1))

    async def _prepare(self) -> None:
        if self._is_in_child:
            raise RuntimeError('a task\'s process cannot run a worker: start it under `if __name__ == "__main__"`')
        await self._serve_health()
        for queue in self._queues.values():
            await self._declare(queue)
        tasks = "; ".join(f"{name}: {', '.join(queue.tasks)}" for name, queue in self._queues.items())
        log.info("the worker is ready, with %d slots for %s", self._slots, tasks)

    async def _declare(self, queue: Queue) -> None:
        if result_ttl := await self._apply(f"the options of queue {queue.name!r}", queue._apply_options):
            self._result_ttls[queue.name] = result_ttl
        await self._apply(f"the cron jobs of queue {queue.name!r}", queue._apply_crons)

    async def _apply(self, what: str, apply: Callable[[], Awaitable[T]]) -> T | None:
        while True:
            try:
                return await apply()
            except LaneError as error:
                if error.status in (403, 409):
                    log.warning("%s were not applied, and the worker goes on without them: %s", what, error)
                    return None
                if not error.retriable:
                    raise
                log.warning("the broker is unavailable, and the worker keeps trying: %s", error)
                await asyncio.sleep(1)

    async def _shut_down(self) -> None:
        await super()._shut_down()
        if self._health_server is not None:
            await self._health_server.cleanup()

    @property
    def problem(self) -> str | None:
        """Why the worker is not healthy, or None. `/health` then responds with 503."""
        if self._error is not None or (self._ended is not None and self._ended.done()):
            return "it has stopped"
        if not self._is_ready:
            return "it is starting"
        if self._fetcher.outage is not None:
            return "the broker is unavailable"
        if self._loop_executor.blocked_for(time.monotonic()) > _UNHEALTHY_BLOCK_SECONDS:
            return "its event loop is blocked"
        return None

    async def _serve_health(self) -> None:
        host, port = self._health_address
        if port is None:
            return
        from aiohttp import web

        async def respond(request: web.BaseRequest) -> web.Response:
            if request.path != "/health":
                return web.Response(status=404)
            problem = self.problem
            body = {"healthy": problem is None, "problem": problem, "running": len(self._running)}
            return web.json_response(body, status=503 if problem else 200)

        self._health_server = web.ServerRunner(web.Server(respond, access_log=None), shutdown_timeout=1)
        await self._health_server.setup()
        await web.TCPSite(self._health_server, host, port).start()
        log.info("serving http://%s:%d/health", host, self._health_server.addresses[0][1])
