"""Names the entries of a job's log. docs/internals/jobs.md describes their values."""

from __future__ import annotations

from enum import StrEnum


class Prefix(StrEnum):
    # Steps and waits
    STEP = "step"
    REJECTED = "rejected"
    SLEEP = "sleep"
    WAIT = "wait"
    ENDED = "ended"
    SKIPPED = "skipped"
    REOPENED = "lanemq:reopened"
    # Caught errors
    FAILED = "failed"
    ACTED = "acted"
    RETRIED = "retried"
    POLLING = "polling"
    # Corrections
    CHECKED = "checked"
    # Children
    GATHER = "gather"
    ENQUEUED = "enqueued"
    LISTED = "listed"
    CHILDREN = "children"
    ZONES = "zones"
    UNMET = "unmet"
    ROUND = "round"
    RENEWED = "renewed"
    PARENT = "lanemq:parent"
    CHILD_SUCCEEDED = "lanemq:succeeded"
    CHILD_FAILED = "lanemq:failed"
    VALUE_ZONES = "lanemq:zones"

    def of(self, *parts: object) -> str:
        return f"{self}:{':'.join(map(str, parts))}"
