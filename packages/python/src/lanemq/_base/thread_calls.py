"""Tracks the calls that a coroutine hands to other threads. Cancelling it does not stop them, so its lane must wait."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable
from concurrent.futures import CancelledError, Executor, Future
from contextvars import ContextVar
from typing import Any

from . import orm
from .internals import has_anyio_call


class ThreadCalls:
    """The unfinished calls of one run."""

    def __init__(self) -> None:
        self._calls: dict[Future[Any], asyncio.Future[Any]] = {}

    def add(self, call: Future[Any], awaited: asyncio.Future[Any]) -> None:
        self._calls[call] = awaited
        call.add_done_callback(self._calls.pop)

    def is_busy(self, *, has_succeeded: bool) -> bool:
        """After a success only cancelled calls count, because a task may start one that is meant to outlive it."""
        if has_succeeded:
            return any(awaited.cancelled() for awaited in list(self._calls.values()))
        return bool(self._calls) or has_anyio_call(current_calls, self)


current_calls: ContextVar[ThreadCalls | None] = ContextVar("current_calls", default=None)


class _RunInExecutor:
    """Replaces the method of a loop that `asyncio.to_thread` and `sync_to_async` call. It tracks only jobs."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._original = loop.run_in_executor

    def __call__(self, executor: Executor | None, func: Callable[..., Any], *args: Any) -> asyncio.Future[Any]:
        calls = current_calls.get()
        if calls is None:
            return self._original(executor, func, *args)
        if executor is not None:
            call = executor.submit(func, *args)
            awaited = asyncio.wrap_future(call, loop=self._loop)
        else:
            # The default executor is private, so a second future mirrors the state of the call.
            call, scope = Future(), orm.pool_scope()

            def run() -> Any:
                if not call.set_running_or_notify_cancel():
                    raise CancelledError
                try:
                    with scope():
                        return func(*args)
                finally:
                    call.set_result(None)

            awaited = self._original(None, run)
            awaited.add_done_callback(lambda _: call.cancel())
        calls.add(call, awaited)
        return awaited


def track_thread_calls(loop: asyncio.AbstractEventLoop) -> None:
    if not isinstance(loop.run_in_executor, _RunInExecutor):
        # A loop that is written in C may have no attributes of its own.
        with contextlib.suppress(AttributeError):
            loop.run_in_executor = _RunInExecutor(loop)  # type: ignore[method-assign, assignment]
