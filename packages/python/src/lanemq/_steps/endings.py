"""The order in which a job's calls end.

Each ending gets a number, `seq`, which is stored with it. Every run hands the endings to the task in that order, and
lets it react to each before the next, so every race has the same winner in every run.
"""

from __future__ import annotations

import asyncio
import bisect
import math
import threading
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from .._base.drivers import BlockingDriver, driver, is_in_event_loop
from .._base.entry_names import Prefix
from .grace_clock import GraceClock
from .job_log import JobLog

# How long code outside steps may take to reach its next call, where that matters.
GRACE_SECONDS = 2.0
POLL_SECONDS = 0.005
_SETTLE_TURNS = 30


@dataclass(slots=True, eq=False)
class Call:
    name: str
    is_in_step: bool
    branch: object
    has_raced: bool = False
    """It has overlapped with another call."""
    seq: int = 0
    is_stored: bool = False
    is_replayed: bool = False
    has_returned: bool = False
    """The step's function has returned, even if its value could not be stored."""
    error: dict[str, Any] | None = None
    """How it has failed in an earlier run."""
    ended_at: float = 0
    wake: Callable[[], None] | None = None


def current_task() -> asyncio.Task[Any] | None:
    return asyncio.current_task() if is_in_event_loop() else None


def current_branch() -> object:
    return current_task() or threading.get_ident()


async def settle(seconds: float = POLL_SECONDS) -> None:
    """Gives the other branches some turns of the loop, or threads this time, to reach their next call."""
    if isinstance(driver(), BlockingDriver):
        await driver().sleep(seconds)
        return
    for _ in range(_SETTLE_TURNS):
        await asyncio.sleep(0)


def kept_failures(log: JobLog) -> dict[int, dict[str, Any]]:
    """The stored failures whose calls no retry has repeated, by ascending `seq`."""
    retried = {seq for seqs in log.values(Prefix.RETRIED) for seq in seqs}
    failures = sorted(log.values(Prefix.FAILED), key=lambda each: each["seq"])
    return {each["seq"]: each for each in failures if each["seq"] not in retried}


class Endings:
    """Any thread or event loop may use it."""

    def __init__(self, log: JobLog, main_task: Callable[[], object]) -> None:
        self.calls_outside_steps = 0
        """How many this run has begun."""
        self._log = log
        self._main_task = main_task
        self._lock = threading.RLock()
        self._stored: dict[str, dict[str, Any]] = {}
        self._failures: dict[str, list[dict[str, Any]]] = {}
        self._expected: list[tuple[int, str]] = []
        """Stored endings of races whose calls this run has yet to make, the last first."""
        self._clock = GraceClock()
        self._expected_until: float | None = None
        self._called: set[str] = set()
        self._pending: set[Call] = set()
        self._pending_outside_steps = 0
        self._checking: set[Call] = set()
        """Waits that are finding out whether they are over."""
        self._over: list[Call] = []
        """Waits that are over and have no number yet, by the time of their end."""
        self._numbered: list[Call] = []
        self._barrier = 0
        """The next wait gets its number once the task has had the endings up to this one."""
        self._seq = 0
        self._last: Call | None = None
        self._is_loaded = False

    def begin(self, name: str, *, is_in_step: bool, is_wait: bool) -> Call:
        with self._lock:
            call = Call(name, is_in_step, current_branch(), not is_in_step and self._pending_outside_steps > 0)
            if call.has_raced and self._pending_outside_steps == 1:
                for other in self._pending:
                    other.has_raced = not other.is_in_step
            self._pending_outside_steps += not is_in_step
            self.calls_outside_steps += not is_in_step
            self._pending.add(call)
            self._called.add(name)
            if self._is_loaded:
                self._restore(call)
            if is_wait:
                self._checking.add(call)
            return call

    def index(self) -> None:
        """Once the log is loaded: gives each call the ending that an earlier run stored for it."""
        with self._lock:
            if self._is_loaded:
                return
            self._is_loaded = True
            failures = kept_failures(self._log).values()
            for key, value in self._log.checkpoints():
                kind, _, name = key.partition(":")
                if kind not in (Prefix.STEP, Prefix.ENDED, Prefix.FAILED):
                    continue
                # Release 0.7 stored no numbers.
                seq = value.get("seq", self._seq + 1)
                self._seq = max(self._seq, seq)
                if kind != Prefix.FAILED:
                    self._stored[name] = {"name": name, "seq": seq, "raced": value.get("raced")}
            for failure in failures:
                self._failures.setdefault(failure["name"], []).append(failure)
            endings = [*failures, *self._stored.values()]
            self._expected = sorted(
                ((each["seq"], each["name"]) for each in endings if each.get("raced")), reverse=True
            )
            self._barrier = self._seq
            for call in self._pending:
                self._restore(call)

    def _restore(self, call: Call) -> None:
        failures = self._failures.get(call.name)
        if ending := failures.pop(0) if failures else self._stored.get(call.name):
            call.seq, call.error = ending["seq"], ending.get("error")
            call.is_stored = call.is_replayed = True
            bisect.insort(self._numbered, call, key=lambda each: each.seq)

    def number(self, call: Call) -> dict[str, Any]:
        """Gives the call the next number, unless it has one. Returns the fields to store."""
        with self._lock:
            if not call.seq:
                call.seq = self._seq = self._seq + 1
                self._numbered.append(call)
        return {"seq": call.seq, "raced": True} if call.has_raced else {"seq": call.seq}

    def reopen(self, call: Call) -> None:
        """Takes the stored ending from a call that has to run after all, because the task has changed."""
        with self._lock:
            if call.seq:
                call.seq, call.error, call.is_stored, call.is_replayed = 0, None, False, False
                self._numbered.remove(call)
                self._wake()

    def set_checking(self, call: Call, *, is_checking: bool) -> None:
        """No wait gets a number meanwhile, since this one may have ended before it."""
        with self._lock:
            (self._checking.add if is_checking else self._checking.discard)(call)
            self._wake()

    async def number_wait(self, call: Call, ended_at: float) -> None:
        """Numbers waits by the time of their end. One at a time, since each may lead to an earlier one."""

        def is_next() -> bool:
            is_free = not self._checking and not (self._numbered and self._numbered[0].seq <= self._barrier)
            return is_free and self._over[0] is call

        with self._lock:
            call.ended_at = ended_at
            bisect.insort(self._over, call, key=lambda each: each.ended_at)
            self.set_checking(call, is_checking=False)
        await self._until(call, is_next, is_settled=False)
        with self._lock:
            self._over.remove(call)
            self._barrier = self.number(call)["seq"]

    async def turn(self, call: Call) -> None:
        """Returns when the task may have the call's ending."""
        self.number(call)
        self.set_checking(call, is_checking=False)
        # A branch that makes a call has reacted to its last one.
        is_settled = call.branch == (self._last.branch if self._last else self._main_task() or threading.get_ident())
        await self._until(call, lambda: self._numbered[0] is call, is_settled=is_settled)
        self._expected_until = None

    def leave(self, call: Call) -> None:
        with self._lock:
            self._last = call
            self._pending_outside_steps -= not call.is_in_step
            self._pending.discard(call)
            if call.seq:
                self._numbered.remove(call)
            if call in self._over:
                self._over.remove(call)
            self.set_checking(call, is_checking=False)

    def expects_call(self, before: float = math.inf) -> bool:
        """Whether a branch may still be on its way to a call that ended earlier. A deploy may have removed it."""
        with self._lock:
            while self._expected and self._expected[-1][1] in self._called:
                self._expected.pop()
            if not self._expected or self._expected[-1][0] >= before:
                return False
            self._expected_until = until = self._expected_until or self._clock.now() + GRACE_SECONDS
            if self._clock.now() >= until:
                self.stop_expecting()
            return bool(self._expected)

    def pending(self) -> list[Call]:
        with self._lock:
            return list(self._pending)

    def stop_expecting(self) -> None:
        with self._lock:
            self._expected.clear()

    async def _until(self, call: Call, is_next: Callable[[], bool], *, is_settled: bool) -> None:
        settled_after = self._last if is_settled else call
        while True:
            signal = None
            with self._lock:
                last = self._last
                if not is_next():
                    signal = driver().signal()
                    call.wake = signal.set
                elif settled_after is last and not self.expects_call(call.seq or math.inf):
                    return
            if signal is not None:
                await signal.wait()
            elif settled_after is last:
                await driver().sleep(POLL_SECONDS)
            else:
                settled_after = last
                # Many threads share the time, or it would limit their throughput.
                await settle(POLL_SECONDS / len(self._pending))

    def _wake(self) -> None:
        for call in (*self._numbered[:1], *self._over[:1]):
            wake, call.wake = call.wake, None
            if wake is not None:
                wake()
