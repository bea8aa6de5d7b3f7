"""The worker stores the output of a child process, whose own threads stand still while native code holds the GIL."""

from __future__ import annotations

import asyncio
import contextlib
import pickle
import threading
from collections.abc import Callable

from .._base.drivers import driver
from .._steps.job_log import JobLog
from .._steps.output_writer import OutputWriter, check_unsent, chunk_size
from .._tasks.job import Job


class ChildOutput:
    """The child's side. `send` passes an event to the worker at once, and returns False if the job has ended."""

    def __init__(self, send: Callable[..., bool]) -> None:
        self._send = send
        self._changed = threading.Condition()
        self._written = 0
        self._stored = 0
        self._error: BaseException | None = None

    def add(self, step: str | None, chunk: bytes | None) -> None:
        if self._error is not None:
            raise self._error
        with self._changed:
            check_unsent(self._written - self._stored + chunk_size(chunk))
            if self._send("output", step, chunk and chunk.decode()):
                self._written += chunk_size(chunk)

    async def flush(self) -> None:
        target = self._written

        def wait() -> None:
            with self._changed:
                self._changed.wait_for(lambda: self._stored >= target or self._error is not None)

        if self._stored < target and self._send("flush"):
            await driver().call(wait)
        if self._error is not None:
            raise self._error

    def on_report(self, report: int | str) -> None:
        with self._changed:
            if isinstance(report, int):
                self._stored += report
            else:
                self._error = pickle.loads(bytes.fromhex(report))
            self._changed.notify_all()


class OutputRelay:
    """The worker's side. Errors go to the child, which raises them in the task."""

    def __init__(self, job: Job, send: Callable[..., None]) -> None:
        self._job = job
        self._send = send
        self._writer: OutputWriter | None = None

    def add(self, step: str | None, chunk: str | None) -> None:
        self._writer = self._writer or OutputWriter(JobLog(self._job, self._job._appender), self._report)
        with contextlib.suppress(Exception, asyncio.CancelledError):
            self._writer.add(step, None if chunk is None else chunk.encode())

    async def flush(self) -> None:
        if self._writer is not None:
            with contextlib.suppress(Exception, asyncio.CancelledError):
                await self._writer.flush()

    def _report(self, outcome: int | BaseException) -> None:
        self._send("output", outcome if isinstance(outcome, int) else pickle.dumps(outcome).hex())
