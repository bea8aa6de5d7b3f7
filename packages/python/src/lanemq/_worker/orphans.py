"""On Linux, ends the programs that a worker's threads and coroutines have started, if the worker dies.

Otherwise they would overlap with the retries of their jobs. The worker may share its process group with other programs,
so its own are known by a mark that they inherit. This file is also the script that kills them.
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

# The mark is a random value of this limit, which Linux has ignored since 2.4.25. An environment variable would miss
# programs that get their own environment, and forks, for which /proc shows the environment of the worker's start.
_RLIMIT_LOCKS = 10


@contextlib.contextmanager
def killing_orphans() -> Iterator[None]:
    """Applies if the process ends inside the block."""
    if sys.platform != "linux" or not os.path.isfile(__file__):
        yield
        return
    import resource

    mark = int.from_bytes(os.urandom(4)) >> 2 | 1 << 30
    # An idle shell needs far less memory than an interpreter.
    command = ["/bin/sh", "-c", 'read line || exec "$@"', "lanemq", sys.executable, "-IS", __file__]
    with contextlib.ExitStack() as stack:
        try:
            limits = resource.getrlimit(_RLIMIT_LOCKS)
            resource.setrlimit(_RLIMIT_LOCKS, (mark, limits[1]))
            stack.callback(resource.setrlimit, _RLIMIT_LOCKS, limits)
            watcher = subprocess.Popen(
                [*command, str(mark), str(os.getsid(0))], bufsize=0, stdin=subprocess.PIPE, start_new_session=True
            )
        except (OSError, ValueError) as error:
            logging.getLogger("lanemq").info("programs that jobs start will outlive a crash of the worker: %s", error)
        else:
            assert watcher.stdin is not None
            os.register_at_fork(after_in_child=watcher.stdin.close)
            stack.enter_context(watcher)
            stack.callback(watcher.kill)
        yield


def _kill_marked(mark: int, session: int) -> None:
    """A program in a session of its own is meant to outlive its parent."""
    import resource

    # A program may start another during a pass.
    for _ in range(3):
        for pid in map(int, filter(str.isdecimal, os.listdir("/proc"))):
            with contextlib.suppress(OSError):
                if os.getsid(pid) == session and resource.prlimit(pid, _RLIMIT_LOCKS)[0] == mark:
                    os.kill(pid, signal.SIGKILL)
        time.sleep(0.05)


if __name__ == "__main__":
    _kill_marked(int(sys.argv[1]), int(sys.argv[2]))
