"""Ends the coroutines that `asyncio.gather` leaves running after a failure, which would overlap with the next job.

A job's other asyncio tasks go on, because a shared client may have started them, as a connection pool does.
"""

from __future__ import annotations

import asyncio
import contextlib
from typing import Any

from .internals import is_left_over
from .thread_calls import current_calls

# A task that was being cancelled by its own `asyncio.timeout` goes on afterwards.
_CANCEL_AGAIN_SECONDS = 0.1


def _leftovers() -> list[asyncio.Task[Any]]:
    """Each run has its own `current_calls`, which its asyncio tasks inherit."""
    run = current_calls.get()
    return [task for task in asyncio.all_tasks() if task.get_context().get(current_calls) is run and is_left_over(task)]


async def end_leftovers() -> None:
    """Cancels them, as a `TaskGroup` does. One that is left to finish could wait forever for the one that failed."""
    # One that ends may leave those of its own `gather` behind.
    while leftovers := _leftovers():
        for task in leftovers:
            # A second cancellation would interrupt its clean-up.
            if not task.cancelling():
                task.cancel()
        # A timeout of the job must not free its lane early.
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.wait(leftovers, timeout=_CANCEL_AGAIN_SECONDS)
