"""The retry rules, without I/O. `retry-rules.ts` has the same, and both must pass `tests/client/retry-cases.json`."""

from __future__ import annotations

import math
from typing import Literal, NamedTuple

from .._base.errors import LaneError


class Backoff(NamedTuple):
    """Pauses double from `first` to `cap`. It ends after `tries_max`, or after `tries_min` once `limit` has passed."""

    first: float
    cap: float
    tries_min: float
    tries_max: float
    limit: float


class Policy(NamedTuple):
    outage: Backoff  # Counts rounds over all addresses.
    throttle: Backoff  # Counts 429 responses.
    leaderless_cap: float
    # Ends the retries once every connection has been refused for this long. In a failover, some member accepts them.
    refused_for: float = math.inf


class Failure(NamedTuple):
    error: LaneError
    at: float
    is_unsafe: bool  # The request may have taken effect, and a retry could apply it twice.
    is_refused: bool  # No connection was made.
    was_parked: bool  # A long poll had been waiting at the broker.
    refused_token: str | None  # The token that got a 401, if its source can give another.
    can_redate: bool  # After `request_expired`: the request can safely get a new timestamp.
    can_fail_over: bool
    has_next_address: bool
    # After a response that is not a broker's: no broker has ever responded, or one does at this address now.
    suspect: Literal["url", "request"] | None
    is_for_caller: bool  # The caller handles this error itself.


class Step(NamedTuple):
    """What to do next, and what the rules need to know about the attempts so far."""

    action: Literal["send", "confirm", "renew_token", "next_address", "throttle", "back_off", "fail"] = "send"
    pause: float = 0
    is_address_down: bool = False
    rounds: int = 0
    throttles: int = 0
    redates: int = 0
    has_stayed: bool = False
    is_leaderless: bool = False
    refused_token: str | None = None
    first_pause_at: float | None = None
    refused_since: float | None = None


def next_step(policy: Policy, last: Step, failure: Failure, jitter: float) -> Step:
    """`jitter` is a random factor for pauses, so that clients do not return together."""
    error, token = failure.error, failure.refused_token
    step = last._replace(action="fail", pause=0, is_address_down=False, refused_token=token)
    step = step._replace(is_leaderless=last.is_leaderless or error.code == "no_leader")
    refused_since = failure.at if last.refused_since is None else last.refused_since
    step = step._replace(refused_since=refused_since if failure.is_refused else None)

    def pause(step: Step, tries: int, backoff: Backoff) -> Step:
        is_told_when = error.status == 429 and error.retry_after is not None
        own = 0 if is_told_when else min(backoff.cap, backoff.first * 2 ** min(tries - 1, 30) * jitter)
        length, since = max(own, (error.retry_after or 0) * jitter), last.first_pause_at
        if since is None or (failure.was_parked and last.rounds == 0):
            since = failure.at
        if tries >= backoff.tries_max or (tries >= backoff.tries_min and failure.at + length >= since + backoff.limit):
            return step._replace(action="fail")
        return step._replace(pause=length, first_pause_at=since)

    # A new token can expire too, while a long poll waits.
    if token is not None and (last.action != "renew_token" or (failure.was_parked and token != last.refused_token)):
        return step._replace(action="renew_token")
    if failure.can_redate and last.redates < 3:
        return step._replace(action="send", redates=last.redates + 1)
    if failure.suspect == "url" and failure.can_fail_over and failure.has_next_address and not failure.is_unsafe:
        return step._replace(action="next_address", is_address_down=True)
    # The proxy's route may have returned only after this attempt.
    if failure.suspect == "request" and last.action != "confirm" and not failure.is_unsafe:
        return step._replace(action="confirm")
    if not error.retriable or failure.is_for_caller:
        return step
    if error.status == 429:
        step = step._replace(action="throttle", throttles=last.throttles + 1)
        return pause(step, step.throttles, policy.throttle)
    # Usually this broker is healthy and has lost another member, which may be the next address.
    if error.code == "outcome_unknown" and failure.can_fail_over and not last.has_stayed and not failure.is_unsafe:
        return step._replace(action="send", has_stayed=True)
    step = step._replace(is_address_down=failure.can_fail_over and error.code not in ("no_token", "tier_unavailable"))
    if failure.is_unsafe:
        return step
    if step.is_address_down and failure.has_next_address:
        return step._replace(action="next_address")
    left = refused_since + policy.refused_for - failure.at if failure.is_refused else math.inf
    if left <= 0:
        return step
    backoff = policy.outage._replace(cap=min(left, policy.leaderless_cap if step.is_leaderless else policy.outage.cap))
    return pause(step._replace(action="back_off", rounds=last.rounds + 1), last.rounds + 1, backoff)
