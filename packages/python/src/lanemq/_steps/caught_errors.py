"""A failed run repeats its failed calls. If a step has followed one, only its error or a stuck job does."""

from __future__ import annotations

import asyncio
import dis
import json
import threading
from typing import Any

from .._base.clock import monotonic
from .._base.drivers import driver
from .._base.errors import EventTimeout
from .._client.message import leaves
from .._values.conversion import well_formed
from .endings import POLL_SECONDS, Call, Endings
from .job_log import JobLog
from .stored_error import stored_error

_CAUSES_MAX = 10
# A job that fails this often in one place is stuck, even if the text of its error varies.
_FAILURES_MAX = 3


def _replaced_by(error: BaseException) -> BaseException | None:
    """The caught error, if its `except` block has raised this one itself, and not through a function that failed."""
    caught, origin = error.__context__, error.__traceback__
    while origin and origin.tb_next:
        origin = origin.tb_next
    if caught is None or not (origin and caught.__traceback__) or caught.__traceback__.tb_frame is not origin.tb_frame:
        return None
    return caught if dis.opname[origin.tb_frame.f_code.co_code[origin.tb_lasti]] == "RAISE_VARARGS" else None


def _with_causes(error: BaseException | None, depth: int) -> list[BaseException]:
    if error is None or depth == 0:
        return []
    causes = error.exceptions if isinstance(error, BaseExceptionGroup) else [error.__cause__ or _replaced_by(error)]
    return [error, *(each for cause in causes for each in _with_causes(cause, depth - 1))]


class CaughtErrors:
    def __init__(self, log: JobLog, endings: Endings) -> None:
        self._log = log
        self._endings = endings
        self._began_at = monotonic()
        self._errors: dict[int, tuple[Call, BaseException]] = {}
        """Those that the task has got, by `seq`."""
        self._unstored: list[dict[str, Any]] = []
        self._storing = threading.Lock()

    def add(self, call: Call, error: BaseException) -> None:
        failure = {"name": call.name, **self._endings.number(call)}
        if isinstance(error, asyncio.CancelledError) and not call.is_replayed:
            self._unstored.append(failure | {"error": {"cancelledMs": round((monotonic() - self._began_at) * 1000)}})
        elif not call.is_stored:
            self._unstored.append(failure | {"error": stored_error(error)})
        elif call.error is None:
            return
        self._errors[call.seq] = (call, error)

    async def store(self, *, acts: bool = False) -> None:
        """To be awaited before a new call or a suspension. A step or gather `acts` on the errors so far."""
        seq = max(self._errors.copy(), default=0)
        while self._unstored:
            if not self._storing.acquire(blocking=False):
                await driver().sleep(POLL_SECONDS)
                continue
            try:
                for failure in self._unstored[:1]:
                    await self._log.put(f"failed:{failure['seq']}", json.dumps(well_formed(failure)).encode())
                    del self._unstored[0]
            finally:
                self._storing.release()
        if acts and seq:
            await self._log.put(f"acted:{seq}", b"%d" % seq)

    async def allow_retry(self, thrown: BaseException, last_seq: int) -> str | None:
        """For a run that has failed with `thrown`. If the next run repeats none of the failed calls, returns why."""
        causes = set(map(id, _with_causes(thrown, _CAUSES_MAX)))
        acted_seq = max((value for key, value in self._log.checkpoints() if key.startswith("acted:")), default=0)
        repeated: list[int] = []
        kept: dict[int, str] = {}
        for seq, (call, error) in sorted(self._errors.items()):
            # It has lost a race, or a TaskGroup has cancelled it because of the failure before it.
            is_withdrawn = isinstance(error, asyncio.CancelledError) and call.has_raced
            if seq > acted_seq or id(error) in causes or (is_withdrawn and repeated[-1:] == [seq - 1]):
                repeated.append(seq)
            elif not is_withdrawn and not self._log.get(f"step:{call.name}"):
                kept[seq] = call.name
        has_timed_out = any(isinstance(each, EventTimeout) for each in _with_causes(thrown, _CAUSES_MAX))
        is_own_error = bool(kept) and not repeated and not has_timed_out
        if is_own_error and await self._is_stuck(thrown, last_seq):
            repeated = list(kept)
        if seqs := [seq for seq in repeated if self._log.get(f"failed:{seq}")]:
            await self._log.put(f"retried:{seqs[0]}", json.dumps(seqs).encode())
        if repeated or not is_own_error:
            return None
        return (
            f"The job keeps the caught error of {kept[max(kept)]}, because a step or gather has followed it. "
            "If the job keeps failing here, that call is repeated."
        )

    async def _is_stuck(self, thrown: BaseException, last_seq: int) -> bool:
        """Counts a failure after the ending `last_seq`, such as that of a task that has collected errors."""
        text = ascii(leaves(thrown)[0].args)[:100]
        earlier = [value for key, value in self._log.checkpoints() if key.startswith(f"stuck:{last_seq}:")]
        await self._log.put(f"stuck:{last_seq}:{len(earlier) + 1}", json.dumps(text).encode())
        return len(earlier) + 1 >= _FAILURES_MAX or text in earlier
