"""Raises inside a task whose timeout has passed, so that its cleanup runs and its error shows the line.

The worker repeats a signal until it kills the process. The first one that finds the task's code running raises
`CancelledError`, as the job's own calls do after a timeout, and which `except Exception` does not swallow. A coroutine
that is waiting gets cancelled instead. The exception can leave anything half done, so the process runs no further job.
"""

from __future__ import annotations

import asyncio
import signal
import traceback
from collections.abc import Callable
from types import FrameType

from .._client.message import Message, _tracked
from .._tasks.task import TaskHandler

_TASK_CODE = (TaskHandler.call.__code__, _tracked.__code__)


def raise_on_timeout(job: Message, is_sending: Callable[[], bool]) -> None:
    """Call it before each job, since an import or an earlier job may have taken the signal."""

    def on_signal(number: int, frame: FrameType | None) -> None:
        job._stop_reason = job._stop_reason or "timeout"
        is_in_task = any(each.f_code in _TASK_CODE for each, _ in traceback.walk_stack(frame))
        if is_in_task and not (job._has_seen_stop or is_sending()):
            # Further signals would interrupt the system calls of the cleanup.
            signal.signal(number, signal.SIG_IGN)
            job._has_seen_stop = job._is_unwinding = True
            raise asyncio.CancelledError("timeout")

    signal.signal(signal.SIGUSR1, on_signal)
