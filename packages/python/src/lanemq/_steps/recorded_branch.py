"""The copy of an error may lead a task elsewhere than the original did.

The log has the calls that followed the original, so the first run with the copy must make them too. That run comes at
once, before a deploy can change the calls. Later runs are free.
"""

from __future__ import annotations

import re
import threading

from .._base.drivers import driver
from .._base.entry_names import Prefix
from .endings import GRACE_SECONDS, POLL_SECONDS, Call, Endings, kept_failures
from .grace_clock import GraceClock
from .job_log import JobLog


class RecordedBranch:
    def __init__(self, log: JobLog, endings: Endings, attempt: int) -> None:
        self._log, self._endings, self._attempt = log, endings, attempt
        self._lock = threading.Lock()
        self.unchecked: dict[int, str] = {}
        """The steps whose errors have inexact copies that no run has checked, by `seq`."""
        self._known: set[str] = set()
        """The calls that earlier runs have begun."""
        self._missing: list[str] = []
        """Those that this run has yet to make, the last first."""
        self._seq = self._recorded_attempt = 0
        self._is_loaded = self._is_early = False
        self._clock, self._grace_calls, self._grace_until = GraceClock(), -1, 0.0

    def load(self) -> None:
        with self._lock:
            if self._is_loaded:
                return
            self._is_loaded, checked = True, max(self._log.values(Prefix.CHECKED), default=0)
            failures = kept_failures(self._log).items()
            self.unchecked = {seq: each["name"] for seq, each in failures if each.get("inexact") and seq > checked}
            self._seq = max(self.unchecked, default=0)
            # A redrive accepts the departure that has dead-lettered the job.
            if self._seq and not (self._attempt == 1 and self._log.get(Prefix.DEPARTED.of(self._seq))):
                self._recorded_attempt = dict(failures)[min(self.unchecked)]["inexact"]
                self._read_calls()

    def _read_calls(self) -> None:
        calls: list[str] = []
        places: dict[int, int] = {}
        for key, value in self._log.checkpoints():
            prefix, _, name = key.partition(":")
            if prefix == Prefix.FAILED:
                places[value["seq"]] = len(calls)
                calls += [value["name"], value.get("next", "")]
            elif prefix in (Prefix.SLEEP, Prefix.WAIT, Prefix.GATHER):
                calls.append(name)
                self._known.add(name)
            elif prefix == Prefix.ENDED or (prefix == Prefix.STEP and value.get("outer")):
                calls.append(name)
            elif prefix == Prefix.RETRIED:
                # A step that is repeated may rightly lead elsewhere.
                calls = [each if index <= places[value[0]] else "" for index, each in enumerate(calls)]
        self._missing = [name for name in reversed(calls[places[min(self.unchecked)] :]) if name]
        self._is_early = not self._known.isdisjoint(self._missing[:1])
        self._known.update(calls)

    def _has_called(self, name: str) -> bool:
        """A task may put its attempt into a name, to have a step run in each."""
        places = re.finditer(rf"(?<!\d){self._recorded_attempt}(?!\d)", name)
        renamed = [f"{name[: each.start()]}{self._attempt}{name[each.end() :]}" for each in places]
        return any(map(self._endings.has_called, [name, *renamed]))

    def _next_missing(self) -> str | None:
        with self._lock:
            while self._missing and self._has_called(self._missing[-1]):
                self._missing.pop()
            return self._missing[-1] if self._missing else None

    def fault(self) -> str | None:
        """Set while the run is behind the one that had the original."""
        if not (missing := self._next_missing()):
            return None
        first = next(iter(self.unchecked.values()))
        # A run that comes before the end of a wait must not skip that wait, even if it skips the error.
        if not (self._is_early or self._endings.has_called(first)):
            return None
        name = next(filter(self._endings.has_called, reversed(self.unchecked.values())), first)
        return f"the task called {missing} after the error of {name}, but not after the stored copy of that error"

    def is_catching_up(self) -> bool:
        """A parallel branch may still be on its way to a recorded call, so new calls and a suspension wait for it."""
        if self._grace_calls != (calls := self._endings.calls_outside_steps):
            self._grace_until, self._grace_calls = self._clock.now() + GRACE_SECONDS, calls
        return bool(self.fault()) and self._clock.now() < self._grace_until

    async def is_left_by(self, call: Call) -> bool:
        if call.is_in_step or call.is_stored or call.name in self._known:
            return False
        while self.is_catching_up():
            await driver().sleep(POLL_SECONDS)
        return bool(self.fault())

    async def store_pass(self, *, is_ending: bool = False) -> None:
        if self._seq and not (self.fault() if is_ending else self._next_missing()):
            await self._log.put(Prefix.CHECKED.of(self._seq), b"%d" % self._seq)

    async def store_departure(self) -> None:
        await self._log.put(Prefix.DEPARTED.of(self._seq), b"null")
