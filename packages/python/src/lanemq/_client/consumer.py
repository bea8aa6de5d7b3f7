"""How a consumer starts and stops: signals, the grace time, and the event loop that it runs in."""

from __future__ import annotations

import asyncio
import contextlib
import faulthandler
import functools
import math
import os
import signal
import socket
import sys
import threading
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future
from typing import Self

from .._base.durations import Duration, seconds
from .._base.runtime import log, new_future, runtime, until
from .._transport.transport import Transport
from .executors import Executor, LoopExecutor, ThreadExecutor
from .message import DEFAULT_GROUP, Ack, Handler, Message, RunIn
from .pools import Slots
from .scheduler import Scheduler

# Time for interrupted handlers to clean up, and then for the last acks.
_CLEANUP_SECONDS = 2.0
# The manual promises that the process ends within ten seconds of the grace time.
_EXIT_SECONDS_MAX = 9.5
# A job that cannot be stopped is returned just before the process exits. Its delay outlasts the wait for that ack.
_ABANDON_SECONDS = 1.0
_ABANDON_DELAY = 3.0


class Consumer(Scheduler):
    """Run it once: with `run()` as the main program, or with `async with` or `await arun()` beside other work."""

    def __init__(
        self,
        transport: Transport,
        queues: Sequence[str],
        route: Callable[[Message], Handler | Ack],
        *,
        group: str,
        concurrency: int,
        grace: Duration,
        result_ttl: int = 3600,
        subscription_mode: str | None = None,
        where: str | None = None,
        batch: int | None = None,
    ) -> None:
        slots = self._divide_slots(queues, concurrency)
        mode = "all" if group == DEFAULT_GROUP else subscription_mode
        super().__init__(transport, slots, route, group, result_ttl, mode, where, batch)
        self._grace = seconds(grace)
        self._ended: Future[None] | None = None
        self._exit: Callable[[int], object] | None = None
        """Ends the process, if the consumer is its main program."""
        self._signals: Counter[str] = Counter()

    def run(self) -> None:
        """Runs until SIGTERM or SIGINT. Exits the process at a second signal, or if a handler cannot be stopped."""
        try:
            self._run(exit_now)
        finally:
            faulthandler.cancel_dump_traceback_later()

    def _run(self, exit_process: Callable[[int], object]) -> None:
        """Once the consumer has stopped, a watchdog limits the time until the process ends."""
        self._exit = exit_process
        with (
            handling_signals(lambda number, _: self._on_signal("handler", number)),
            reading_signals(functools.partial(self._on_signal, "thread")),
            asyncio.Runner() as runner,
        ):
            loop = runner.get_loop()
            main = loop.create_task(self._run_as_main())
            while not main.done():
                try:
                    loop.run_until_complete(asyncio.wait([main]))
                except SystemExit, KeyboardInterrupt:
                    log.exception("a background task tried to exit the worker")
            main.result()

    async def arun(self) -> None:
        """Runs until `stop()`. Cancelling it also stops gracefully."""
        async with self:
            await self._wait()

    async def __aenter__(self) -> Self:
        self._start()
        return self

    async def __aexit__(self, *_: object) -> None:
        self.stop()
        await self._wait()
        if self._error is not None:
            raise self._error

    def _start(self) -> Future[None]:
        if self._ended is not None:
            raise RuntimeError("a worker can run only once: create a new one for each start of the application")
        self._transport.has_consumer = True
        self._io = runtime()
        self._loop_executor = LoopExecutor(self._handler_ended)
        self._executors = self._create_executors()
        self._ended = new_future()
        self._ended.set_running_or_notify_cancel()
        self._io.loop.call_soon_threadsafe(self._io.spawn, self._serve(self._ended))
        return self._ended

    async def _wait(self) -> None:
        assert self._ended is not None
        await asyncio.wrap_future(self._ended)

    async def _run_as_main(self) -> None:
        self._start()
        await self._wait()
        if self._error is not None:
            raise self._error

    def _on_signal(self, source: str, number: int) -> None:
        """Each signal can arrive from both sources."""
        self._signals[source] += 1
        self.stop()
        if self._signals[source] == 2 and self._ended is not None:
            self._io.submit(self._abandon(128 + number))
        elif self._signals[source] >= 2:
            os._exit(128 + number)

    async def _abandon(self, exit_code: int) -> None:
        """Returns the running jobs and exits, from the I/O thread: a handler may be blocking the main thread."""
        assert self._exit is not None
        try:
            self._release_waiting(math.inf)
            for lane in list(self._running.values()):
                if (message := lane.message) is not None:
                    ack = Ack(
                        "retry", "interrupted: shutdown", _ABANDON_DELAY, is_unhandled=self._is_uncounted(message)
                    )
                    self._acks.add(message, ack, lambda _: None)
            await until(lambda: not self._acks, _ABANDON_SECONDS)
        finally:
            self._exit(exit_code)

    async def _serve(self, ended: Future[None]) -> None:
        preparing = self._io.spawn(self._become_ready())
        ticking = self._io.spawn(self._tick())
        try:
            if not self._is_stopping:
                await self._stop_requested.wait()
            preparing.cancel()
            for pool in self._pools:
                pool.stop()
                pool.fetcher.stop()
            if self._exit is not None:
                # It needs no GIL, and also ends the wait for threads and `atexit` handlers that tasks have left behind.
                with contextlib.suppress(OSError, ValueError, OverflowError, RuntimeError):
                    faulthandler.dump_traceback_later(self._grace + _EXIT_SECONDS_MAX, file=2, exit=True)
            await self._shut_down()
            if self._exit is not None and self._running:
                await self._abandon(1)
        finally:
            ended.set_result(None)
        # In an application that lives on, a thread that has not stopped keeps its lane.
        if self._running:
            await until(lambda: not self._running and not self._acks, math.inf)
        ticking.cancel()
        self._acks.close()
        for executor in self._executors.values():
            executor.close()

    async def _become_ready(self) -> None:
        try:
            await self._prepare()
        except Exception as error:
            self._fail(error)
        else:
            self._is_ready = True
            self._schedule()

    async def _shut_down(self) -> None:
        log.info("stopping; %d running jobs have %g s to finish", len(self._running), self._grace)
        self._release_waiting(math.inf)
        await until(lambda: not self._running and not self._acks, self._grace)
        for lane in list(self._running.values()):
            self._interrupt(lane, "shutdown")
        await until(lambda: not self._running, _CLEANUP_SECONDS)
        await until(lambda: not self._acks, _CLEANUP_SECONDS)
        await asyncio.gather(*(pool.fetcher.close() for pool in self._pools))
        await until(lambda: not self._acks, _CLEANUP_SECONDS / 4)
        for lane in self._running.values():
            log.error("%s is still running; once it or this process ends, it may be delivered again", lane.message)

    # What a task worker overrides

    def _divide_slots(self, queues: Sequence[str], concurrency: int) -> list[Slots]:
        return [Slots(concurrency, queues)]

    def _create_executors(self) -> dict[RunIn, Executor]:
        return {"loop": self._loop_executor, "thread": ThreadExecutor(self._handler_ended)}

    async def _prepare(self) -> None:
        """Runs before the first pop."""


@contextlib.contextmanager
def handling_signals(handle: Callable[[int, object], None]) -> Iterator[None]:
    """Handles SIGTERM and SIGINT, but not in a process that a task forks: `multiprocessing` could not terminate it."""
    is_main = threading.current_thread() is threading.main_thread()
    previous = {number: signal.signal(number, handle) for number in (signal.SIGTERM, signal.SIGINT) if is_main}

    def restore() -> None:
        while previous:
            signal.signal(*previous.popitem())

    if sys.platform != "win32":
        os.register_at_fork(after_in_child=restore)
    try:
        yield
    finally:
        restore()


@contextlib.contextmanager
def reading_signals(handle: Callable[[int], None]) -> Iterator[None]:
    """Reports SIGTERM and SIGINT in a thread. Python runs no signal handler while its main thread is in native code."""
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    reader, writer = socket.socketpair()
    writer.setblocking(False)
    previous = [signal.set_wakeup_fd(writer.fileno())]

    def read() -> None:
        with reader:
            while number := reader.recv(1):
                if number[0] in (signal.SIGTERM, signal.SIGINT):
                    handle(number[0])

    def restore() -> None:
        if previous:
            signal.set_wakeup_fd(previous.pop())
            writer.close()

    if sys.platform != "win32":
        os.register_at_fork(after_in_child=restore)
    threading.Thread(target=read, name="lanemq-signals", daemon=True).start()
    try:
        yield
    finally:
        restore()


def flush_output() -> None:
    for stream in (sys.stdout, sys.stderr):
        with contextlib.suppress(Exception):
            stream.flush()


def exit_now(code: int) -> None:
    flush_output()
    os._exit(code)
