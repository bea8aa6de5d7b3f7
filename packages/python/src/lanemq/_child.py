"""The main program of a child process; see `_processes.py`."""

from __future__ import annotations

import contextlib
import fcntl
import functools
import importlib
import json
import logging
import os
import signal
import socket
import sys
import threading
from pathlib import Path
from types import ModuleType
from typing import Any

from ._jobs import Job
from ._message import Ack
from ._worker import LOG_FORMAT

IMPORT_NAME = "__lanemq_main__"


def _end_with_parent(lifeline: int) -> None:
    # On Linux, SIGIO ends the process group even while native code holds the GIL. Elsewhere the thread does it.
    fcntl.fcntl(lifeline, fcntl.F_SETOWN, -os.getpid())
    fcntl.fcntl(lifeline, fcntl.F_SETFL, os.O_ASYNC)

    def watch() -> None:
        os.read(lifeline, 1)
        os.killpg(0, signal.SIGKILL)

    threading.Thread(target=watch, daemon=True).start()


@functools.cache
def _load(name: str | None, file: str) -> ModuleType:
    if name is not None:
        return importlib.import_module(name)
    # The worker's main script. Under another name, its `if __name__ == "__main__"` block does not run.
    module = sys.modules[IMPORT_NAME] = ModuleType(IMPORT_NAME)
    module.__file__ = file
    exec(compile(Path(file).read_bytes(), file, "exec", dont_inherit=True), vars(module))
    return module


def main(settings: dict[str, int]) -> None:
    # A service manager signals every process, but only the worker knows when the grace time ends.
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda *_: None)
    _end_with_parent(settings["lifeline"])
    connection = socket.socket(fileno=settings["socket"])
    connection.set_inheritable(False)
    lock = threading.Lock()

    def send(*event: Any) -> None:
        with lock:
            connection.sendall(json.dumps(event).encode() + b"\n")

    for line in connection.makefile("rb"):
        request = json.loads(line)
        place = request["task"]
        try:
            module = _load(place["module"], place["file"])
            handler = functools.reduce(getattr, place["function"].split("."), module)._handler
        except BaseException as error:
            ack = Ack.of(error)
        else:
            logging.basicConfig(level=settings["logLevel"], format=LOG_FORMAT)
            send("began")
            ack = handler.run(
                Job(request["queue"], request["message"], lambda _, value: send("progress", value.decode()))
            )
        for stream in (sys.stdout, sys.stderr):
            with contextlib.suppress(Exception):
                stream.flush()
        send("ack", ack.status, ack.error and ack.error[:4096], ack.delay, ack.result and ack.result.decode())
