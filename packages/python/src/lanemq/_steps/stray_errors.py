"""A step can fail in an asyncio task that nothing awaits. asyncio would only log that, so the run fails with it."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any

from .._base.internals import is_awaited, waiters_of
from .endings import current_task, settle


class StrayErrors:
    def __init__(self, main_task: Callable[[], asyncio.Task[Any] | None]) -> None:
        self._main_task = main_task
        self._futures: list[asyncio.Future[Any]] = []
        """Those in which the error of a step may have ended up."""

    def is_awaited(self) -> bool:
        task, main = current_task(), self._main_task()
        return task is None or task is main or is_awaited(task, main)

    def note(self, *, was_awaited: bool) -> None:
        """Call it where a step fails. A step that the task has stopped waiting for has lost a race, and may fail."""
        task, main = current_task(), self._main_task()
        if task is not None and task is not main and (not was_awaited or self.is_awaited()):
            self._futures += waiters_of(task, main)

    async def unretrieved(self) -> BaseException | None:
        """The first such error that the task has neither awaited nor asked for."""
        if self._futures:
            await settle()
        errors = [each.exception() for each in self._futures if each.done() and _is_unretrieved(each)]
        return next((each for each in errors if isinstance(each, Exception)), None)


def _is_unretrieved(future: asyncio.Future[Any]) -> bool:
    """asyncio tells that only through the future's finalizer, which reports to the loop's exception handler."""
    loop, reports = future.get_loop(), list[object]()
    handler = loop.get_exception_handler()
    loop.set_exception_handler(lambda _, context: reports.append(context))
    try:
        future.__del__()
    finally:
        loop.set_exception_handler(handler)
    return bool(reports)
