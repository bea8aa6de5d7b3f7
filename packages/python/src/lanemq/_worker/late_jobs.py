"""A job can pass its deadline after the pop, as when another handler blocks the event loop.

The worker then returns it once, and the broker decides: a later call may have extended the deadline, and the clocks
may differ.
"""

from __future__ import annotations

import time
from collections import OrderedDict
from datetime import datetime

from .._client.message import Message

_REMEMBER_SECONDS = 3600


class LateJobs:
    def __init__(self) -> None:
        self._returned_at: OrderedDict[tuple[str | None, str], float] = OrderedDict()
        """By message ID and deadline, oldest first."""

    def set_deadline(self, message: Message) -> None:
        """The handler checks it in the loop, thread or process in which it starts."""
        expires_at = message._wire.get("expiresAt")
        if expires_at and (message._id, expires_at) not in self._returned_at:
            message._wire["deadline"] = datetime.fromisoformat(expires_at).timestamp()

    def note_return(self, message: Message) -> None:
        now = time.time()
        while next(iter(self._returned_at.values()), now) < now - _REMEMBER_SECONDS:
            self._returned_at.popitem(last=False)
        if message._is_late:
            self._returned_at[message._id, message._wire["expiresAt"]] = now
