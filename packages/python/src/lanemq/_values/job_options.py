"""The options of a job, which travel as its headers. The TypeScript SDK writes the same."""

from __future__ import annotations

import math
import re
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import datetime
from enum import Enum
from typing import Any, Literal, TypedDict
from uuid import UUID

from .._base.durations import Duration, seconds, timing
from .job_format import SEPARATOR, escape_account

PRIORITY_HEADER = "lanemq-priority"
UNIQUE_HEADER = "lanemq-unique"
MODE_HEADER = "lanemq-unique-mode"
MAX_WAIT_HEADER = "lanemq-max-wait"
ALIAS_HEADER = "lanemq-unique-alias"
"""The key of a call that joins a unique job then names that job."""
EXPIRES_IN_HEADER = "lanemq-expires-in"
EXPIRES_AT_HEADER = "lanemq-expires-at"
RETRIES_HEADER = "lanemq-retries"
BACKOFF_HEADER = "lanemq-backoff"
TIMEOUT_HEADER = "lanemq-timeout"
RETRIES_MAX = 1_000_000
_PRIORITY_MAX = 10

type Key = str | int | UUID | Enum
type Headers = Mapping[str, str | None]


def unique_key_of(task: str, key: str) -> str:
    """The name is escaped, so that task `sync` with key `user:7` differs from task `sync:user` with key `7`."""
    return escape_account(task) + SEPARATOR + key


def key_text(subject: str, key: object) -> str:
    key = key.value if isinstance(key, Enum) else key
    if isinstance(key, bool) or not isinstance(key, str | int | UUID) or key == "":
        raise ValueError(f"{subject} must be a whole number, a UUID or a string that is not empty, got {key!r}")
    return str(key)


def name_text(name: Key) -> str:
    """A lane or idempotency key, as a format string gives it."""
    return format(name.value if isinstance(name, Enum) else name)


def account_text(account: Key) -> str:
    """Leaves other values, such as Django's lazy strings, to the caller's checks."""
    return key_text("the account", account) if isinstance(account, int | UUID | Enum) else account


def positive_millis(name: str, duration: Duration) -> int:
    if milliseconds := math.ceil(seconds(duration) * 1000):
        return milliseconds
    raise ValueError(f"{name} must be above 0")


@dataclass(frozen=True)
class Unique:
    """While a job of the same task, account, lane and key exists, `enqueue` returns it."""

    key: Key
    """In a task's declaration, a format string over the arguments."""
    until: Literal["finished", "started"] = "finished"
    """With `started`, a further job can wait behind one that runs."""

    def __post_init__(self) -> None:
        key_text("the key of Unique", self.key)
        if self.until not in ("finished", "started"):
            raise ValueError(f"until must be 'finished' or 'started', got {self.until!r}")


@dataclass(frozen=True)
class Debounce:
    """Like `Unique` until started, but the newest arguments win, and the job starts `period` after the latest call."""

    key: Key
    period: Duration
    max_wait: Duration | None = None
    """The longest wait after the first call."""

    def __post_init__(self) -> None:
        key_text("the key of Debounce", self.key)
        period = positive_millis("period", self.period)
        if self.max_wait is not None and positive_millis("max_wait", self.max_wait) < period:
            raise ValueError("max_wait cannot be shorter than the period")


class JobDefaults(TypedDict, total=False):
    """What a task can declare for its jobs."""

    unique: Unique | Literal[False] | None
    """False overrides the task's."""
    debounce: Debounce | Literal[False] | None
    priority: int | None
    """From -10 to 10, highest first. Default: 0, and for a child that of its parent."""
    expires: Duration | datetime | None
    """A job that has not started by then ends as `expired`."""
    headers: Headers | None
    """For `job.headers`. Values that are None are left out."""


class JobOptions(JobDefaults, total=False):
    retries: int | None
    """In place of the task's own, as are `backoff` and `timeout`."""
    backoff: Duration | None
    timeout: Duration | None


def own_headers(given: object) -> dict[str, str]:
    """Checks the headers that an application gives."""
    if not isinstance(given, Mapping | None):
        raise TypeError(f"headers must be a mapping of strings, got {type(given).__name__}")
    headers = {name: value for name, value in (given or {}).items() if value is not None}
    for name, value in headers.items():
        if not (isinstance(name, str) and isinstance(value, str)):
            raise TypeError(f"the header {name!r} must be a string")
        if name.startswith("lanemq-"):
            raise ValueError(
                f"the header {name!r} has the reserved prefix lanemq-: leave it out, and use the job's options"
            )
    return headers


def with_defaults(task: Mapping[str, Any], job: Mapping[str, Any], format_key: Callable[[str], Any]) -> dict[str, Any]:
    """The job's options on top of the task's. Either of its `unique` and `debounce` replaces both of the task's."""
    options = {**task, **job}
    if "headers" in task:
        options["headers"] = own_headers(task["headers"]) | own_headers(job.get("headers"))
    for name, kind, other in (("unique", Unique, "debounce"), ("debounce", Debounce, "unique")):
        value = options.get(name, False)
        if value is not False and not isinstance(value, kind):
            raise TypeError(f"{name} must be a lanemq.{kind.__name__}, got {value!r}")
        if value and name not in job:
            template = key_text("a key", vars(value)["key"])
            options[name] = not job.get(other) and kind(**vars(value) | {"key": format_key(template)})
    return options


def check_defaults(task: Mapping[str, Any]) -> list[str]:
    """Refuses a bad default before the first job. Returns the format strings of the keys."""
    if isinstance(task.get("expires"), datetime):
        raise ValueError("expires of a task must be a duration")
    encode_options("task", with_defaults(task, {}, str), None, is_sent_later=False)
    return [key_text("a key", each.key) for each in (task.get("unique"), task.get("debounce")) if each]


def encode_options(
    task: str, options: Mapping[str, Any], delay: Duration | datetime | None, *, is_sent_later: bool
) -> tuple[dict[str, str], Duration | datetime | None]:
    """Returns the headers and the delay. The time that a job waits to be sent counts towards its expiry."""
    headers = own_headers(options.get("headers"))
    unique, debounce = options.get("unique"), options.get("debounce")
    if unique and debounce:
        raise ValueError("give unique or debounce, not both: a debounced job is unique already")
    if keyed := unique or debounce:
        headers[UNIQUE_HEADER] = unique_key_of(task, key_text("a key", keyed.key))
        headers[MODE_HEADER] = unique.until if unique else "debounce"
    if debounce:
        if delay is not None:
            raise ValueError("a debounced job takes no delay: its period is one")
        delay = debounce.period
        if debounce.max_wait is not None:
            headers[MAX_WAIT_HEADER] = str(positive_millis("max_wait", debounce.max_wait))
    if "priority" in options:
        if not _is_whole(priority := options["priority"]) or abs(priority) > _PRIORITY_MAX:
            raise ValueError(f"priority must be a whole number from -10 to 10, got {priority!r}")
        headers[PRIORITY_HEADER] = str(int(priority))
    if "expires" in options:
        headers |= _expiry_headers(timing(options["expires"]), timing(delay), is_sent_later)
    if "retries" in options:
        if not _is_whole(retries := options["retries"]) or retries < 0:
            raise ValueError(f"retries must be a whole number from 0, got {retries!r}")
        headers[RETRIES_HEADER] = str(min(int(retries), RETRIES_MAX))
    if "backoff" in options:
        headers[BACKOFF_HEADER] = str(math.ceil(seconds(options["backoff"]) * 1000))
    if "timeout" in options:
        headers[TIMEOUT_HEADER] = str(positive_millis("timeout", options["timeout"]))
    return headers, delay


def _is_whole(value: object) -> bool:
    return isinstance(value, int) and not isinstance(value, bool)


def _expiry_headers(end: dict[str, int], start: dict[str, int], is_sent_later: bool) -> dict[str, str]:
    if "dueAt" in end:
        # A deadline may come from data. If it is too early, the job simply expires.
        return {EXPIRES_AT_HEADER: str(max(1, end["dueAt"]))}
    now, length = int(time.time() * 1000), end["delayMs"]
    if length <= max(start.get("delayMs", 0), start.get("dueAt", now) - now):
        raise ValueError("expires counts from the enqueue, so it must be above 0 and above the delay or period")
    return {EXPIRES_AT_HEADER: str(now + length)} if is_sent_later else {EXPIRES_IN_HEADER: str(length)}


def run_options_fault(headers: Mapping[str, str]) -> str | None:
    """A push over HTTP can have any value."""
    for name, least in ((RETRIES_HEADER, 0), (BACKOFF_HEADER, 0), (TIMEOUT_HEADER, 1)):
        if name in headers and not (re.fullmatch("[0-9]{1,30}", headers[name]) and int(headers[name]) >= least):
            return f"invalid headers: {name} must be a whole number from {least}"
    return None
