"""Runs a call in either form. A call is written once, as a coroutine that waits only through `driver()`:

    async def aping(self) -> None:
        await self._transport.send(Request("GET", "/health"))
        await driver().sleep(1)

    ping = blocking(aping)

Awaited, it waits in the caller's event loop. Through `blocking`, each wait blocks the caller's thread instead, so the
coroutine never suspends and needs no event loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import functools
import math
import select
import socket
import threading
import time
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import AbstractAsyncContextManager
from typing import Any, Concatenate

from .clock import is_frozen, monotonic
from .runtime import Mailbox, in_daemon_thread, on_io_thread, refuse_on_io_thread, wait_for

_POLL_SECONDS_MAX = 86_400
# A waiter that is woken may have timed out, and so leave its permit to the others unannounced.
_PERMIT_CHECK_SECONDS = 1.0


class AsyncDriver:
    async def ready(self, sock: socket.socket, timeout: float, *, is_writing: bool) -> bool:
        """Waits until the socket is readable, or with `is_writing` also until it is writable. False after `timeout`."""
        loop, descriptor = asyncio.get_running_loop(), sock.fileno()
        result: asyncio.Future[bool] = loop.create_future()
        try:
            loop.add_reader(descriptor, _resolve, result, True)
        except NotImplementedError:
            # The default event loop of Windows cannot watch a socket.
            return await on_io_thread(self.ready(sock, timeout, is_writing=is_writing))
        timer = loop.call_later(timeout, _resolve, result, False)
        try:
            if is_writing:
                loop.add_writer(descriptor, _resolve, result, True)
            return await result
        finally:
            timer.cancel()
            loop.remove_reader(descriptor)
            if is_writing:
                loop.remove_writer(descriptor)

    async def sleep(self, seconds: float) -> None:
        await (on_io_thread(asyncio.sleep(seconds)) if is_frozen() else asyncio.sleep(seconds))

    async def call[T](self, function: Callable[[], T]) -> T:
        """Calls a function that may block."""
        return await asyncio.wrap_future(in_daemon_thread(contextvars.copy_context().run, function))

    async def on_io_thread[T](self, work: Coroutine[Any, Any, T]) -> T:
        """For work that uses asyncio itself, or the state of a worker."""
        return await on_io_thread(work)

    def timeout(self, seconds: float) -> AbstractAsyncContextManager[object]:
        """Like `asyncio.timeout`."""
        return asyncio.timeout(None if seconds == math.inf else seconds)

    async def acquire(self, limit: Limit) -> Callable[[], None]:
        """Returns the function that releases the permit."""
        semaphore = limit.of_loop(asyncio.get_running_loop())
        await semaphore.acquire()
        return semaphore.release

    def signal(self) -> _AsyncSignal:
        """Any thread may `set` it, once, which ends the caller's `wait`."""
        return _AsyncSignal()


# Signals that are set together wake their loop once.
_mailbox_of = functools.lru_cache(maxsize=16)(Mailbox)


class _AsyncSignal:
    def __init__(self) -> None:
        loop = asyncio.get_running_loop()
        self._mailbox = _mailbox_of(loop)
        self._future: asyncio.Future[bool] = loop.create_future()

    def set(self) -> None:
        # The loop may be closed by now.
        with contextlib.suppress(RuntimeError):
            self._mailbox.post(_resolve, self._future, True)

    async def wait(self) -> None:
        await self._future


class _BlockingSignal:
    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._lock.acquire()

    def set(self) -> None:
        self._lock.release()

    async def wait(self) -> None:
        self._lock.acquire()


def _resolve(future: asyncio.Future[bool], value: bool) -> None:
    if not future.done():
        future.set_result(value)


class _Expired(BaseException):
    """Unwinds a blocking call up to its `timeout`, as `CancelledError` does in a task."""


class BlockingDriver:
    """Has the methods of `AsyncDriver`. Standard functions are looked up on each use, because gevent replaces them."""

    is_active = True
    _deadline = math.inf

    def _capped(self, seconds: float) -> float:
        left = self._deadline - monotonic()
        if left <= 0:
            raise _Expired
        return min(seconds, left)

    async def ready(self, sock: socket.socket, timeout: float, *, is_writing: bool) -> bool:
        timeout = self._capped(min(timeout, _POLL_SECONDS_MAX))
        if not hasattr(select, "poll"):
            return any(select.select([sock], [sock] if is_writing else [], [sock], timeout))
        poll = select.poll()
        poll.register(sock, select.POLLIN | select.POLLOUT if is_writing else select.POLLIN)
        return bool(poll.poll(math.ceil(timeout * 1000)))

    async def sleep(self, seconds: float) -> None:
        time.sleep(self._capped(seconds))
        self._capped(0)

    async def call[T](self, function: Callable[[], T]) -> T:
        return _outside_call(function)

    async def on_io_thread[T](self, work: Coroutine[Any, Any, T]) -> T:
        async def in_time() -> T:
            async with _ASYNC.timeout(self._deadline - monotonic()):
                return await work

        return _outside_call(lambda: wait_for(in_time()))

    @contextlib.asynccontextmanager
    async def timeout(self, seconds: float) -> AsyncIterator[None]:
        outer = self._deadline
        self._deadline = min(outer, monotonic() + seconds)
        try:
            yield
        except _Expired:
            if self._deadline == outer:
                raise
            raise TimeoutError from None
        finally:
            self._deadline = outer

    async def acquire(self, limit: Limit) -> Callable[[], None]:
        try:
            limit.free.pop()
        except IndexError:
            while not limit.wait(self._capped(_PERMIT_CHECK_SECONDS)):
                pass
        return limit.release

    def signal(self) -> _BlockingSignal:
        return _BlockingSignal()


class Limit:
    """Each event loop has permits of its own, or a blocking call in a loop could wait for the loop's other calls."""

    def __init__(self, permits: int) -> None:
        self.free = [None] * permits
        """The permits of blocking calls. Unlike a `threading.Semaphore`, a list needs no lock until it is empty."""
        self._released = threading.Condition()
        self._waiters = 0
        self._permits = permits
        self._of_loops: dict[asyncio.AbstractEventLoop, asyncio.Semaphore] = {}

    def wait(self, timeout: float) -> bool:
        """Takes a permit, or waits until there may be one and returns False."""
        with self._released:
            self._waiters += 1
            try:
                self.free.pop()
            except IndexError:
                self._released.wait(timeout)
                return False
            finally:
                self._waiters -= 1
        return True

    def release(self) -> None:
        self.free.append(None)
        if self._waiters:
            with self._released:
                self._released.notify()

    def of_loop(self, loop: asyncio.AbstractEventLoop) -> asyncio.Semaphore:
        if loop not in self._of_loops:
            for other in list(self._of_loops):
                if other.is_closed():
                    self._of_loops.pop(other, None)
            self._of_loops[loop] = asyncio.Semaphore(self._permits)
        return self._of_loops[loop]


_ASYNC = AsyncDriver()
# Unlike a thread-local that was created before gevent's patches, a context variable is separate in each greenlet.
_blocking: contextvars.ContextVar[BlockingDriver | None] = contextvars.ContextVar("lanemq_driver", default=None)


def driver() -> AsyncDriver | BlockingDriver:
    # A task that was created during a blocking call, such as by a log handler, has a copy of the variable.
    current = _blocking.get()
    return current if current is not None and current.is_active else _ASYNC


def _outside_call[T](function: Callable[[], T]) -> T:
    token = _blocking.set(None)
    try:
        return function()
    finally:
        _blocking.reset(token)


def run_blocking[T](work: Coroutine[Any, Any, T]) -> T:
    """Runs a call to its end on this thread."""
    current = BlockingDriver()
    token = _blocking.set(current)
    try:
        refuse_on_io_thread()
        work.send(None)
        raise RuntimeError(f"{work} has awaited something other than its driver")
    except StopIteration as end:
        result: T = end.value
        return result
    finally:
        work.close()
        current.is_active = False
        _blocking.reset(token)


def blocking[S, **P, T](method: Callable[Concatenate[S, P], Coroutine[Any, Any, T]]) -> Callable[Concatenate[S, P], T]:
    """Makes the synchronous form of an asynchronous method."""

    @functools.wraps(method)
    def call(self: S, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return run_blocking(method(self, *args, **kwargs))

    call.__name__ = method.__name__.removeprefix("a")
    return call


def is_in_event_loop() -> bool:
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    return True
