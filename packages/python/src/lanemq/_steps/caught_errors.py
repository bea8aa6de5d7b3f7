"""Decides which errors of calls later runs get again, and which calls they repeat instead."""

from __future__ import annotations

import asyncio
import dis
import json
import math
import re
import threading
from typing import Any

from .._base.clock import monotonic
from .._base.drivers import driver
from .._values.conversion import well_formed
from .endings import POLL_SECONDS, Call, Endings
from .job_log import JobLog, encode_entry
from .stored_error import stored_error

_CAUSES_MAX = 10


def _replaced_by(error: BaseException) -> BaseException | None:
    """The caught error, if its `except` block has raised this one itself, and not through a function that failed."""
    caught, origin = error.__context__, error.__traceback__
    while origin and origin.tb_next:
        origin = origin.tb_next
    if caught is None or not (origin and caught.__traceback__) or caught.__traceback__.tb_frame is not origin.tb_frame:
        return None
    return caught if dis.opname[origin.tb_frame.f_code.co_code[origin.tb_lasti]] == "RAISE_VARARGS" else None


class CaughtErrors:
    def __init__(self, log: JobLog, endings: Endings) -> None:
        self._log = log
        self._endings = endings
        self._began_at = monotonic()
        self._seqs: dict[int, tuple[int, BaseException]] = {}
        """Of each error that the task has got, by its ID."""
        self._calls: dict[int, Call] = {}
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
        self._seqs[id(error)] = (call.seq, error)
        self._calls[call.seq] = call

    async def store(self) -> None:
        """To be awaited before the job acts on the errors: by a new call, or by its suspension."""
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

    async def allow_retry(self, error: BaseException, last_seq: int) -> None:
        """For a run that has failed after the ending `last_seq`: lets the next repeat the calls that are to blame."""
        blamed = self._blamed(error, _CAUSES_MAX)
        # The task may have used a part of an error that its copy lacks.
        last = self._calls.get(last_seq)
        if last and last.is_replayed and isinstance(error, AttributeError | LookupError | TypeError):
            blamed.append(last_seq)
        first = min(blamed) if blamed else min(self._first_recent(), self._last_of_retry_loop())
        seqs = [seq for seq in sorted(self._calls) if seq >= first and self._log.get(f"failed:{seq}")]
        if not seqs:
            return
        # An error of the task's own may be unrelated. Twice in one place, it follows from the caught ones.
        stuck = encode_entry("checkpoint", f"stuck:{last_seq}", b"null")
        if blamed or not (await self._log.append([stuck]))["stored"][0]:
            await self._log.put(f"retried:{seqs[0]}", json.dumps(seqs).encode())

    def _first_recent(self) -> float:
        """The first failure that has not been followed by both a step and a wait."""
        first, has_acted, has_waited = math.inf, False, False
        for key, value in reversed(self._log.checkpoints()):
            has_acted |= key.startswith(("step:", "gather:"))
            has_waited |= key.startswith(("sleep:", "wait:", "gather:", "ended:"))
            if has_acted and has_waited:
                break
            if key.startswith("failed:"):
                first = min(first, value["seq"])
        return first

    def _last_of_retry_loop(self) -> float:
        """The last failure, if the same calls have followed it as the one before, apart from their indexes."""
        seq, before, last = math.inf, None, None
        for key, value in self._log.checkpoints():
            if key.startswith("failed:"):
                seq, before, last = value["seq"], last, re.sub("[0-9]", "", value["name"])
            elif last is not None and key.startswith(("step:", "ended:")):
                last += re.sub("[0-9]", "", key)
        return seq if last == before else math.inf

    def _blamed(self, error: BaseException | None, depth: int) -> list[int]:
        if error is None or depth == 0:
            return []
        if id(error) in self._seqs:
            return [self._seqs[id(error)][0]]
        causes = error.exceptions if isinstance(error, BaseExceptionGroup) else [error.__cause__ or _replaced_by(error)]
        return [seq for cause in causes for seq in self._blamed(cause, depth - 1)]
