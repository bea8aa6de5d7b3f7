"""On Linux, ends the programs that a worker's threads and coroutines have started, if the worker dies.

Otherwise they would overlap with the retries of their jobs. The worker may share its process group with other programs,
so its own are known by an inherited environment variable. This file is also the script that kills them.
"""

from __future__ import annotations

import contextlib
import logging
import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

_VARIABLE = "_LANEMQ_WORKER"


@contextlib.contextmanager
def killing_orphans() -> Iterator[None]:
    """Applies if the process ends inside the block."""
    if sys.platform != "linux" or not os.path.isfile(__file__):
        yield
        return
    token = os.urandom(16).hex()
    # An idle shell needs far less memory than an interpreter.
    command = ["/bin/sh", "-c", 'read line || exec "$@"', "lanemq", sys.executable, "-IS", __file__]
    with contextlib.ExitStack() as stack:
        try:
            watcher = subprocess.Popen(
                [*command, token, str(os.getsid(0))], bufsize=0, stdin=subprocess.PIPE, start_new_session=True
            )
        except OSError as error:
            logging.getLogger("lanemq").info("programs that jobs start will outlive a crash of the worker: %s", error)
        else:
            assert watcher.stdin is not None
            os.register_at_fork(after_in_child=watcher.stdin.close)
            stack.enter_context(watcher)
            stack.callback(watcher.kill)
            os.environ[_VARIABLE] = token
            stack.callback(os.environ.pop, _VARIABLE, None)
        yield


def _kill_marked(token: str, session: int) -> None:
    """A program in a session of its own is meant to outlive its parent."""
    mark = f"{_VARIABLE}={token}".encode()
    # A program may start another during a pass, and its environment is unreadable for a moment while it starts.
    for _ in range(3):
        for pid in map(int, filter(str.isdecimal, os.listdir("/proc"))):
            with contextlib.suppress(OSError):
                if os.getsid(pid) == session and mark in Path(f"/proc/{pid}/environ").read_bytes():
                    os.kill(pid, signal.SIGKILL)
        time.sleep(0.05)


if __name__ == "__main__":
    _kill_marked(sys.argv[1], int(sys.argv[2]))
