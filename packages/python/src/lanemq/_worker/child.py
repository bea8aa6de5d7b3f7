"""The main program of a child process; see `processes.py`."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import fcntl
import functools
import importlib
import json
import os
import queue
import resource
import signal
import socket
import sys
import threading
from pathlib import Path
from types import ModuleType
from typing import Any

from .._base.clock import monotonic
from .._client.consumer import flush_output, handling_signals
from .._client.message import Ack, Handler, Message, StopReason
from .._steps.job_log import Appender, JobLog
from .._steps.output_writer import Writer
from .._steps.step_runner import Rules
from .._tasks.job import Job
from .._tasks.task import TaskHandler
from .child_logging import ChildLogging
from .child_output import ChildOutput
from .child_timeout import raise_on_timeout
from .process_group import group_members
from .processes import handler_in
from .worker import Worker


def _end_with_parent(lifeline: int) -> None:
    # On Linux, the kernel ends the process group even while native code holds the GIL. Elsewhere the thread does it.
    fcntl.fcntl(lifeline, fcntl.F_SETOWN, -os.getpid())
    if sys.platform == "linux":
        # Many programs, such as all in Go, ignore the default, SIGIO.
        fcntl.fcntl(lifeline, fcntl.F_SETSIG, signal.SIGKILL)
    fcntl.fcntl(lifeline, fcntl.F_SETFL, os.O_ASYNC)

    def watch() -> None:
        os.read(lifeline, 1)
        os.killpg(0, signal.SIGKILL)

    threading.Thread(target=watch, daemon=True).start()


@functools.cache
def _load(name: str | None, file: str) -> ModuleType:
    if name is not None and name != "__main__":
        return importlib.import_module(name)
    # The worker's main script. Under another name, its `if __name__ == "__main__"` block does not run.
    # `multiprocessing` gives it that name too, and its processes load whichever script `__main__` is.
    # Stored errors may name their classes by the third.
    module = ModuleType("__mp_main__")
    sys.modules.update(dict.fromkeys(("__main__", "__mp_main__", "__lanemq_main__"), module))
    module.__file__ = file
    exec(compile(Path(file).read_bytes(), file, "exec", dont_inherit=True), vars(module))
    return module


def _find_handler(place: dict[str, Any]) -> Handler:
    if place["django"] and not importlib.import_module("django.apps").apps.ready:
        importlib.import_module("django").setup()
    for module in place["hooks"]:
        _load(*module)
    if "djangoTask" in place:
        handler: Handler = importlib.import_module("lanemq.django")._find_handler(*place["djangoTask"])
        return handler
    return handler_in(_load(*place["module"]), place["function"])


def _has_programs(initial_members: set[str] | None) -> bool:
    """In doubt true, which costs only a new process."""
    members = group_members()
    return members is None or initial_members is None or not members <= initial_members


def _cancel_alarm() -> None:
    """An alarm that a job has left behind would go off in the next. One that repeats belongs to a profiler."""
    if signal.getitimer(signal.ITIMER_REAL)[1] == 0:
        signal.alarm(0)


def _resident_bytes() -> int:
    try:
        return int(Path("/proc/self/statm").read_text().split()[1]) * resource.getpagesize()
    except OSError:
        # Other systems report only the peak, and macOS alone reports it in bytes.
        return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * (1 if sys.platform == "darwin" else 1024)


def main(settings: dict[str, int]) -> None:
    Worker._is_in_child = True
    # A service manager signals every process, but only the worker knows when the grace time ends.
    with handling_signals(lambda *_: None):
        _end_with_parent(settings["lifeline"])
        _serve(socket.socket(fileno=settings["socket"]), settings["log"])


def _serve(connection: socket.socket, log_pipe: int) -> None:
    connection.set_inheritable(False)
    os.set_inheritable(log_pipe, False)
    inbox: queue.SimpleQueue[bytes] = queue.SimpleQueue()
    lock = threading.RLock()
    running: Job | None = None
    output: ChildOutput | None = None
    sender: threading.Thread | None = None

    def receive() -> None:
        with contextlib.suppress(OSError):
            for line in connection.makefile("rb"):
                if not line.startswith(b'["output"'):
                    inbox.put(line)
                elif output is not None:
                    output.on_report(json.loads(line)[1])
        inbox.put(b"")

    def send(*event: Any) -> None:
        nonlocal sender
        with lock:
            sender = threading.current_thread()
            try:
                connection.sendall(json.dumps(event).encode() + b"\n")
            finally:
                sender = None

    def send_for(job: Message, *event: Any) -> bool:
        """The worker takes each event for one of the running job, but an earlier job may have left a thread or task."""
        with lock:
            if job is running:
                send(*event)
            return job is running

    def report_progress(job: Message, value: bytes) -> None:
        send_for(job, "progress", value.decode())

    class ProcessJob(Job):
        def _create_writer(self, log: JobLog) -> Writer:
            nonlocal output
            writer = ChildOutput(functools.partial(send_for, self))
            if self is running:
                output = writer
            return writer

        def _may_start(self) -> bool:
            if monotonic() < request["startBy"]:
                return True
            send("confirm")
            return inbox.get() == b"[true]\n"

        def _note_pause(self, scope: str, delay: float, reason: str) -> None:
            send_for(self, "pause", scope, delay, reason)

        def _stop(self, reason: StopReason) -> None:
            # The worker kills this process, unless the job's own ack has ended the lease.
            if send_for(self, "stop", reason) and not self._is_in_transaction:
                self._stop_reason = reason

        async def _before_own_ack(self) -> None:
            await super()._before_own_ack()
            if send_for(self, "before_own_ack"):
                inbox.get()

        def _after_own_ack(self, is_applied: bool) -> None:
            super()._after_own_ack(is_applied)
            send_for(self, "after_own_ack", is_applied)

    # One event loop serves all jobs, because clients that they share, such as connection pools, are bound to it.
    # With a factory, it is not the thread's current loop, which a synchronous task might close.
    runner = asyncio.Runner(loop_factory=asyncio.new_event_loop)
    appender_of = functools.cache(Appender)
    threading.Thread(target=receive, name="lanemq-receive", daemon=True).start()
    logs = ChildLogging(log_pipe, json.loads(inbox.get() or "{}"))
    handlers: dict[str, Handler] = {}
    initial_members: set[str] | None = None
    """This process, and the programs that were running before its first job."""

    def load(place: dict[str, Any]) -> Handler:
        if (key := json.dumps(place)) not in handlers:
            handlers[key] = _find_handler(place)
            logs.apply()
        return handlers[key]

    for line in iter(inbox.get, b""):
        send("received")
        request = json.loads(line)
        try:
            if "preload" in request:
                # A forwarder on the root logger would turn a later import's `basicConfig` into a no-op.
                for place in request["preload"]:
                    _find_handler(place)
                send("loaded", None)
                continue
            handler = load(request["task"])
        except BaseException as error:
            send("not_loaded", Ack.of(error).error)
            continue
        initial_members = initial_members or group_members()
        running = ProcessJob(request["queue"], request["message"], report_progress)
        raise_on_timeout(running, lambda: sender is threading.main_thread())
        send("began")
        running._lease_end = functools.partial(float, request["until"])
        assert isinstance(handler, TaskHandler)
        running._appender = appender_of(handler.task.queue.app.client)
        running._rules = Rules(handler.caught_errors, handler.timeout_of(running))
        ack = contextvars.copy_context().run(handler.run, running, runner)
        with lock:
            running = None
        _cancel_alarm()
        flush_output()
        fields = {name: getattr(ack, name) for name in ("status", "delay", "pause", "is_retriable", "is_unhandled")}
        fields["error"] = ack.error and ack.error[:4096]
        must_end = ack.status != "completed" and not ack.is_unhandled and _has_programs(initial_members)
        send("ack", fields, ack.result and ack.result.decode(), ack.waits, _resident_bytes(), must_end)
    runner.close()
