"""What a consumer does for `RetryLater`, beside the nack."""

from __future__ import annotations

import json
import math
import random
from dataclasses import replace

from .._base.errors import LaneError
from .._base.runtime import log
from .._transport.transport import Request, Transport
from .._values.encoding import path
from .message import DELAY_SECONDS_MAX, Ack, Message

_SHORT_SECONDS = 0.1
_FIRST_BACKOFF_SECONDS = 0.01
# Each job of a backlog begins its own backoff, so the first pause decides how often they all call.
_FIRST_PAUSE_SECONDS = 1.0
_BACKOFF_SECONDS_MAX = 60.0
_REASON_LENGTH_MAX = 200


def with_backoff(delay: float, attempt: int, *, pauses: bool) -> float:
    """A short delay is usually a missing header, so its repeats back off."""
    first = _FIRST_PAUSE_SECONDS if pauses else _FIRST_BACKOFF_SECONDS
    backoff = min(_BACKOFF_SECONDS_MAX, first * 2.0 ** min(attempt - 1, 64))
    return max(delay, backoff * random.uniform(0.75, 1)) if delay < _SHORT_SECONDS else delay


def step_pauses(message: Message, ack: Ack) -> list[Ack]:
    """For a failed run, the longest pause of each scope that a step has asked for, unless the nack's own covers it."""
    if ack.status == "completed" or ack.waits or ack.is_interrupted:
        return []
    longest = {scope: (delay, reason) for scope, delay, reason in sorted(message._step_pauses)}
    return [
        Ack("retry", reason, with_backoff(delay, message.attempt, pauses=True), pause=scope)
        for scope, (delay, reason) in longest.items()
        if scope != ack.pause or delay > (ack.delay or 0)
    ]


async def begin_pause(transport: Transport, message: Message, ack: Ack) -> Ack:
    """Precedes the nack, or the free slot would start the next message. If it fails, the returned nack says so."""
    reason = (ack.error or "")[:_REASON_LENGTH_MAX].encode(errors="backslashreplace").decode()
    body = {"delayMs": math.ceil(min(ack.delay or 0, DELAY_SECONDS_MAX) * 1000), "reason": reason}
    if ack.pause == "account":
        body["partition"] = message.partition
    route = path("resources/queues/{}/consumers/pause", message.queue)
    try:
        await transport.send(Request("POST", route, json.dumps(body).encode()))
    except LaneError as error:
        log.error("RetryLater could not pause the %s of %s: %s", ack.pause, message, error)
        return replace(ack, error=f"RetryLater could not pause the {ack.pause}: {error}\n{ack.error or ''}")
    return ack
