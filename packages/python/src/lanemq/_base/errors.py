"""The exceptions that the package raises, and those that a task raises to choose its outcome."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Literal, NamedTuple

from .durations import Duration, seconds_until

# The 5xx codes that promise that the request had no effect.
NOT_APPLIED = frozenset(
    {"retry", "stopping", "memory_pressure", "tier_unavailable", "storage_full", "no_leader", "owner_moved", "standby"}
)


@dataclass(frozen=True, slots=True)
class Position:
    """Where a commit is in the feed. `number` rises with each commit in a shard."""

    number: int
    shard: int


def position_in(row: dict[str, Any]) -> Position | None:
    return Position(row["position"], row.get("shard", 0)) if "position" in row else None


@dataclass(frozen=True, slots=True)
class Pushed:
    key: str
    offset: int
    is_duplicate: bool
    position: Position | None = field(default=None, repr=False, compare=False)
    """For `has_passed`."""


class LaneError(Exception):
    """A request failed. `code` is one of the broker's error codes, or `network` if no response arrived.

    With the code `network`, it is also a `ConnectionError`.
    """

    def __init__(self, message: str, code: str = "", status: int = 0, body: dict[str, Any] | None = None) -> None:
        super().__init__(message)
        self.code = code
        self.status = status
        self.body = body or {}
        self.retry_after: float | None = None
        self.retriable = status == 429 or status >= 500 or code in ("network", "no_token")
        self.outcome_unknown = status >= 500 and code not in NOT_APPLIED
        """The request may have taken effect."""
        self._is_foreign = False
        self.stored: list[Pushed | None] = []
        """After a push: for each message, its receipt, or None if it is not known to be stored."""
        self.next_offset: int | None = self.body.get("nextOffset")
        """With the code `offset_conflict`: the partition's real next offset."""


class LaneConnectionError(LaneError, ConnectionError):
    """No response arrived from a broker. Callers catch it by either of its bases."""


class PicklableError(Exception):
    """By default, pickle calls the constructor with `args`, which fails if it needs more than the message."""

    def __reduce__(self) -> tuple[Any, ...]:
        return _restore, (type(self), self.args), self.__dict__


def _restore(kind: type[Exception], args: tuple[Any, ...]) -> Exception:
    return kind.__new__(kind, *args)


class RetryLater(PicklableError):
    """Raise it to run the job again after `delay`. The job keeps its place in its lane, and uses no retry.

    `delay` may also be a datetime, or the text of a `Retry-After` header.
    With `pause`, no other job of its account or queue starts until then either, on any worker.
    A delay below 0.1 seconds grows with each further run of the job, up to a minute.
    With `pause`, it starts at a second.
    """

    pause: Literal["account", "queue"] | None = None

    def __init__(
        self,
        delay: Duration | datetime,
        reason: str = "the task asked for a delay",
        *,
        pause: Literal["account", "queue"] | None = None,
    ) -> None:
        if pause not in (None, "account", "queue"):
            raise ValueError(f"pause must be 'account' or 'queue', got {pause!r}")
        super().__init__(reason)
        self.delay = seconds_until(delay)
        self.pause = pause


def strongest(delays: Iterable[RetryLater]) -> RetryLater:
    """A run has one outcome. The widest pause wins, and then the longest delay. The others can ask again later."""
    return max(delays, key=lambda each: ((None, "account", "queue").index(each.pause), each.delay))


class Retry(PicklableError):
    """Raise it to fail with a delay of your choice. Unlike `RetryLater`, it uses a retry. `retry_on` does not apply."""

    def __init__(self, delay: Duration | datetime, reason: str = "the task asked for a retry") -> None:
        super().__init__(reason)
        self.delay = seconds_until(delay)


class DeadLetter(PicklableError):
    """Raise it to move the job to the dead-letter queue at once, without retries."""


class EventTimeout(DeadLetter):
    """The event of `job.wait_for` did not arrive in time. Unless the task catches it, it dead-letters the job."""


class Wait(NamedTuple):
    """A `sleep`, `event` or `gather` that is not over."""

    kind: str
    name: str
    ends_at: float
    """In Unix time, by the broker's clock."""
    wake_at: float
    """By the monotonic clock. A gather wakes before its end, to look at its children."""
    until_events: int | None
    is_awaited: bool = True
    early_seconds: float = 0
    """By how much `wake_at` was brought forward, because the wait may have lost a race."""


class Suspended(BaseException):
    """Ends a run whose job has to wait. It is not a failure, and catching it does not keep the job from suspending."""

    def __init__(self, waits: list[Wait]) -> None:
        super().__init__(f"the job waits for {', '.join(repr(wait.name) for wait in waits)}")
        self._waits = waits
