"""The state of a message."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any, Literal

Outcome = Literal[
    "succeeded", "failed", "cancelled", "expired", "conflated", "skipped", "dropped", "purged", "replayed", "unknown"
]


@dataclass(frozen=True, slots=True)
class Status:
    state: Literal["pending", "delayed", "leased", "retrying", "completed", "dead", "cancelled", "unknown"]
    final: bool
    attempts: int = 0
    error: str | None = None
    progress: Any = None
    result: Any = None
    result_error: str | None = None
    """Why the worker could not store the result."""
    offset: int | None = field(default=None, compare=False)
    progress_version: int = field(default=0, compare=False, repr=False)
    outcome: Outcome | None = field(default=None, compare=False)
    """How it has ended; None until it is final, and from a broker before 0.7."""

    @property
    def succeeded(self) -> bool:
        """A handler has completed it. `state` is also "completed" if it expired or was skipped, for example."""
        return self.state == "completed" and self.outcome in (None, "succeeded")
