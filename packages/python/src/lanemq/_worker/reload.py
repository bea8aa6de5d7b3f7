"""`--reload`: restarts the worker when a Python file in the current directory changes."""

from __future__ import annotations

import contextlib
import os
import sys
import threading
import time
from collections.abc import Callable
from typing import NoReturn

from .._client.consumer import flush_output

_POLL_SECONDS = 0.5
_SKIPPED = ("__pycache__", "node_modules", "site-packages")


def _modification_times(root: str) -> dict[str, int]:
    times = {}
    for directory, children, files in os.walk(root):
        is_environment = "pyvenv.cfg" in files and directory != root
        children[:] = [name for name in children if not (is_environment or name.startswith(".") or name in _SKIPPED)]
        for name in files:
            if name.endswith(".py"):
                with contextlib.suppress(OSError):
                    file = os.path.join(directory, name)
                    times[file] = os.stat(file).st_mtime_ns
    return times


class Reloader:
    """Create it before the application is imported, so that it misses no change."""

    def __init__(self) -> None:
        self._root = os.getcwd()
        self._times = _modification_times(self._root)
        self._environment = dict(os.environ)

    def wait(self) -> None:
        while _modification_times(self._root) == self._times:
            time.sleep(_POLL_SECONDS)

    def on_change(self, call: Callable[[], None]) -> None:
        def watch() -> None:
            self.wait()
            call()

        threading.Thread(target=watch, name="lanemq-reload", daemon=True).start()

    def restart(self) -> NoReturn:
        """Replaces this process, so it keeps its ID and its terminal."""
        print("a file has changed, and the worker restarts", file=sys.stderr)
        flush_output()
        os.chdir(self._root)
        os.execve(sys.executable, [sys.executable, *sys.orig_argv[1:]], self._environment)
