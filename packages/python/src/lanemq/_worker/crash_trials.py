"""Finds out whether a job crashes its worker.

A crash expires every lease of the process, so a count of lost leases cannot tell. A job's last run before `max_crashes`
is therefore a trial: the worker lets its other jobs end, starts no new ones, and stores a key for as long as the job is
alone. Only a crash that leaves this key dead-letters the job.

Other jobs wait for a limited time, and a job's further trials get a limited share of the worker's time.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from .._base.clock import monotonic
from .._base.errors import LaneError
from .._base.runtime import runtime
from .._client.client import Client
from .._client.message import Message

# How long a trial waits for the running jobs, and then for how long it keeps others waiting.
_HOLD_SECONDS = 10.0
_POLL_SECONDS = 0.02
# Over time, trials hold the worker for at most one part in so many. They may be ahead of that share by a burst.
_SHARE_PARTS = 10
_BURST_SECONDS = 60.0
_KEY_SECONDS = 7 * 86400


@dataclass
class _Trial:
    message: Message
    began_at: float
    until: float
    stored: asyncio.Task[Any] | None = None
    is_ending: bool = False


def _run_name(attempt: int, crashes: int) -> str:
    """Names one run, so that a key which could not be deleted says nothing about a later one."""
    return f"{attempt}:{crashes}"


class CrashTrials:
    def __init__(self, client: Client, is_stopping: Callable[[], bool]) -> None:
        self._client, self._is_stopping = client, is_stopping
        self._admitted: set[int] = set()
        # The IDs of the jobs that were on trial since the trials were last within their share.
        self._tried: set[str] = set()
        self._trial: _Trial | None = None
        # When the past trials are within their share again.
        self._within_share_at = 0.0

    def admit_at_once(self, message: Message) -> bool:
        """False while another job is on trial."""
        if self._trial is None:
            self._admitted.add(id(message))
        return self._trial is None

    async def admit(self, message: Message, crashes: int, max_crashes: int) -> bool:
        """Returns once the job may start, or False if it must not run again. Call `leave` afterwards."""
        # With a limit of 1, no earlier crash has told the worker to hold a trial.
        if crashes >= max_crashes and (max_crashes == 1 or await self._has_crashed_alone(message, crashes)):
            return False
        while trial := self._trial:
            if not self._holds(trial):
                self._end(trial)
            await asyncio.sleep(_POLL_SECONDS)
        self._admitted.add(id(message))
        is_last_run = crashes > 0 and crashes >= max_crashes - 1
        if is_last_run and self._may_try(message):
            await self._begin(message, crashes)
        return True

    def leave(self, message: Message) -> None:
        self._admitted.discard(id(message))
        if self._trial is not None and self._trial.message is message:
            self._end(self._trial)

    def _may_try(self, message: Message) -> bool:
        """A job's first trial is never skipped: it could crash the worker again, and the jobs that wait for theirs."""
        ahead = self._within_share_at - monotonic()
        if ahead <= 0:
            self._tried.clear()
        return ahead < _BURST_SECONDS or message._wire["id"] not in self._tried

    async def _has_crashed_alone(self, message: Message, crashes: int) -> bool:
        return (await self._call("get", message)).get("value") == _run_name(message.attempt - 1, crashes - 1)

    async def _begin(self, message: Message, crashes: int) -> None:
        trial = self._trial = _Trial(message, monotonic(), monotonic() + _HOLD_SECONDS)
        self._tried.add(message._wire["id"])
        while len(self._admitted) > 1 and self._holds(trial):
            await asyncio.sleep(_POLL_SECONDS)
        if self._holds(trial):
            trial.until = monotonic() + _HOLD_SECONDS
            name = _run_name(message.attempt, crashes)
            trial.stored = runtime().spawn(self._call("put", message, value=name, ttlSeconds=_KEY_SECONDS))
            await trial.stored

    def _holds(self, trial: _Trial) -> bool:
        return not trial.is_ending and monotonic() < trial.until and not self._is_stopping()

    def _end(self, trial: _Trial) -> None:
        async def delete_key() -> None:
            try:
                if trial.stored is not None:
                    await trial.stored
                    await self._call("delete", trial.message)
            finally:
                held = min(monotonic(), trial.until) - trial.began_at
                self._within_share_at = max(self._within_share_at, trial.began_at) + _SHARE_PARTS * held
                self._trial = None

        if not trial.is_ending:
            trial.is_ending = True
            runtime().spawn(delete_key())

    async def _call(self, op: str, message: Message, **fields: object) -> dict[str, Any]:
        namespace = {"name": "lanemq-crashes", "queue": message.queue, "partition": message.partition}
        operation = {"op": op, "ns": namespace, "key": message._wire["id"], **fields}
        try:
            return dict((await self._client.arequest("POST", "/api/v1/kv", {"operations": [operation]}))["results"][0])
        except LaneError:
            # Without the key, a job counts as healthy. The broker has a limit of its own.
            return {}
