"""A task may read a field that the copy of an error lacks just to log it. Only taking another branch is a fault."""

from __future__ import annotations

from .._base.drivers import driver
from .._base.entry_names import Prefix
from .endings import GRACE_SECONDS, POLL_SECONDS, Call, Endings
from .grace_clock import GraceClock
from .job_log import JobLog


class RecordedBranch:
    def __init__(self, endings: Endings) -> None:
        self.gaps: dict[str, None] = {}
        """Describes each such read."""
        self.unwatched_gap: str | None = None
        """An error keeps its own class, so a read of an attribute that it lacks itself cannot be noticed."""
        self._endings = endings
        self._names: set[str] | None = None
        """The calls that earlier runs have made outside steps."""
        self._last: str | None = None

    def load(self, log: JobLog) -> None:
        if self._names is not None:
            return
        names: set[str] = set()
        last = None
        for key, value in log.checkpoints():
            prefix, _, rest = key.partition(":")
            is_wait = prefix in (Prefix.SLEEP, Prefix.WAIT, Prefix.GATHER, Prefix.ENDED)
            if prefix == Prefix.RETRIED:
                # A step that is repeated may rightly lead elsewhere.
                last = None
            elif is_wait or prefix == Prefix.FAILED or (prefix == Prefix.STEP and not value.get("inner")):
                name = value["name"] if prefix == Prefix.FAILED else rest
                last = last if name in names else name
                names.add(name)
        self._last, self._names = last, names

    def _if_behind(self, gap: str | None) -> str | None:
        if not gap or self._last is None or self._endings.has_called(self._last):
            return None
        return f"{gap}, and the run has not reached {self._last} as an earlier one did"

    def fault(self) -> str | None:
        """Set from such a read until the run has come as far as the earlier ones."""
        return self._if_behind(", ".join(list(self.gaps)[-3:]))

    def warning(self) -> str | None:
        return self._if_behind(self.unwatched_gap) or next(iter(self.gaps), None)

    async def is_left_by(self, call: Call) -> bool:
        """The new call may belong to a parallel branch, so the others get time to catch up."""
        if not self.gaps or call.is_in_step or call.name in (self._names or ()):
            return False
        clock, calls, until = GraceClock(), -1, 0.0
        while self.fault():
            if calls != self._endings.calls_outside_steps:
                calls, until = self._endings.calls_outside_steps, clock.now() + GRACE_SECONDS
            if clock.now() >= until:
                return True
            await driver().sleep(POLL_SECONDS)
        return False
