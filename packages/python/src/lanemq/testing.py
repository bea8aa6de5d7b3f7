"""The pytest plugin. Its `lanemq` fixture gives a test an empty tenant on a real broker, which starts once per run."""

from __future__ import annotations

import asyncio
import base64
import contextlib
import contextvars
import functools
import hmac
import importlib
import json
import os
import re
import secrets
import shlex
import shutil
import subprocess
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from ._base.clock import EventLoop, is_frozen, monotonic
from ._base.drivers import driver
from ._base.durations import Duration, seconds
from ._base.entry_names import Prefix
from ._base.errors import LaneError, Wait
from ._base.runtime import on_io_thread
from ._client.client import Client
from ._client.executors import Executor
from ._client.leases import Lane
from ._client.message import DEFAULT_GROUP, Ack, Message, RunIn
from ._client.push import EncodedJson, Push
from ._django_tests import SharedConnections, write_to_outbox
from ._steps.job_log import JobLog
from ._tasks import outbox
from ._tasks.app import App
from ._tasks.job import Job
from ._tasks.queue import Queue
from ._test_backlog import end_backoff, end_delays, has_runnable_jobs
from ._test_rates import RateLimits
from ._transport.transport import TEST_BROKER
from ._values.encoding import path
from ._worker.worker import Worker

__all__ = ["Drained", "LaneMQ", "broker_command"]

_START_SECONDS = 120
# A few jobs that are only briefly suspended would take turns, and `drain` would never find them all waiting.
_DOUBT_SECONDS = 3600
_SIMULTANEOUS_SECONDS = 1.0


def broker_command() -> list[str]:
    """The command that runs the CLI: `LANEMQ_COMMAND`, that of `lanemq-server`, or `lanemq` on the PATH."""
    if given := os.environ.get("LANEMQ_COMMAND"):
        return shlex.split(given)
    with contextlib.suppress(ModuleNotFoundError):
        return list(importlib.import_module("lanemq_server").command())
    if found := shutil.which("lanemq"):
        return [found]
    raise RuntimeError("no broker was found: install lanemq-server, put lanemq on the PATH, or set LANEMQ_COMMAND")


def _environment(**own: str) -> dict[str, str]:
    """The developer's own settings must not reach the test's broker, nor point its relay at another."""
    return {
        name: value for name, value in os.environ.items() if not name.startswith(("LANEMQ_", "JWT_", "QUEEN_"))
    } | own


@contextlib.contextmanager
def _running(arguments: list[str], environment: dict[str, str], log_file: Path) -> Iterator[subprocess.Popen[bytes]]:
    with log_file.open("wb") as output:
        process = subprocess.Popen(
            [*broker_command(), *arguments], env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output
        )
    try:
        yield process
    finally:
        process.terminate()
        try:
            process.wait(10)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()


@dataclass(frozen=True)
class _Broker:
    url: str
    secret: str
    directory: Path

    def token(self, tenant: str, expires_at: int = 2**32) -> str:
        def encode(part: bytes) -> bytes:
            return base64.urlsafe_b64encode(part).rstrip(b"=")

        # The default expiry is fixed, because a test may freeze the clock.
        claims = {"sub": "pytest", "role": "admin", "tenant": tenant, "exp": expires_at}
        signed = encode(b'{"alg":"HS256"}') + b"." + encode(json.dumps(claims).encode())
        return (signed + b"." + encode(hmac.digest(self.secret.encode(), signed, "sha256"))).decode()


@dataclass(frozen=True)
class Drained:
    """`retried` counts the runs that failed or raised `RetryLater`. `errors` has the text of each dead letter."""

    completed: int
    retried: int
    dead: int
    errors: list[str]


@dataclass
class _Suspension:
    message_id: str
    waits: Sequence[Wait]


class _Suspensions:
    """The suspended jobs of a test, over all its drains."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self._jobs: dict[tuple[str, str], _Suspension] = {}
        """By queue and partition."""
        self._has_news = False
        """A child may have ended since the parents were last woken."""
        self.skipped: dict[str, list[str]] = {}
        """The names of the waits that count as over in a job's next run, by message ID."""

    def changed(self) -> None:
        self._has_news = True

    def record(self, message: Message, ack: Ack) -> None:
        if ack.waits:
            self._jobs[message.queue, message.partition] = _Suspension(message._wire["id"], ack.waits)
        else:
            self._jobs.pop((message.queue, message.partition), None)
            self.changed()

    async def wake(self, queues: list[str], skipped_kinds: set[str]) -> bool:
        """Wakes the parents, or else the jobs whose waits end first. False if there are none."""
        jobs = {lane: job for lane, job in self._jobs.items() if lane[0] in queues}
        lanes = [lane for lane, job in jobs.items() if self._has_news and any(w.kind == "gather" for w in job.waits)]
        self._has_news = False
        waits = [(lane, wait) for lane, job in jobs.items() for wait in job.waits if wait.kind in skipped_kinds]
        if waits and not lanes:
            first_end = min(wait.ends_at for _, wait in waits)
            for lane, wait in waits:
                if wait.ends_at <= first_end + _SIMULTANEOUS_SECONDS:
                    self.skipped.setdefault(jobs[lane].message_id, []).append(wait.name)
                    lanes.append(lane)
        for lane in dict.fromkeys(lanes):
            self._jobs.pop(lane, None)
            try:
                route = path("consumer-groups/{}/queues/{}/partitions/{}/try-now", DEFAULT_GROUP, *lane)
                await self._client.arequest("POST", route)
            except LaneError as error:
                if error.status != 404:
                    raise
        return bool(lanes)


class _DrainingWorker(Worker):
    def __init__(self, app: App, concurrency: int, suspensions: _Suspensions, *, shares_connections: bool) -> None:
        super().__init__(app, concurrency=1 if shares_connections else concurrency, grace=0, unknown_task_wait=0)
        for pool in self._pools:
            pool.fetcher.long_poll_seconds = 0.02
        self._suspensions = suspensions
        self._applies_pauses = False
        self._runs = 0
        self.counts: Counter[str] = Counter()
        self.errors: list[str] = []

    def _create_executors(self) -> dict[RunIn, Executor]:
        """A child process would see neither a test's mocks nor the data of its transaction."""
        executors = super()._create_executors()
        return executors | {"process": executors["thread"]}

    async def _declare(self, queue: Queue) -> None:
        """Leaves out cron jobs, which would make a test depend on the time of day."""
        await self._declare_options(queue)

    def _start_sweeps(self) -> None:
        """`drain` sweeps when the queues are empty."""

    async def sweep(self) -> None:
        for sweeper in self._sweepers.values():
            await sweeper.sweep()
        await self._child_sweep.sweep(self._app_queues, takes_turns=False)

    def _start_handler(self, lane: Lane, message: Message) -> None:
        start = super()._start_handler

        async def skip(names: list[str]) -> None:
            try:
                for name in names:
                    await JobLog(message, self._appender).put(Prefix.SKIPPED.of(name), b"null")
            finally:
                start(lane, message)

        if names := self._suspensions.skipped.pop(message._wire["id"], None):
            self._io.spawn(skip(names))
        else:
            start(lane, message)

    def _ack(self, lane: Lane, message: Message, ack: Ack) -> None:
        assert isinstance(message, Job)
        is_handler = message.queue in self._failure_queues
        if not ack.is_unhandled:
            self._runs += 1
            self._suspensions.record(message, ack)
        if ack.waits:
            if any(wait.early_seconds for wait in ack.waits):
                wake_at = min(wait.wake_at + min(wait.early_seconds, _DOUBT_SECONDS) for wait in ack.waits)
                ack = replace(ack, delay=max(0, wake_at - monotonic()))
            super()._ack(lane, message, ack)
            return
        if not ack.is_unhandled and (ack.effect == "dlq" or not is_handler):
            self.counts[ack.effect] += 1
        if ack.effect == "dlq":
            self.errors.append(str(ack.error))
        super()._ack(lane, message, replace(ack, delay=0) if ack.status in ("failed", "retry") else ack)

    async def activity(self) -> int | None:
        """A number that changes with each job; None while there is work."""
        return self._runs if self._is_ready and not self._leases and not self._parents.unsent else None


class LaneMQ:
    """While a test has this fixture, every client and app of the process and its children uses the test's tenant."""

    def __init__(self, broker: _Broker, stack: contextlib.ExitStack) -> None:
        self.url = broker.url
        self.token = broker.token(f"test-{secrets.token_hex(8)}")
        self.client = Client()
        self._directory = broker.directory
        self._stack = stack
        self._suspensions = _Suspensions(self.client)
        self._relays: dict[str, tuple[subprocess.Popen[bytes], Path]] = {}

    def drain(
        self,
        app: App,
        *,
        delayed: bool = False,
        schedules: bool = False,
        skip_sleeps: bool = False,
        skip_timeouts: bool = False,
        concurrency: int = 1,
        timeout: Duration = 30,
    ) -> Drained:
        """Runs the app's jobs, and those that they enqueue, until none is left. It skips backoff and rate limits.

        Jobs with a delay or a debounce run only with `delayed`. `schedules` first enqueues one run of each schedule and
        cron job. Suspended jobs are left, unless `skip_sleeps` ends their sleeps, or `skip_timeouts` lets their
        `wait_for` time out. Raises TimeoutError after `timeout`.
        """
        # Inside an event loop, Django would give this thread other connections.
        shared = SharedConnections()
        shared.relay()
        # Unlike `asyncio.run`, this does not unset the thread's event loop, which pytest-asyncio may share among tests.
        with shared.lent(), asyncio.Runner(loop_factory=EventLoop if is_frozen() else asyncio.new_event_loop) as runner:
            work = self._drain(
                app, delayed, schedules, _kinds(skip_sleeps, skip_timeouts), concurrency, timeout, shared
            )
            return runner.run(work, context=contextvars.copy_context())

    async def adrain(
        self,
        app: App,
        *,
        delayed: bool = False,
        schedules: bool = False,
        skip_sleeps: bool = False,
        skip_timeouts: bool = False,
        concurrency: int = 1,
        timeout: Duration = 30,
    ) -> Drained:
        """Like `drain`, but runs coroutine tasks in the test's own event loop."""
        return await self._drain(
            app, delayed, schedules, _kinds(skip_sleeps, skip_timeouts), concurrency, timeout, None
        )

    async def _drain(
        self,
        app: App,
        delayed: bool,
        schedules: bool,
        skipped_kinds: set[str],
        concurrency: int,
        timeout: Duration,
        shared: SharedConnections | None,
    ) -> Drained:
        deadline = monotonic() + seconds(timeout)
        self._suspensions.changed()
        shares_connections = bool(shared and shared.connections)
        worker = _DrainingWorker(app, concurrency, self._suspensions, shares_connections=shares_connections)
        async with RateLimits(self.client) as rates, worker:
            for name in list(worker._queues):
                await end_backoff(self.client, name)
            for queue in app.queues.values() if schedules else ():
                await _fire_schedules(queue)
            while not worker._is_stopping:
                before = await on_io_thread(worker.activity())
                if before is not None:
                    if shared is not None:
                        shared.relay()
                    await on_io_thread(worker.sweep())
                is_idle = before is not None and await self._is_empty(list(worker._queues), delayed, rates)
                is_idle = is_idle and before == await on_io_thread(worker.activity())
                if is_idle and not await on_io_thread(self._suspensions.wake(list(worker._queues), skipped_kinds)):
                    break
                if monotonic() > deadline:
                    raise TimeoutError(f"jobs are left after {seconds(timeout):g} s; so far: {dict(worker.counts)}")
                await driver().sleep(0.01)
        counts = worker.counts
        return Drained(counts["completed"], counts["failed"] + counts["retry"], counts["dlq"], worker.errors)

    async def _is_empty(self, queues: list[str], delayed: bool, rates: RateLimits) -> bool:
        for database_url, (relay, log_file) in self._relays.items():
            if relay.poll() is not None:
                raise RuntimeError(f"the relay has ended:\n{log_file.read_text()}")
            status = json.loads(
                await asyncio.to_thread(_cli, "outbox", "status", "-o", "json", DATABASE_URL=database_url)
            )
            if status["backlog"]:
                return False
        for queue in queues:
            if (delayed and await end_delays(self.client, queue)) or await has_runnable_jobs(self.client, queue):
                await rates.lift(queue)
                return False
        return True

    def outbox_schema(self) -> str:
        """The SQL that creates the outbox, as one statement."""
        return _outbox_schema()

    def relay(self, database_url: str) -> None:
        """Runs the relay until the test ends; `drain` then also waits for the outbox. SQLAlchemy's URLs work too."""
        database_url = re.sub(r"^(postgres(?:ql)?)\+\w+://", r"\1://", database_url)
        if database_url not in self._relays:
            environment = _environment(DATABASE_URL=database_url, LANEMQ_URL=self.url, LANEMQ_TOKEN=self.token)
            log_file = self._directory / f"relay-{secrets.token_hex(4)}.log"
            relay = self._stack.enter_context(_running(["outbox", "relay"], environment, log_file))
            self._relays[database_url] = (relay, log_file)


async def _fire_schedules(queue: Queue) -> None:
    runs = [cron.job() for cron in queue._crons.values()]
    async for timer in queue.schedules()._timers():
        payload = EncodedJson(base64.b64decode(timer["payload"]))
        runs.append(Push(queue.name, payload, partition=timer["partition"], headers=timer.get("headers")))
    for run in runs:
        # As with a timer, the key does not have the form that `enqueue` gives.
        run.key = f"run:{run.key}"
    await queue.app.client.apush_many(runs)


def _kinds(skip_sleeps: bool, skip_timeouts: bool) -> set[str]:
    return {kind for kind, is_skipped in (("sleep", skip_sleeps), ("event", skip_timeouts)) if is_skipped}


def _cli(*arguments: str, **variables: str) -> str:
    ran = subprocess.run([*broker_command(), *arguments], env=_environment(**variables), capture_output=True, text=True)
    if ran.returncode != 0 and not ran.stdout:
        raise RuntimeError(f"lanemq {' '.join(arguments)} failed: {ran.stderr}")
    return ran.stdout


@functools.cache
def _outbox_schema() -> str:
    return _cli("outbox", "schema")


@pytest.fixture(scope="session")
def _lanemq_broker(tmp_path_factory: pytest.TempPathFactory) -> Iterator[_Broker]:
    directory = tmp_path_factory.mktemp("lanemq")
    secret = secrets.token_urlsafe(32)
    log_file = directory / "broker.log"
    arguments = ["serve", "--port", "0", "--data", str(directory / "data"), "--auth", "tokens"]
    arguments += ["--segment-bytes", "1MiB", "--disk-full-share", "1", "--max-tenants", "1000000"]
    with _running(
        arguments, _environment(LANEMQ_JWT_SECRET=secret, LANEMQ_ENCRYPTION_KEY=secrets.token_hex(32)), log_file
    ) as process:
        deadline = monotonic() + _START_SECONDS
        while not (found := re.search(r"listening on (http://\S+) ", log_file.read_text())):
            if process.poll() is not None or monotonic() > deadline:
                raise RuntimeError(f"the broker did not start:\n{log_file.read_text()}")
            time.sleep(0.02)
        yield _Broker(found[1], secret, directory)
    shutil.rmtree(directory / "data", ignore_errors=True)


@pytest.fixture(scope="session", autouse=True)
def _lanemq_django_outbox() -> Iterator[None]:
    """Also without the `lanemq` fixture, a Django test can run code that enqueues through the outbox."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(outbox, "write", functools.partial(write_to_outbox, outbox.write))
        yield


@pytest.fixture
def lanemq(_lanemq_broker: _Broker) -> Iterator[LaneMQ]:
    """An empty tenant on a real broker."""
    with pytest.MonkeyPatch.context() as patch, contextlib.ExitStack() as stack:
        fixture = LaneMQ(_lanemq_broker, stack)
        patch.setenv(TEST_BROKER, f"{fixture.url} {fixture.token}")
        patch.setenv("LANEMQ_URL", fixture.url)
        patch.setenv("LANEMQ_TOKEN", fixture.token)
        yield fixture
