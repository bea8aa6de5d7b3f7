"""A task can hand its result to the job through a queue, an event or a future, which no chain of awaits shows."""

from __future__ import annotations

import asyncio
import functools
from typing import Any

from .._base.internals import _all_waiters, _false_on_error

_PRIMITIVES = ("asyncio.locks", "asyncio.queues")


def _modules(task: asyncio.Task[Any]) -> list[str]:
    """Those of the coroutines that the task is in, the outermost first."""
    modules = []
    coroutine: Any = task.get_coro()
    while frame := getattr(coroutine, "cr_frame", None):
        modules.append(frame.f_globals.get("__name__", ""))
        coroutine = coroutine.cr_await
    return modules


def _is_awaited_by(task: Any, main: object) -> bool:
    waiters: list[Any] = [each for each in _all_waiters(task, main) if each is not None]
    # In Python 3.11, `asyncio.wait_for` waits through a future that is the argument of a callback.
    return main in waiters or any(
        isinstance(callback, functools.partial)
        and getattr(callback.func, "__name__", "") == "_release_waiter"
        and _is_awaited_by(callback.args[0], main)
        for each in waiters
        for callback, _ in each._callbacks or ()
    )


@_false_on_error
def may_signal(task: asyncio.Task[Any], main: asyncio.Task[Any] | None) -> bool:
    """Whether `main` is blocked on something that the task's code may set, as opposed to I/O or a timer."""
    packages = {name.partition(".")[0] for name in _modules(task)} - {"lanemq", "asyncio"}
    for each in asyncio.all_tasks() if packages else ():
        modules = _modules(each)
        if not modules or not _is_awaited_by(each, main):
            continue
        # AnyIO waits for its sockets with events.
        if modules[-1] in _PRIMITIVES and ("anyio.streams.memory" in modules or "anyio" not in str(modules)):
            return True
        # The future of a thread has a second callback, which passes a cancellation on.
        future: Any = getattr(each, "_fut_waiter", None)
        is_bare = type(future) is asyncio.Future and len(future._callbacks or ()) == 1
        if is_bare and modules[-1].partition(".")[0] in packages:
            return True
    return False


@_false_on_error
def raise_in_task(main: asyncio.Task[Any] | None, error: BaseException) -> bool:
    """Ends what `main` is blocked on, since the signal will not come in this run."""
    for each in asyncio.all_tasks():
        future = getattr(each, "_fut_waiter", None)
        if type(future) is asyncio.Future and not future.done() and _is_awaited_by(each, main):
            future.set_exception(error)
    return True
