"""Applies a queue's declared options, priorities and cron jobs when a worker starts.

A worker does not run with other options than it declares.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import json
from collections.abc import Awaitable, Callable, Iterator
from typing import Any

from .._base.errors import LaneError
from .._base.runtime import log
from .._client.queue_setup import LAYOUT_OPTIONS, read_queue
from .._tasks.queue import FORGET_SECONDS_DEFAULT, Queue
from .._tasks.retry_policy import raised_limit
from .._transport.resend import through_outage
from .._values.encoding import path
from .._values.job_format import SEPARATOR
from .crons import Crons
from .plain_queues import refuse_plain_queue

_DEDUP_SECONDS_DEFAULT = 3600
_RETENTION_OPTIONS = {"forgetAfterSeconds", "retentionSeconds", "completedRetentionSeconds"}
# Unless they are set, the broker reports values for these that do not apply to tasks.
_SHOWN_ONLY = {"leaseTime", "retryLimit", "retryDelay", "ttl"}
_REFUSALS = (403, 409)


async def check_kind(queue: Queue) -> None:
    await _when_available(lambda: refuse_plain_queue(queue.app.client._transport, queue.name, _has_defaults))


def _has_defaults(stored: dict[str, Any]) -> bool:
    return not _can_get_accounts(stored) and not _RETENTION_OPTIONS.isdisjoint(stored["setOptions"])


async def declare_options(queue: Queue) -> dict[str, Any]:
    """Applies the declared options, and defaults where the broker has none. Returns the options that are set."""
    declared = dict(queue._options)
    # These options need the separator in the same request.
    has_accounts = queue._has_account_tasks or queue.app._default_account is not None
    if has_accounts and any(name == "spread" or name.endswith("PerAccount") for name in declared):
        declared["accountSeparator"] = SEPARATOR
    limits, before = [name for name in declared if name.startswith("max")], None
    with _unless_refused():
        before = await _when_available(lambda: read_queue(queue.app.client._transport, queue.name)) if limits else None
    stored = await _when_available(lambda: _require(queue, declared))
    for name in limits:
        if before and name in before["setOptions"] and not _is_stored(name, declared[name], before):
            text = "queue %r had %s=%s, and this worker has set its declared %s=%s"
            log.warning(text, queue.name, name, before["options"].get(name, 0), name, declared[name])
    # Keys have a window of their own, which `forgetAfterSeconds` only shortens.
    forget, window = declared.get("forgetAfterSeconds") or 0, stored["options"].get("dedupWindowSeconds", 0)
    if forget > window >= _DEDUP_SECONDS_DEFAULT and "dedupWindowSeconds" not in declared:
        stored = await _when_available(lambda: _require(queue, {"dedupWindowSeconds": forget}))
    if _RETENTION_OPTIONS.isdisjoint([*stored["setOptions"], *declared]):
        configure = functools.partial(
            queue.app.client.aconfigure, queue.name, forgetAfterSeconds=FORGET_SECONDS_DEFAULT
        )
        # One command then gives the queue all that it lacks.
        lacked = [f"forgetAfterSeconds={FORGET_SECONDS_DEFAULT}"]
        lacked += [f"accountSeparator={SEPARATOR}"] if _can_get_accounts(stored) else []
        stored = await _apply_default(queue, lacked, configure) or stored
    options = {name: stored["options"].get(name) for name in stored["setOptions"]}
    policies = [task._handler.retry_policy for task in queue.tasks.values()]
    raised = None if "retryLimit" in declared else raised_limit(policies)
    for policy in policies:
        policy.worker_started(options, raised)
    if _can_get_accounts(stored):
        # Any `enqueue` may name an account, so accounts are on by default.
        configure = functools.partial(queue.app.client.aconfigure, queue.name, accountSeparator=SEPARATOR)
        if await _apply_default(queue, [f"accountSeparator={SEPARATOR}"], configure):
            options["accountSeparator"] = SEPARATOR
    if options.get("accountSeparator") == SEPARATOR:
        await _when_available(lambda: _apply_priorities(queue))
    else:
        log.warning("queue %r ignores the accounts of jobs: its accountSeparator is not %r", queue.name, SEPARATOR)
    return options


def _can_get_accounts(stored: dict[str, Any]) -> bool:
    """An operator's choice stays, and the separator of a spread queue is fixed."""
    return "accountSeparator" not in stored["setOptions"] and not stored["options"].get("spread")


async def declare_crons(queue: Queue, crons: Crons) -> None:
    await _when_available(lambda: crons.schedule(queue))


async def _when_available[T](apply: Callable[[], Awaitable[T]]) -> T:
    def log_outage(error: LaneError) -> None:
        log.warning("the broker is unavailable, and the worker keeps trying: %s", error)

    return await through_outage(apply, log_outage, pause=1)


async def _apply_default[T](queue: Queue, missing: list[str], apply: Callable[[], Awaitable[T]]) -> T | None:
    """For what the code does not declare. Returns None if the queue cannot get it any more."""
    try:
        return await _when_available(apply)
    except LaneError as error:
        if error.status == 403:
            raise _lack_of(queue, missing, error) from error
        if error.status != 409:
            raise
        log.warning("queue %r cannot get %s, and the worker goes on without it: %s", queue.name, missing[0], error)
        return None


def _lack_of(queue: Queue, missing: list[str], refusal: LaneError) -> LaneError:
    """`missing` has options as `NAME=VALUE`."""
    remedy = f"Give the worker the manage grant, or run: lanemq configure {queue.name} {' '.join(missing)}"
    if refusal.status == 409:
        remedy = "Remove those options, or use a new queue"
    text = f"queue {queue.name!r} lacks {', '.join(missing)} ({refusal}). {remedy}"
    return LaneError(text, refusal.code, refusal.status)


@contextlib.contextmanager
def _unless_refused() -> Iterator[None]:
    try:
        yield
    except LaneError as error:
        if error.status not in _REFUSALS or error.retriable:
            raise


async def _require(queue: Queue, declared: dict[str, Any]) -> dict[str, Any]:
    """If the broker refuses to set these options, it must have them already."""
    client, stored = queue.app.client, None
    try:
        return await client.aconfigure(queue.name, **declared)
    except LaneError as error:
        if error.status not in _REFUSALS or error.retriable:
            raise
        refusal = error
    # A push creates a queue in one shard, and the separator of a spread or very large queue is fixed.
    has_account_limits = any(name.endswith("PerAccount") for name in declared)
    for dropped in [("spread",)] if has_account_limits else [("spread",), LAYOUT_OPTIONS]:
        if stored is None and refusal.status == 409:
            with _unless_refused():
                others = {name: value for name, value in declared.items() if name not in dropped}
                stored = await client.aconfigure(queue.name, **others)
    with _unless_refused():
        stored = stored or await read_queue(client._transport, queue.name)
    stored = {"options": {}, "setOptions": [], **(stored or {})}
    missing = [
        f"{name}={json.dumps(value)}"
        for name, value in declared.items()
        if name not in LAYOUT_OPTIONS and not _is_stored(name, value, stored)
    ]
    if missing:
        raise _lack_of(queue, missing, refusal) from refusal
    if declared.get("spread") and not stored["options"].get("spread"):
        log.warning("queue %r is not spread: %s", queue.name, refusal)
    return stored


def _is_stored(name: str, value: Any, stored: dict[str, Any]) -> bool:
    if value is None or (name in _SHOWN_ONLY and name not in stored["setOptions"]):
        return value is None and name not in stored["setOptions"]
    # The broker leaves out some options while they are off.
    return bool((stored["options"].get(name) or 0) == (list(value) if isinstance(value, tuple) else value or 0))


async def _apply_priorities(queue: Queue) -> None:
    """Keeps what an operator has set."""
    client = queue.app.client

    async def apply(account: str, priority: int) -> None:
        found = await client.arequest("GET", path("resources/queues/{}/accounts/{}", queue.name, account))
        if "priority" not in found["overridden"]:
            await client.aconfigure_account(queue.name, account, priority=priority)

    await asyncio.gather(*(apply(*each) for each in queue._account_priorities.items()))
