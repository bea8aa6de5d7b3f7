"""Runs handlers in the application's event loop and in threads. Both are driven from the I/O thread."""

from __future__ import annotations

import asyncio
import contextvars
import functools
import queue
import sys
import threading
import traceback
from collections.abc import Callable
from typing import Protocol

from .._base.runtime import Mailbox, log, runtime
from .._base.thread_calls import track_thread_calls
from .message import THREAD_POLL_SECONDS, Ack, Handler, Message

type OnDone = Callable[[Message, Ack], None]

_BLOCKED_SECONDS = 1.0


class Executor(Protocol):
    """Calls its `on_done` on the I/O thread, once for each `start`, and only when the handler is no longer running."""

    def start(self, handler: Handler, message: Message) -> None: ...

    def interrupt(self, message: Message) -> None: ...

    def close(self) -> None: ...


def _context_of_jobs() -> contextvars.Context:
    """A worker outlives the span in which it is started, so its jobs are no part of that trace."""
    context = contextvars.copy_context()
    if trace := sys.modules.get("opentelemetry.trace"):
        outside = trace.set_span_in_context(trace.INVALID_SPAN)
        context.run(sys.modules["opentelemetry.context"].attach, outside)
    return context


class LoopExecutor:
    """Create it in the application's event loop."""

    def __init__(self, on_done: OnDone) -> None:
        self._loop = asyncio.get_running_loop()
        track_thread_calls(self._loop)
        self._thread_id = threading.get_ident()
        self._context = _context_of_jobs()
        self._inbox = Mailbox(self._loop)
        self._outbox = runtime().mailbox
        self._on_done = on_done
        self._tasks: dict[Message, asyncio.Task[Ack]] = {}
        self._pinged_at: float | None = None
        self._has_logged_block = False

    def start(self, handler: Handler, message: Message) -> None:
        self._inbox.post(self._create_task, handler, message)

    def interrupt(self, message: Message) -> None:
        self._inbox.post(self._cancel, message)

    def close(self) -> None:
        pass

    def _create_task(self, handler: Handler, message: Message) -> None:
        task = self._loop.create_task(handler.arun(message), name=handler.name, context=self._context.copy())
        task.add_done_callback(functools.partial(self._report, message))
        self._tasks[message] = task

    def _report(self, message: Message, task: asyncio.Task[Ack]) -> None:
        del self._tasks[message]
        # `arun` catches everything, so a cancelled task has not begun.
        ack = Ack("retry", is_unhandled=True) if task.cancelled() else task.result()
        if message._has_busy_threads(ack):
            log.warning("%s has ended, and keeps its lane until its calls in other threads have too", message)
            runtime().submit(self._report_after_threads(message, ack))
        else:
            self._outbox.post(self._on_done, message, ack)

    async def _report_after_threads(self, message: Message, ack: Ack) -> None:
        while message._has_busy_threads(ack):
            await asyncio.sleep(THREAD_POLL_SECONDS)
        self._on_done(message, ack)

    def _cancel(self, message: Message) -> None:
        if message in self._tasks and self._tasks[message].cancel(message._stop_reason):
            message._has_seen_stop = True

    def check(self, now: float) -> None:
        """Logs what the loop is doing when it has not responded for a while."""
        if not self._loop.is_running():
            return
        if self._pinged_at is None:
            self._pinged_at, self._has_logged_block = now, False
            self._inbox.post(setattr, self, "_pinged_at", None)
        elif self.blocked_for(now) > _BLOCKED_SECONDS and not self._has_logged_block:
            self._has_logged_block = True
            task = asyncio.current_task(self._loop)
            frame = sys._current_frames().get(self._thread_id)
            log.warning(
                "the event loop is blocked by %s. Leases are still renewed, but no other coroutine can run. "
                "Use a plain def, or asyncio.to_thread, for blocking calls.\n%s",
                f"the task {task.get_name()!r}" if task else "a callback",
                "".join(traceback.format_stack(frame, limit=4)).rstrip() if frame else "",
            )

    def blocked_for(self, now: float) -> float:
        return now - (self._pinged_at or now)


class ThreadExecutor:
    """Unlike those of `ThreadPoolExecutor`, its threads do not keep the process from exiting."""

    def __init__(self, on_done: OnDone) -> None:
        self._work: queue.SimpleQueue[tuple[Handler, Message] | None] = queue.SimpleQueue()
        self._context = _context_of_jobs()
        self._outbox = runtime().mailbox
        self._on_done = on_done
        self._threads = 0
        self._busy = 0

    def start(self, handler: Handler, message: Message) -> None:
        if self._busy == self._threads:
            threading.Thread(target=self._serve, name=f"lanemq-{self._threads}", daemon=True).start()
            self._threads += 1
        self._busy += 1
        self._work.put((handler, message))

    def interrupt(self, message: Message) -> None:
        """A thread can only check `message.cancelled`."""

    def close(self) -> None:
        for _ in range(self._threads):
            self._work.put(None)

    def _serve(self) -> None:
        for handler, message in iter(self._work.get, None):
            self._outbox.post(self._done, message, self._context.copy().run(handler.run, message))

    def _done(self, message: Message, ack: Ack) -> None:
        self._busy -= 1
        self._on_done(message, ack)
