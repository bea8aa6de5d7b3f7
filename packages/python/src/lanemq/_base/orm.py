"""Closes Django's database connections around a job, as Django does around a request. It never imports Django first."""

from __future__ import annotations

import contextlib
import re
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import AbstractContextManager
from contextvars import ContextVar
from typing import Any

from .errors import DeadLetter
from .frozen_errors import around_user_code
from .runtime import executor_class, executor_with, log

type Scope = Callable[[], AbstractContextManager[object]]

_WRITE = re.compile(r"\s*(insert|update|delete|select lanemq\.push)\b", re.IGNORECASE)

test_scope: ContextVar[Scope | None] = ContextVar("test_scope", default=None)
"""Set by the pytest plugin, to give a job's threads the connections of the test."""


def is_in_use() -> bool:
    return "django.db" in sys.modules and bool(sys.modules["django.conf"].settings.configured)


def thread_scope() -> Scope:
    """The context manager for the thread that runs a job."""
    return test_scope.get() or pool_scope()


def pool_scope() -> Scope:
    """The same for `asyncio.to_thread`. Such calls run side by side, so they cannot share a test's connection."""
    return _closing_stale if is_in_use() else contextlib.nullcontext


@around_user_code
def _closing_stale() -> Iterator[None]:
    _close_stale()
    try:
        yield
    finally:
        _close_stale()


def _close_stale() -> None:
    from django.db import close_old_connections

    try:
        close_old_connections()
    except Exception as error:
        log.warning("a database connection could not be closed: %s", error)


@around_user_code
def refusing_uncommitted_writes(step: str) -> Iterator[None]:
    """A wait or an error would roll back a transaction around the step, which would still count as done."""

    def check(execute: Callable[..., Any], sql: Any, *rest: Any) -> Any:
        if isinstance(sql, str) and _WRITE.match(sql):
            raise DeadLetter(
                f"step {step!r} writes in a transaction that could be rolled back after the step is stored: "
                "move transaction.atomic into the step"
            )
        return execute(sql, *rest)

    with contextlib.ExitStack() as stack:
        for connection in sys.modules["django.db"].connections.all(initialized_only=True) if is_in_use() else ():
            if not all(getattr(block, "_from_testcase", False) for block in connection.atomic_blocks):
                stack.enter_context(connection.execute_wrapper(check))
        yield


class _JobThread:
    """Runs the `sync_to_async` calls of one job. Its thread starts with the first call."""

    def __init__(self) -> None:
        self._pool = executor_class()(1, "lanemq-orm")
        self._scope = test_scope.get()
        self._is_used = False

    def submit[T](self, call: Callable[..., T], /, *args: Any, **kwargs: Any) -> Future[T]:
        def run() -> T:
            with (self._scope or contextlib.nullcontext)():
                return call(*args, **kwargs)

        self._is_used = True
        return self._pool.submit(run)

    def close(self) -> None:
        from django.db import connections

        if self._is_used and self._scope is None:
            # It raises while the interpreter shuts down.
            with contextlib.suppress(RuntimeError):
                self.submit(connections.close_all)
        self._pool.shutdown(wait=False)


def coroutine_scope() -> AbstractContextManager[object]:
    """Gives a coroutine its own thread for the ORM, as an ASGI request has. By default all coroutines share one."""
    return _own_thread() if is_in_use() else contextlib.nullcontext()


@around_user_code
def _own_thread() -> Iterator[None]:
    from asgiref.sync import SyncToAsync, ThreadSensitiveContext

    # `async with ThreadSensitiveContext()` could not close the thread's connections after a cancellation.
    context, thread = ThreadSensitiveContext(), _JobThread()
    SyncToAsync.context_to_thread_executor[context] = executor_with(thread.submit)
    token = SyncToAsync.thread_sensitive_context.set(context)
    try:
        yield
    finally:
        SyncToAsync.thread_sensitive_context.reset(token)
        del SyncToAsync.context_to_thread_executor[context]
        thread.close()
