"""All code that reads the private parts of asyncio and AnyIO, which any of their versions may change.

Each check then returns False. So nothing is cancelled or waited for by mistake, and the job keeps its own outcome.
"""

from __future__ import annotations

import asyncio
import inspect
import sys
from collections.abc import Callable, Iterator
from contextvars import Context, ContextVar
from types import FrameType
from typing import Any, cast

from .runtime import log

_GATHER_CALLBACK = "gather.<locals>._done_callback"
_SHIELD_CALLBACK = "shield.<locals>._inner_done_callback"
_WAIT_CALLBACK = "_wait.<locals>._on_completion"
_RUN_CALLBACK = "_run_until_complete_cb"
_PRIMITIVES = ("asyncio.locks", "asyncio.queues")
_ANYIO = "anyio._backends._asyncio"


def _false_on_error[**P](check: Callable[P, bool]) -> Callable[P, bool]:
    has_warned = False

    def guarded(*args: P.args, **kwargs: P.kwargs) -> bool:
        nonlocal has_warned
        try:
            return check(*args, **kwargs)
        except Exception as error:
            if not has_warned:
                has_warned = True
                effect = "work that a failed job leaves behind may go on, and a wait may keep its slot"
                log.warning("with this asyncio or AnyIO, %s: %r", effect, error)
            return False

    return guarded


@_false_on_error
def is_left_over(task: asyncio.Task[Any]) -> bool:
    """Its `gather` has ended, and nothing else waits for it, as another job may for a shared download.

    asyncio's call graph does not show whether a `gather` has ended. Only the task's callbacks do.
    """
    has_outlived_gather = False
    for callback, _ in cast(Any, task)._callbacks or ():
        name = getattr(callback, "__qualname__", None)
        if name in (_GATHER_CALLBACK, _SHIELD_CALLBACK):
            outer = inspect.getclosurevars(callback).nonlocals.get("outer")
            if outer is None or not outer.done():
                return False
            has_outlived_gather |= name == _GATHER_CALLBACK
        elif isinstance(getattr(callback, "__self__", None), asyncio.Task):
            return False
    return has_outlived_gather


def _waiters(future: asyncio.Future[Any]) -> Iterator[asyncio.Future[Any] | None]:
    """The tasks and futures that wait for this one, and None for each callback that is not known."""
    for callback, _ in cast(Any, future)._callbacks or ():
        name, owner = getattr(callback, "__qualname__", None), getattr(callback, "__self__", None)
        if name in (_GATHER_CALLBACK, _SHIELD_CALLBACK, _WAIT_CALLBACK):
            cells = dict(zip(callback.__code__.co_freevars, callback.__closure__, strict=True))
            yield cells["waiter" if name == _WAIT_CALLBACK else "outer"].cell_contents
        elif isinstance(owner, asyncio.TaskGroup):
            if cast(Any, owner)._exiting:
                yield cast(Any, owner)._parent_task
        elif not isinstance(owner, set | list):
            yield owner if isinstance(owner, asyncio.Task) else None


def _all_waiters(task: asyncio.Task[Any], main: object) -> list[asyncio.Future[Any] | None]:
    found: list[asyncio.Future[Any] | None] = [task]
    for each in found:
        if each is not None and each is not main and not each.done():
            found += [waiter for waiter in _waiters(each) if waiter not in found]
    return found


_guarded_waiters: Any = _false_on_error(cast(Any, _all_waiters))


def waiters_of(task: asyncio.Task[Any], main: asyncio.Task[Any] | None) -> list[asyncio.Future[Any]]:
    """The task, and the tasks and futures between it and `main`."""
    found: Any = _guarded_waiters(task, main) or [task]
    return [each for each in found if each is not None and each is not main]


@_false_on_error
def is_awaited(task: asyncio.Task[Any], main: asyncio.Task[Any] | None) -> bool:
    """`main` is sure to wait for the task. A callback that is not known, such as a tracer's, proves nothing."""
    waiters: list[Any] = [each for each in _all_waiters(task, main) if each is not None]
    callbacks = (callback for each in waiters for callback, _ in each._callbacks or ())
    # A thread of the job may have a loop of its own, as with `asyncio.run`.
    return main in waiters or any(getattr(each, "__qualname__", None) == _RUN_CALLBACK for each in callbacks)


@_false_on_error
def is_detached(task: asyncio.Task[Any], main: asyncio.Task[Any] | None) -> bool:
    """`main` does not wait for the task at present, not even through other tasks."""
    return not any(each is None or each is main for each in _all_waiters(task, main))


@_false_on_error
def raise_in_waiters(task: asyncio.Task[Any], main: asyncio.Task[Any] | None, error: BaseException) -> bool:
    """For a task that is about to raise `error`: `asyncio.wait` and `gather` raise it too, and return no result."""
    for each in _all_waiters(task, main):
        if each is not None and each is not main and not each.done():
            # Otherwise asyncio logs that nothing has retrieved the error.
            each.add_done_callback(lambda done: done.cancelled() or done.exception())
            # A shield passes the error on by itself, and fails if its future already has one.
            names = (getattr(callback, "__qualname__", "") for callback, _ in cast(Any, each)._callbacks)
            if not (isinstance(each, asyncio.Task) or any(name.startswith("shield.") for name in names)):
                each.set_exception(error)
    return True


def _modules(task: asyncio.Task[Any]) -> list[str]:
    """Those of the coroutines that the task is in, the outermost first."""
    modules = []
    coroutine: Any = task.get_coro()
    while frame := getattr(coroutine, "cr_frame", None):
        modules.append(frame.f_globals.get("__name__", ""))
        coroutine = coroutine.cr_await
    return modules


@_false_on_error
def may_signal(task: asyncio.Task[Any], main: asyncio.Task[Any] | None) -> bool:
    """Whether `main` is blocked on something that the task's code may set, as opposed to I/O or a timer.

    A task can hand over its result through a queue, an event or a future, which no chain of awaits shows.
    """
    packages = {name.partition(".")[0] for name in _modules(task)} - {"lanemq", "asyncio"}
    for each in asyncio.all_tasks() if packages else ():
        modules = _modules(each)
        if not modules or main is None or main not in _all_waiters(each, main):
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
def has_anyio_call(variable: ContextVar[Any], value: object) -> bool:
    """Whether one of AnyIO's threads, as for Starlette's `run_in_threadpool`, runs in a context with this value."""
    frame: FrameType | None
    for frame in sys._current_frames().values() if _ANYIO in sys.modules else ():
        callee = None
        while frame is not None:
            module = frame.f_globals.get("__name__")
            # In some versions, an idle thread still holds the context of its last call.
            if module == _ANYIO and callee != "queue":
                context = frame.f_locals.get("context")
                if isinstance(context, Context) and context.get(variable) is value:
                    return True
            callee, frame = module, frame.f_back
    return False
