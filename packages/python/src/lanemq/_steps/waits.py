"""Finds out whether a sleep or a wait for an event is over. A duration is read only in the run that stores it."""

from __future__ import annotations

import functools
from collections.abc import Awaitable, Callable
from typing import Any, NamedTuple

from .._base.clock import monotonic
from .._base.entry_names import Prefix
from .._base.errors import DeadLetter, EventTimeout, Wait
from .._values.conversion import Converter, without_values
from .._values.encoding import to_json
from .job_log import JobLog
from .logged_hints import event_hint

type Length = Callable[[], dict[str, int]]


class Over(NamedTuple):
    ended_at: float
    """In Unix time, by the broker's clock."""
    value: Callable[[], Awaitable[Any]]


async def check_sleep(log: JobLog, name: str, length: Length) -> Wait | Over:
    async def nothing() -> None: ...

    ends_at = await _end_of(log, Prefix.SLEEP.of(name), length)
    return _unless_over(log, "sleep", name, ends_at, None) or Over(ends_at, nothing)


async def check_event(log: JobLog, name: str, length: Length, converter: Converter) -> Wait | Over:
    async def time_out() -> None:
        raise EventTimeout(f"the event {name!r} did not arrive in time")

    events = log.events
    event = log.get(name, "event")
    if event is None or not event.is_outside:
        ends_at = await _end_of(log, Prefix.WAIT.of(name), length)
        if event is None and (wait := _unless_over(log, "event", name, ends_at, events + 1)):
            return wait
        # The first entry of a name wins, so the broker decides between the timeout and a late event.
        event = await log.put(name, b"null", "event")
        if not event.is_outside:
            return Over(ends_at, time_out)
    return Over(event.time, functools.partial(_event_value, log, name, event.value, converter, 1))


async def _event_value(log: JobLog, name: str, sent: Any, converter: Converter, number: int) -> Any:
    """An event that does not fit reopens its name, so that a corrected one can replace it."""
    reopened = Prefix.REOPENED.of(number, name)
    corrected = log.get(reopened, "event")
    if corrected is None or not corrected.is_outside:
        try:
            value = converter.decode(sent, hint=event_hint(log, name, sent))
        except ValueError as error:
            if not log.get(Prefix.ENDED.of(name)):
                await log.put(reopened, b"null")
            reason = without_values(error)
            raise DeadLetter(f"the event {name!r} does not fit the type that wait_for names: {reason}") from None
        # A corrected type accepts it, so the name is closed again.
        if not log.get(reopened) or not (corrected := await log.put(reopened, b"null", "event")).is_outside:
            return value
    return await _event_value(log, name, corrected.value, converter, number + 1)


async def _end_of(log: JobLog, key: str, length: Length) -> float:
    entry = log.get(key) or await log.put(key, to_json(length()))
    return float(entry.value["until"] / 1000 if "until" in entry.value else entry.time + entry.value["ms"] / 1000)


def _unless_over(log: JobLog, kind: str, name: str, ends_at: float, until_events: int | None) -> Wait | None:
    left = ends_at - log.now()
    if left <= 0 or log.get(Prefix.ENDED.of(name)) or log.get(Prefix.SKIPPED.of(name)):
        return None
    return Wait(kind, name, ends_at, monotonic() + left, until_events)
