"""Stores the errors that a task has caught, and decides which of those calls a retry repeats."""

from __future__ import annotations

import asyncio
import json
import threading
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from .._base.clock import monotonic
from .._base.drivers import driver
from .._base.entry_names import Prefix
from .._base.errors import DeadLetter, RetryLater
from .._base.frozen_errors import add_note
from .._client.message import leaves
from .._values.conversion import well_formed
from .endings import POLL_SECONDS, Call, Endings, kept_failures
from .job_log import JobLog
from .original_errors import Originals
from .restored_error import Restorer
from .stored_error import stored_error

_CAUSES_MAX = 10
_NAMED_MAX = 10
_DAY_SECONDS = 86_400
_OPT_OUT = "To repeat every failed step, declare caught_errors='repeat', or set LANEMQ_CAUGHT_ERRORS=repeat."


@dataclass(slots=True)
class _Work:
    """A step or gather of this run, outside other steps."""

    is_step: bool
    has_failed: bool = False
    """The step's function has raised, so the task assumes that it had no effect."""
    begun_at_error: int = 0
    """If the step has ended with an error: how many had begun by then."""


def _polls_max(delay: float) -> float:
    """A job that polls cannot be told from one that waits in vain for a kept error to pass, so both get about a day."""
    return min(1000, max(10, _DAY_SECONDS / max(delay, 1)))


def _with_causes(error: BaseException | None, depth: int) -> list[BaseException]:
    if error is None or depth == 0:
        return []
    causes = error.exceptions if isinstance(error, BaseExceptionGroup) else [error.__cause__]
    return [error, *(each for cause in causes for each in _with_causes(cause, depth - 1))]


def _is_withdrawn(call: Call, error: BaseException) -> bool:
    """It has lost a race, or a TaskGroup has cancelled it because of the failure before it."""
    return isinstance(error, asyncio.CancelledError) and call.has_raced


class CaughtErrors:
    def __init__(self, log: JobLog, endings: Endings, mode: str) -> None:
        self._repeats_all = self._must_forget = mode == "repeat"
        self._is_strict = mode == "strict"
        self._works: dict[Call, _Work] = {}
        """In the order of their beginnings."""
        self._unchecked: list[tuple[str, Restorer]] = []
        self._log = log
        self._endings = endings
        self._began_at = monotonic()
        self._errors: dict[int, tuple[Call, BaseException]] = {}
        """Those that the task has got, by `seq`."""
        self._unstored: list[dict[str, Any]] = []
        self._final_errors: list[BaseException] = []
        """Those of calls that cannot be repeated, such as the timeout of a wait."""
        self._storing = threading.Lock()
        self.originals = Originals()

    async def load(self) -> None:
        """A task that now repeats every failed step may have kept errors before."""
        if self._must_forget:
            await self._repeat(kept_failures(self._log))
            self._must_forget = False

    def restore(self, call: Call, stored: dict[str, Any]) -> Exception:
        """The copy of an earlier run's error."""
        restorer = Restorer()
        error = restorer.error(stored)
        self._unchecked.append((call.name, restorer))
        return error

    def late_class(self) -> Exception | None:
        """A library may create a class only when an `except` names it. The copy has then missed that branch."""
        unchecked, self._unchecked = self._unchecked, []
        for name, restorer in unchecked:
            if kind := restorer.late_class():
                fault = f"the error of {name} was replayed before its class {kind} existed"
                return RuntimeError(f"{fault}: use that class before the step. {_OPT_OUT}")
        return None

    def add_work(self, call: Call, *, is_step: bool) -> None:
        """For each step and gather, also if it is stored."""
        if not call.is_in_step:
            self._works[call] = _Work(is_step)

    def add(self, call: Call, raised: BaseException) -> BaseException:
        """Returns what the task gets in place of `raised`, which is what later runs will get."""
        if self._repeats_all:
            return raised
        work, error = self._works.get(call), raised
        failure = {"name": call.name, **self._endings.number(call)}
        if isinstance(raised, asyncio.CancelledError) and not call.is_replayed:
            self._unstored.append(failure | {"error": {"cancelledMs": round((monotonic() - self._began_at) * 1000)}})
        elif not call.is_stored:
            stored = json.loads(json.dumps(well_formed(stored_error(raised))))
            self._unstored.append(failure | {"error": stored})
            # Every run makes the error of a gather anew.
            if "children" not in stored:
                error = Restorer().error(stored)
                self.originals.add(error, raised)
        elif call.error is None:
            self._final_errors.append(raised)
            return raised
        self._errors[call.seq] = (call, error)
        if work and work.is_step:
            work.begun_at_error = len(self._works)
            work.has_failed = not (call.has_returned or isinstance(error, RetryLater) or _is_withdrawn(call, error))
        return error

    async def store(self, *, acts: bool = False) -> None:
        """Precedes a new call or a suspension. A step or gather `acts` on the errors so far."""
        seq = max(self._errors.copy(), default=0)
        while self._unstored:
            if not self._storing.acquire(blocking=False):
                await driver().sleep(POLL_SECONDS)
                continue
            try:
                for failure in self._unstored[:1]:
                    await self._log.put(Prefix.FAILED.of(failure["seq"]), json.dumps(failure).encode())
                    del self._unstored[0]
            finally:
                self._storing.release()
        if acts and seq:
            await self._log.put(Prefix.ACTED.of(seq), b"%d" % seq)

    async def allow_retry(self, thrown: BaseException, place: int, attempt: int) -> DeadLetter | None:
        """For a run that has failed with `thrown`, after `place` calls. Notes a kept error on `thrown`.

        Returns the error that ends a job which has polled for too long.
        """
        causes = set(map(id, _with_causes(thrown, _CAUSES_MAX)))
        repeated = self._choose_repeated(causes)
        kept = {
            seq: call.name
            for seq, (call, error) in self._errors.items()
            if not (seq in repeated or _is_withdrawn(call, error) or self._log.get(Prefix.STEP.of(call.name)))
        }
        await self._repeat(repeated)
        if not kept or any(id(each) in causes for each in self._final_errors):
            return None
        names = list(dict.fromkeys(kept.values()))
        more = f" and {len(names) - _NAMED_MAX} more" if len(names) > _NAMED_MAX else ""
        listed = ", ".join(names[:_NAMED_MAX]) + more
        note = f"The job keeps the caught error of {listed}, because a step or gather has followed it."
        delays = [each.delay for each in leaves(thrown) if isinstance(each, RetryLater)]
        if len(delays) < len(leaves(thrown)):
            note += " To repeat failed calls, raise from the error, or raise an ExceptionGroup of them."
            add_note(thrown, f"{note} {_OPT_OUT}")
            return None
        if any(id(self._errors[seq][1]) in causes for seq in repeated):
            return None
        note += " To repeat that call, raise RetryLater from the error."
        note += f" To poll without a limit, raise RetryLater inside a step. {_OPT_OUT}"
        if await self._may_poll(place, attempt, max(delays)):
            add_note(thrown, note)
            return None
        return DeadLetter(f"RetryLater has made no progress. {note} Then redrive the job.")

    def _choose_repeated(self, causes: set[int]) -> set[int]:
        """The table of caught errors in docs/reference/steps.md, for a run that has failed with these errors."""
        acted_seq = max(self._log.values(Prefix.ACTED), default=0)
        failed_seq, stored_seq = 0, 0
        for key, _ in self._log.checkpoints():
            prefix, _, name = key.partition(":")
            if prefix == Prefix.FAILED:
                failed_seq = max(failed_seq, int(name))
            elif prefix in (Prefix.STEP, Prefix.REJECTED, Prefix.GATHER):
                stored_seq = failed_seq
        errors, works = sorted(self._errors.items()), list(self._works.values())
        last_effect = max((index for index, each in enumerate(works) if not each.has_failed), default=-1)
        repeated: set[int] = set()
        for seq, (call, error) in errors:
            work = self._works.get(call)
            begun = work.begun_at_error if work and not _is_withdrawn(call, error) else -1
            have_fallbacks_failed = not self._is_strict and seq > stored_seq and last_effect < begun < len(works)
            follows_repeated = _is_withdrawn(call, error) and seq - 1 in repeated
            if seq > acted_seq or id(error) in causes or have_fallbacks_failed or follows_repeated:
                repeated.add(seq)
        return repeated

    async def _repeat(self, failures: Iterable[int]) -> None:
        if seqs := [seq for seq in sorted(failures) if self._log.get(Prefix.FAILED.of(seq))]:
            await self._log.put(Prefix.RETRIED.of(seqs[0]), json.dumps(seqs).encode())

    async def _may_poll(self, place: int, attempt: int, delay: float) -> bool:
        """Stores the attempt of the first poll in this place, and null after the last, so a redrive counts anew."""
        marks = self._log.values(Prefix.POLLING.of(place))
        is_first = not marks or marks[-1] is None or attempt < marks[-1]
        if not is_first and attempt - marks[-1] < _polls_max(delay):
            return True
        await self._log.put(Prefix.POLLING.of(place, len(marks) + 1), b"%d" % attempt if is_first else b"null")
        return is_first
