"""The state of a message."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Literal

from .._values.job_format import SEPARATOR
from .._values.unset import without_result_keys
from .message import RESULT_ERROR

Outcome = Literal[
    "succeeded", "failed", "cancelled", "expired", "conflated", "skipped", "dropped", "purged", "replayed", "unknown"
]
Phase = Literal["queued", "delayed", "running", "retrying", "waiting", Outcome]


@dataclass(frozen=True, slots=True)
class FailedAttempt:
    attempt: int
    error: str
    at: datetime


@dataclass(frozen=True, slots=True)
class Pause:
    scope: Literal["queue", "group", "account", "partition"]
    until: datetime | None
    """None if it lasts until it is resumed."""
    by: str | None
    """An operator's name, or `RetryLater`."""
    reason: str | None


@dataclass(frozen=True, slots=True)
class Status:
    state: Literal["pending", "delayed", "leased", "retrying", "completed", "dead", "cancelled", "unknown"]
    final: bool
    attempts: int = 0
    error: str | None = None
    progress: Any = None
    result: Any = None
    result_error: str | None = None
    """Why the result is missing: it could not be stored, or has expired."""
    offset: int | None = field(default=None, compare=False)
    progress_version: int = field(default=0, compare=False, repr=False)
    outcome: Outcome | None = field(default=None, compare=False)
    """How it has ended; None until it is final."""
    phase: Phase = field(default="unknown", compare=False)
    """Where the job is, and after its end the `outcome`."""
    waits_for: Any = field(default=None, compare=False)
    """What a waiting job waits for."""
    enqueued_at: datetime | None = field(default=None, compare=False)
    """The times and the worker are None until they are known."""
    started_at: datetime | None = field(default=None, compare=False)
    """Of the latest attempt."""
    finished_at: datetime | None = field(default=None, compare=False)
    worker: str | None = field(default=None, compare=False)
    errors: tuple[FailedAttempt, ...] = field(default=(), compare=False)
    """The recent ones, oldest first."""
    log: dict[str, int] | None = field(default=None, compare=False, repr=False)
    """If it has a log: its `length`, and its number of `events` from outside."""
    priority: int | None = field(default=None, compare=False)
    """A unique job has the highest of its calls. None if the broker does not have the job."""
    args: Any = field(default=None, compare=False, repr=False)
    """A job's arguments, as plain JSON. None if the broker does not have the job."""
    lane: str = field(default="", compare=False)
    """A job without a lane has one of its own, with a generated name."""
    pause: Pause | None = field(default=None, compare=False)
    """The pause that keeps it from starting."""

    @property
    def succeeded(self) -> bool:
        """A handler has completed it. `state` is also "completed" if it expired or was skipped, for example."""
        return self.state == "completed" and self.outcome in (None, "succeeded")


def status_of(row: dict[str, Any]) -> Status:
    result, pause = row.get("result"), row.get("pause")
    result_error = result.get(RESULT_ERROR) if isinstance(result, dict) and len(result) == 1 else None
    return Status(
        state=row["state"],
        final=row["final"],
        attempts=row["attempts"] or 0,
        error=row["lastError"],
        progress=row.get("progress"),
        result=None if result_error else without_result_keys(result),
        result_error=result_error or row.get("resultError"),
        offset=row["offset"],
        progress_version=row.get("progressVersion", 0),
        outcome=row.get("outcome"),
        phase=row.get("phase", "unknown"),
        waits_for=row.get("waitsFor"),
        enqueued_at=_time(row.get("enqueuedAt")),
        started_at=_time(row.get("startedAt")),
        finished_at=_time(row.get("finishedAt")),
        worker=row.get("worker"),
        log=row.get("log"),
        priority=row.get("priority"),
        args=None if "data" not in row else row["data"].get("args", {}) if isinstance(row["data"], dict) else {},
        lane=row["partition"].split(SEPARATOR, 1)[-1],
        pause=pause and Pause(pause["scope"], _time(pause["until"]), pause["by"], pause["reason"]),
        errors=tuple(
            FailedAttempt(each["attempt"], each["error"] or "", datetime.fromisoformat(each["at"]))
            for each in row.get("errors", ())
        ),
    )


def _time(text: str | None) -> datetime | None:
    return datetime.fromisoformat(text) if text else None
