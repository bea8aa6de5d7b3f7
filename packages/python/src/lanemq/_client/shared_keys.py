"""Task `a` with the key `b:c` and task `a:b` with the key `c` both have the plain key `a:b:c`. Job IDs need it."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from .._transport.transport import Request
from .._values.encoding import path
from .._values.job_format import SEPARATOR, escape_account
from .client import Client


def may_collide(key: str) -> bool:
    return key.count(SEPARATOR) > 1


async def read_record(
    client: Client, queue: str, partition: str, offset: int, *, is_background: bool = True
) -> dict[str, Any]:
    """Empty if the message is gone."""
    route = path("resources/queues/{}/partitions/{}/peek?limit=1&offset={}", queue, partition, str(offset))
    records = (await client._transport.send(Request("GET", route, is_background=is_background)))["records"]
    return next((record for record in records if record["offset"] == offset), {})


def collision(task: str | None, key: str, record: dict[str, Any]) -> str | None:
    """The error's text if the record that has this key is a job of another task."""
    other = record["data"].get("task") if isinstance(record.get("data"), dict) else None
    if other in (None, task) or not key.startswith(f"{other}{SEPARATOR}"):
        return None
    return f"a key of task {task!r} collides with one of task {other!r}, as both are stored as {key!r}: change it"


def escaped_key(task: str, given: str) -> str:
    """It has no separator, so it differs from every plain key."""
    return escape_account(escape_account(task) + SEPARATOR + given)


def stored_key(task: str, given: str, tasks: Iterable[str]) -> str:
    """If two of the queue's tasks could have the same plain key, the one with the longer name keeps it."""
    key = task + SEPARATOR + given
    if SEPARATOR in given and any(len(other) > len(task) and key.startswith(other + SEPARATOR) for other in tasks):
        return escaped_key(task, given)
    return key
