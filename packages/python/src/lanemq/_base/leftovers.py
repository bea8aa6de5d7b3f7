"""Ends the coroutines that `asyncio.gather` leaves running after a failure, which would overlap with the next job.

A job's other asyncio tasks go on, because a shared client may have started them, as a connection pool does.
"""

from __future__ import annotations

import asyncio
import contextlib
from contextvars import ContextVar
from typing import Any

from .internals import is_left_over

# A task that was being cancelled by its own `asyncio.timeout` goes on afterwards.
_CANCEL_AGAIN_SECONDS = 0.1

current_tasks: ContextVar[set[asyncio.Task[Any]] | None] = ContextVar("current_tasks", default=None)
"""The unfinished asyncio tasks that a run has created."""


class _CreateTask:
    """Replaces the method of a loop, because Python 3.11 does not reveal a task's context."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._original = loop.create_task

    def __call__(self, *args: Any, **options: Any) -> asyncio.Task[Any]:
        task: asyncio.Task[Any] = self._original(*args, **options)
        if (tasks := current_tasks.get()) is not None:
            tasks.add(task)
            task.add_done_callback(tasks.discard)
        return task


def track_tasks(loop: asyncio.AbstractEventLoop) -> None:
    if not isinstance(loop.create_task, _CreateTask):
        # A loop that is written in C may have no attributes of its own.
        with contextlib.suppress(AttributeError):
            loop.create_task = _CreateTask(loop)  # type: ignore[method-assign]


async def end_leftovers(tasks: set[asyncio.Task[Any]]) -> None:
    """Cancels them, as a `TaskGroup` does. One that is left to finish could wait forever for the one that failed."""
    # One that ends may leave those of its own `gather` behind.
    while leftovers := [task for task in tasks if is_left_over(task)]:
        for task in leftovers:
            # A second cancellation would interrupt its clean-up.
            if not task.cancelling():
                task.cancel()
        # A timeout of the job must not free its lane early.
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.wait(leftovers, timeout=_CANCEL_AGAIN_SECONDS)
