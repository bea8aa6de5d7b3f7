"""A clock for leases and timeouts that goes on while a test has frozen the time."""

from __future__ import annotations

import asyncio
import functools
import sys
import time
from collections.abc import Callable

# freezegun replaces every module attribute that is the real function, but does not look inside a partial.
monotonic: Callable[[], float] = functools.partial(
    getattr(sys.modules.get("freezegun.api"), "real_monotonic", time.monotonic)
)


def is_frozen() -> bool:
    """If so, the timers of the application's event loop may never fire."""
    return time.monotonic.__module__ != "time"


class EventLoop(asyncio.SelectorEventLoop):
    def time(self) -> float:
        return monotonic()
