"""The thread that does the network I/O of a process's workers.

It has an event loop of its own, so that leases are renewed while the application's loop is blocked.
"""

from __future__ import annotations

import asyncio
import contextvars
import logging
import os
import sys
import threading
from collections import deque
from collections.abc import Callable, Coroutine
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

from .clock import EventLoop

log = logging.getLogger("lanemq")


class Runtime:
    def __init__(self) -> None:
        self.pid = os.getpid()
        self.loop = EventLoop()
        self.loop.set_default_executor(executor_with(in_daemon_thread))
        self.mailbox = Mailbox(self.loop)
        self._tasks: set[asyncio.Task[Any]] = set()
        self._thread = threading.Thread(target=self._run, name="lanemq-io", daemon=True)
        self._thread.start()

    def _run(self) -> None:
        # This frame is never released. So a forked child's garbage collector cannot close the connections that it
        # shares with its parent, and they stay open for `atexit` handlers.
        self.loop.run_forever()

    @property
    def is_current(self) -> bool:
        return threading.get_ident() == self._thread.ident

    def submit[T](self, work: Coroutine[Any, Any, T]) -> Future[T]:
        if sys.is_finalizing():
            work.close()
            raise RuntimeError("the interpreter is shutting down, and LaneMQ's I/O thread has stopped")
        return asyncio.run_coroutine_threadsafe(work, self.loop)

    def spawn[T](self, work: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        """Starts a background task from the I/O thread. The loop itself keeps only weak references to tasks."""
        task = self.loop.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task


def new_future() -> Future[Any]:
    """If gevent is installed, ddtrace has `concurrent.futures` imported anew. asyncio accepts only the new classes."""
    from concurrent.futures import Future

    return Future()


def executor_class() -> type[ThreadPoolExecutor]:
    """The current one, as in `new_future`."""
    from concurrent.futures import ThreadPoolExecutor

    return ThreadPoolExecutor


def executor_with(submit: Callable[..., Future[Any]]) -> ThreadPoolExecutor:
    executor = executor_class()()
    executor.submit = submit  # type: ignore[method-assign]
    return executor


def in_daemon_thread[**P, T](call: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
    """Resolves host names and reads tokens. The standard pool refuses work once the main thread has ended."""
    future: Future[T] = new_future()
    future.set_running_or_notify_cancel()

    def run() -> None:
        try:
            future.set_result(call(*args, **kwargs))
        except BaseException as error:
            future.set_exception(error)

    try:
        threading.Thread(target=run, name="lanemq-lookup", daemon=True).start()
    except RuntimeError:
        # Some versions of Python start no thread during `atexit`.
        run()
    return future


class Mailbox:
    """Like `call_soon_threadsafe`, but wakes the loop once for all calls that are posted before it runs."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._calls: deque[tuple[Callable[..., object], tuple[Any, ...]]] = deque()
        self._is_scheduled = False

    def post(self, call: Callable[..., object], *args: Any) -> None:
        self._calls.append((call, args))
        if not self._is_scheduled:
            self._is_scheduled = True
            # The context of the first caller must not reach the others' calls: it may have a blocking driver.
            self._loop.call_soon_threadsafe(self._deliver, context=contextvars.Context())

    def _deliver(self) -> None:
        self._is_scheduled = False
        for _ in range(len(self._calls)):
            call, args = self._calls.popleft()
            try:
                call(*args)
            except Exception:
                log.exception("internal error")


_runtime: Runtime | None = None
# One lock per process, because a fork can copy a lock that is held.
_locks: dict[int, threading.Lock] = {}


def runtime() -> Runtime:
    """Starts the thread on first use. Compares process IDs, because uWSGI forks without running Python's fork hooks."""
    global _runtime
    pid = os.getpid()
    if _runtime is None or _runtime.pid != pid:
        with _locks.setdefault(pid, threading.Lock()):
            if _runtime is None or _runtime.pid != pid:
                _runtime = Runtime()
    return _runtime


async def on_io_thread[T](work: Coroutine[Any, Any, T]) -> T:
    io = runtime()
    return await (work if io.is_current else asyncio.wrap_future(io.submit(work)))


def is_on_io_thread() -> bool:
    return _runtime is not None and _runtime.is_current and _runtime.pid == os.getpid()


def refuse_on_io_thread() -> None:
    if is_on_io_thread():
        raise RuntimeError("a blocking LaneMQ call cannot run on LaneMQ's I/O thread")


def wait_for[T](work: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine on the I/O thread, and blocks until it ends."""
    refuse_on_io_thread()
    future = runtime().submit(work)
    try:
        return future.result()
    except BaseException:
        future.cancel()
        raise


async def until(condition: Callable[[], object], timeout: float) -> None:
    """Polls a condition for at most `timeout` seconds."""
    loop = asyncio.get_running_loop()
    deadline = loop.time() + timeout
    while not condition() and loop.time() < deadline:
        await asyncio.sleep(0.01)
