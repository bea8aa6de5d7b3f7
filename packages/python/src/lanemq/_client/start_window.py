"""How long a task worker may start jobs after the broker has delivered or confirmed their lease."""

from __future__ import annotations

from collections import deque

from .._base.clock import monotonic

CONFIRM_HEADERS = {"lanemq-confirm": "1"}
WAITED_HEADER = "lanemq-waited"
# The broker waits for 0.25 s. The rest is a margin for the way from the check to the handler.
_WINDOW_SECONDS = 0.1


class StartWindow:
    def __init__(self) -> None:
        self._trips = deque([0.0] * 4, maxlen=4)
        """The latest round trips. They do not overlap, so one stall adds only one long trip."""
        self._measured_at = 0.0

    def end_of(self, sent_at: float) -> float:
        """Call it when a response arrives, with the earliest time at which the broker can have decided the request.

        On a slow network every response would come too late, so the window grows with the usual round trip.
        """
        if sent_at >= self._measured_at:
            self._measured_at = monotonic()
            self._trips.append(self._measured_at - sent_at)
        return sent_at + max(_WINDOW_SECONDS, 2 * min(self._trips))
