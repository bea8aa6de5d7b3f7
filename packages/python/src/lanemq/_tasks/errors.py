"""How the failure of a job reaches the application."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Any

from .._base.errors import PicklableError
from .._client.status import Status


class JobFailed(PicklableError):
    """A job has no result: it was dead-lettered, cancelled or forgotten, or its result could not be stored."""

    def __init__(self, message: str, status: Status) -> None:
        super().__init__(message)
        self.status = status


@dataclass(frozen=True, kw_only=True)
class Failure:
    """A job that was dead-lettered, or for `app.on_failure` one that has expired."""

    id: str
    task: str
    """Empty if the message names no task."""
    account: str | None
    args: dict[str, Any]
    """By name, with their declared types. If they are invalid or the task is unknown, they are plain JSON."""
    error: str
    """The exception and its traceback, the broker's reason for a dead letter, or `the job has expired`."""
    failed_at: datetime
