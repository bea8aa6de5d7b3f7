"""Durations and delays."""

from __future__ import annotations

import contextlib
import math
import re
import time
from datetime import datetime, timedelta
from email.utils import parsedate_to_datetime

Duration = float | str | timedelta
"""Seconds, a `timedelta`, or a string such as `250ms`, `1h30m`, `2 hours` or `PT2H`."""
_UNITS = {
    "ms|milliseconds?": 0.001,
    "s|secs?|seconds?": 1,
    # A capital M could mean months.
    "(?-i:m)|mins?|minutes?": 60,
    "h|hrs?|hours?": 3600,
    "d|days?": 86_400,
    "w|weeks?": 604_800,
}
_YEAR = 366 * 86_400
_NOT_A_DURATION = "is not a duration: use seconds, a timedelta, or a string such as '1h30m'"
_PART = r"(\d+(?:\.\d+)?)\s*([a-zA-Z]+)\s*"
# ISO 8601, without years and months, whose lengths vary.
_ISO = re.compile(r"^P((?:[\d.]+[WD])*)(?:T((?:[\d.]+[HMS])+))?$")


def _unit_seconds(unit: str) -> float:
    return next((length for names, length in _UNITS.items() if re.fullmatch(names, unit, re.IGNORECASE)), math.nan)


def _is_timestamp(value: float) -> bool:
    """In seconds or milliseconds, and within ten years from now."""
    return value > _YEAR and any(abs(value / unit - time.time()) < 10 * _YEAR for unit in (1, 1000))


def seconds(duration: Duration, *, clamp: bool = False) -> float:
    """With `clamp`, a negative duration counts as zero."""
    if isinstance(duration, str):
        duration = _ISO.sub(lambda iso: (iso[1] + (iso[2] or "")).lower() or iso[0], duration)
    if isinstance(duration, timedelta):
        value = duration.total_seconds()
    elif not isinstance(duration, str):
        try:
            value = float(duration)
        except TypeError:
            raise TypeError(f"{duration!r} {_NOT_A_DURATION}") from None
        if _is_timestamp(value):
            raise ValueError(f"the duration {duration!r} is a timestamp: give the seconds until then")
    elif re.fullmatch(f"(?:{_PART})+", duration.strip()):
        # In floating point, 1.1h is slightly more than 3,960 s.
        value = round(sum(float(count) * _unit_seconds(unit) for count, unit in re.findall(_PART, duration)), 9)
    else:
        value = float(duration) if re.fullmatch(r"\d+(\.\d+)?", duration) else math.nan
    if not math.isfinite(value) or (value < 0 and not clamp):
        raise ValueError(f"{duration!r} {_NOT_A_DURATION}")
    return max(0.0, value)


def whole_seconds(duration: Duration) -> int:
    return math.ceil(seconds(duration))


def _as_time(delay: Duration | datetime) -> Duration | datetime:
    """Reads an ISO 8601 or HTTP date. Other strings may be durations."""
    if isinstance(delay, str) and ":" in delay:
        for parse in (datetime.fromisoformat, parsedate_to_datetime):
            with contextlib.suppress(ValueError):
                return parse(delay.strip())
    return delay


def seconds_until(delay: Duration | datetime) -> float:
    """Zero for a time that has passed."""
    if isinstance(delay := _as_time(delay), datetime):
        return max(0.0, timing(delay)["dueAt"] / 1000 - time.time())
    return seconds(delay, clamp=True)


def timing(delay: Duration | datetime | None) -> dict[str, int]:
    """The fields that delay a message. A delay is often computed, so one that has passed counts as zero."""
    if delay is None:
        return {}
    if not isinstance(delay := _as_time(delay), datetime):
        return {"delayMs": math.ceil(seconds(delay, clamp=True) * 1000)}
    if delay.utcoffset() is None:
        raise ValueError(f"{delay!r} needs a time zone")
    if 1e9 <= (milliseconds := math.ceil(delay.timestamp() * 1000)) < 1e10:
        raise ValueError(f"{delay!r} looks like Unix seconds that were divided by 1000: pass them undivided")
    return {"dueAt": milliseconds}
