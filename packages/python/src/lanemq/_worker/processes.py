"""Runs tasks in child processes, which can be killed. Parent and child exchange lines of JSON.

A child is a fresh interpreter, since forking a process with threads is unsafe. It is reused, a job at a time.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import json
import operator
import os
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Callable, Sequence
from typing import Any, cast

from .._base import orm
from .._base.clock import monotonic
from .._base.errors import DeadLetter, Wait
from .._base.runtime import log, runtime
from .._client.executors import OnDone
from .._client.message import Ack, Handler, Message
from .._tasks.job import Job
from .child_logging import describe_loggers, handle_records
from .child_output import OutputRelay

# Escaping can triple the size of a chunk of output.
_LINE_BYTES_MAX = 4 * 1024 * 1024
# Time for a child's `atexit` handlers, which may flush logs or error reports.
_EXIT_SECONDS = 2.0
# A job's timeout counts from when it begins, so it cannot end a child that has frozen while it was idle.
_BEGIN_SECONDS = 10.0
_PRELOAD_SECONDS = 60.0
# From a job's timeout to the kill. After five seconds, the job would count as hung.
_CLEANUP_SECONDS = 3.0
_SIGNAL_INTERVAL = 0.1
_START_FAILURES_MAX = 5

_starting = threading.RLock()


@functools.cache
def _delay_forks_during_starts() -> None:
    """`Popen` blocks until all copies of a pipe are closed.

    If a task's thread forked meanwhile, as `multiprocessing` does, the I/O thread would block until that fork ends.
    """
    if hasattr(os, "register_at_fork"):
        release = _starting.release
        os.register_at_fork(before=_starting.acquire, after_in_parent=release, after_in_child=release)


def _module_of(function: Callable[..., Any]) -> tuple[str | None, str | None] | None:
    """The name and file of the module whose import defines a function."""
    module = sys.modules.get(function.__module__)
    spec, file = getattr(module, "__spec__", None), getattr(module, "__file__", None)
    return None if "<locals>" in function.__qualname__ or not (spec or file) else (spec and spec.name, file)


def handler_in(module: object, qualified_name: str) -> Handler:
    handler: Handler = operator.attrgetter(f"{qualified_name}._handler")(module)
    return handler


def import_path(handler: Handler) -> dict[str, Any]:
    """How a child finds a task, and the hooks around it."""
    function = handler.function
    around = {
        "hooks": list(filter(None, map(_module_of, handler.hooks))),
        "django": orm.is_in_use() and "DJANGO_SETTINGS_MODULE" in os.environ,
    }
    if handler.django_task is not None:
        return {"djangoTask": handler.django_task, **around}
    with contextlib.suppress(AttributeError, KeyError):
        module = _module_of(function)
        if module and handler_in(sys.modules[function.__module__], function.__qualname__) is handler:
            return {"module": module, "function": function.__qualname__, **around}
    raise TypeError(
        f"task {handler.name!r} runs in a process, so it must be a decorated function at the top of a module, "
        "whose name nothing else has"
    )


class _Child:
    def __init__(
        self,
        process: subprocess.Popen[bytes],
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
        lifeline: int,
        log_pipe: int,
    ) -> None:
        self.process = process
        self.reader = reader
        self.writer = writer
        self._lifeline = lifeline
        self.jobs = 0
        """How many it has begun."""
        self.is_proven = False
        """It has loaded a task, so if it dies before a job begins, that job is not the cause."""
        self.has_received = False
        """Whether it has read the latest job."""
        self.memory = 0
        """Its resident size after the last job, in bytes."""
        self.must_end = False
        """Its last job may run again, and programs are still running."""
        self._log_reader = threading.Thread(target=handle_records, args=[log_pipe], name="lanemq-log", daemon=True)
        self._log_reader.start()
        writer.write(json.dumps(describe_loggers()).encode() + b"\n")
        self.ended = runtime().spawn(self._reap())

    @staticmethod
    async def start() -> _Child:
        ours, theirs = socket.socketpair()
        # The child's process group ends when this pipe is closed, also by the death of the worker.
        watched, lifeline = os.pipe()
        log_pipe, log_end = os.pipe()
        _starting.acquire()
        try:
            settings = {"socket": theirs.fileno(), "lifeline": watched, "log": log_end}
            # Unlike asyncio's subprocesses, `Popen` starts without an await, so `_starting` is held only briefly.
            process = subprocess.Popen(
                [
                    sys.executable,
                    "-c",
                    f"import sys; sys.path[:], sys.argv[:] = {[str(each) for each in sys.path]!r}, {sys.argv!r}\n"
                    f"from lanemq._worker.child import main; main({settings!r})",
                ],
                stdin=subprocess.DEVNULL,
                pass_fds=(theirs.fileno(), watched, log_end),
                start_new_session=True,
            )
        except BaseException:
            ours.close()
            os.close(lifeline)
            os.close(log_pipe)
            raise
        finally:
            _starting.release()
            theirs.close()
            os.close(watched)
            os.close(log_end)
        return _Child(process, *await asyncio.open_connection(sock=ours, limit=_LINE_BYTES_MAX), lifeline, log_pipe)

    def send(self, *event: object) -> None:
        if not self.writer.is_closing():
            self.writer.write(json.dumps(event).encode() + b"\n")

    def kill(self) -> None:
        """Also kills the programs that the task has started."""
        if not self.ended.done():
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.killpg(self.process.pid, signal.SIGKILL)

    async def preload(self, handlers: Sequence[Handler]) -> str | None:
        """Imports the modules of these tasks. Returns why that has failed."""
        self.writer.write(json.dumps({"preload": [import_path(each) for each in handlers]}).encode() + b"\n")
        while (line := await self.reader.readline()).endswith(b"\n"):
            match json.loads(line):
                case ["loaded" | "not_loaded", error]:
                    return cast("str | None", error)
        return "it has ended"

    async def time_out(self) -> None:
        """See `child_timeout.py`."""
        kill_at = monotonic() + _CLEANUP_SECONDS
        while not self.ended.done() and monotonic() < kill_at:
            self.process.send_signal(signal.SIGUSR1)
            await asyncio.wait([self.ended], timeout=_SIGNAL_INTERVAL)
        self.kill()

    async def retire(self) -> None:
        """A child exits at the end of its input."""
        self.writer.close()
        await asyncio.wait([self.ended], timeout=_EXIT_SECONDS)
        self.kill()

    async def _reap(self) -> int:
        code = await asyncio.to_thread(self.process.wait)
        self.kill()
        self.writer.close()
        os.close(self._lifeline)
        # Its last records come before the worker's report of its end, unless a fork keeps the pipe open.
        await asyncio.to_thread(self._log_reader.join, 0.2)
        return code


class ProcessExecutor:
    """A child is replaced after `max_tasks` jobs, or if a job leaves it above `max_memory`. `exits` counts why."""

    def __init__(
        self,
        on_done: OnDone,
        on_fatal: Callable[[Exception], None],
        max_tasks: float,
        max_memory: float,
        exits: dict[str, int],
    ) -> None:
        _delay_forks_during_starts()
        self._on_done = on_done
        self._on_fatal = on_fatal
        self._start_failures = 0
        """How many jobs in a row have found no child that could load their task."""
        self._max_tasks = max_tasks
        self._max_memory = max_memory
        self._exits = exits
        self._idle: list[_Child] = []
        self._busy: dict[Message, _Child] = {}

    def start(self, handler: Handler, message: Message) -> None:
        runtime().spawn(self._run(handler, message))

    def interrupt(self, message: Message) -> None:
        if (child := self._busy.get(message)) is None:
            return
        if message._stop_reason == "timeout":
            runtime().spawn(child.time_out())
        else:
            child.kill()

    async def preload(self, handlers: Sequence[Handler]) -> None:
        """Starts a child, so that the first job does not wait for imports, and a broken one fails the start."""
        child = await _Child.start()
        # From there, a stop ends it.
        self._idle.append(child)
        try:
            if error := await asyncio.wait_for(child.preload(handlers), _PRELOAD_SECONDS):
                raise ChildProcessError(f"a child process could not load its tasks: {error}")
            child.is_proven = True
        except TimeoutError:
            # A job waits for as long as the imports take.
            log.error("a child process could not load its tasks in %g s", _PRELOAD_SECONDS)
            self.close()
            self._idle.clear()

    def close(self) -> None:
        for child in self._idle:
            child.kill()

    async def retire_idle(self) -> None:
        await asyncio.gather(*(child.retire() for child in self._idle))

    async def _run(self, handler: Handler, message: Message) -> None:
        try:
            outcome = await self._run_in_child(handler, message)
        except Exception as error:
            self.interrupt(message)
            outcome = error
        self._busy.pop(message, None)
        if message._began_at is not None:
            self._start_failures = 0
        elif isinstance(outcome, Exception) and not isinstance(outcome, DeadLetter):
            outcome = self._not_started(outcome)
        if isinstance(outcome, Exception):
            try:
                outcome = await asyncio.to_thread(handler.fail, message, outcome)
            except RuntimeError as error:
                outcome = Ack.of(error)
        # The job's last progress is still in the mailbox, and must come first.
        runtime().mailbox.post(self._on_done, message, outcome)

    def _not_started(self, error: Exception) -> Ack:
        """A child that cannot start is not the job's fault. Repeated failures stop the worker."""
        fault = ChildProcessError(f"a child process could not start a job: {error}")
        log.error("%s", fault)
        self._start_failures += 1
        if self._start_failures >= _START_FAILURES_MAX:
            self._on_fatal(fault)
        return Ack("retry", "the job has not started", delay=1, is_unhandled=True)

    async def _run_in_child(self, handler: Handler, message: Message) -> Ack | Exception:
        """An exception is a failure that the hooks in the child have not seen."""
        self._idle = [child for child in self._idle if not child.ended.done()]
        child = self._busy[message] = self._idle.pop() if self._idle else await _Child.start()

        def kill_if_frozen() -> None:
            if child.is_proven and not child.has_received:
                log.warning("process %d does not respond, so it is replaced", child.process.pid)
                child.kill()

        assert isinstance(message, Job)
        output = OutputRelay(message, child.send)
        watchdog = runtime().loop.call_later(_BEGIN_SECONDS, kill_if_frozen)
        try:
            outcome = await self._converse(child, handler, message, output) if message._stop_reason is None else None
        finally:
            watchdog.cancel()
        # Also after a crash, and before any output of the hooks.
        await output.flush()
        if isinstance(outcome, ImportError):
            # The import has left its modules half done, so only a new child can try again.
            child.kill()
        elif outcome is not None and message._stop_reason is None and not child.must_end:
            self._reuse_or_retire(child)
            return outcome
        elif outcome is not None and message._stop_reason in (None, "timeout"):
            # Its hooks may have reported the error, which an exit handler still has to send.
            await child.retire()
        child.kill()
        code = await child.ended
        self._exits["crashed" if message._stop_reason is None and not child.must_end else "killed"] += 1
        if outcome is not None:
            return outcome
        if message._stop_reason == "timeout":
            return handler.timeout_error(message)
        if message._stop_reason is not None:
            return Ack("retry", is_unhandled=message._began_at is None)
        if message._began_at is None and child.is_proven:
            # It died while it was idle, which is not this job's failure.
            return await self._run_in_child(handler, message)
        how = f"was killed by signal {-code}" if code < 0 else f"exited with code {code}"
        return ChildProcessError(f"the task's process {how}")

    def _reuse_or_retire(self, child: _Child) -> None:
        if child.memory <= self._max_memory and child.jobs < self._max_tasks:
            self._idle.append(child)
            return
        self._exits["max_memory" if child.memory > self._max_memory else "max_tasks"] += 1
        log.info("replacing process %d after %d jobs, at %d MiB", child.process.pid, child.jobs, child.memory >> 20)
        runtime().spawn(child.retire())

    async def _converse(
        self, child: _Child, handler: Handler, message: Job, output: OutputRelay
    ) -> Ack | Exception | None:
        """None: the child has ended."""
        lease_end = message._lease_end() if message._lease_end else 0
        request = {"task": import_path(handler), "queue": message.queue, "message": message._wire, "until": lease_end}
        request["startBy"] = message._start_by()
        try:
            line = json.dumps(request).encode()
        except TypeError, RecursionError:
            return DeadLetter("invalid arguments: they are nested too deeply, or hold too long a number")
        child.has_received = False
        child.writer.write(line + b"\n")
        with contextlib.suppress(ConnectionError):
            while (line := await child.reader.readline()).endswith(b"\n"):
                match json.loads(line):
                    case ["received"]:
                        child.has_received = True
                    case ["confirm"]:
                        child.send(await message._confirm_start())
                    case ["began"]:
                        message._began_at = monotonic()
                        child.jobs += 1
                        child.is_proven = True
                    case ["progress", value]:
                        message._on_progress(message, value.encode())
                    case ["output", step, chunk]:
                        output.add(step, chunk)
                    case ["flush"]:
                        runtime().spawn(output.flush())
                    case ["pause", scope, delay, reason]:
                        message._note_pause(scope, delay, reason)
                    case ["stop", reason]:
                        message._stop(reason)
                    case ["before_own_ack"]:
                        await message._before_own_ack()
                        child.writer.write(b"\n")
                    case ["after_own_ack", is_applied]:
                        message._after_own_ack(is_applied)
                    case ["not_loaded", error]:
                        return ImportError(f"the task's process could not load it: {error}")
                    case ["ack", fields, result, waits, memory, must_end]:
                        child.memory, child.must_end = memory, must_end
                        return Ack(**fields, result=result and result.encode(), waits=[Wait(*each) for each in waits])
        # The exit code is lost if the child is killed while it exits.
        await asyncio.wait([child.ended], timeout=1)
        return None
