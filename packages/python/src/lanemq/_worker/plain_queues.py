"""Keeps a worker off a queue of plain messages, which it would dead-letter, and have deleted by forgetAfterSeconds."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from .._base.errors import LaneError
from .._client.queue_setup import read_queue
from .._transport.transport import Request, Transport
from .._values.encoding import path

_SAMPLE_SIZE = 1000
"""Of the newest messages."""
_STRAYS_MAX = 10
"""A task queue with more plain messages than this has not got them by accident."""
_OLDEST_COUNT = 2 * _STRAYS_MAX
"""Of the oldest partitions, and of the first messages in each."""


def _is_job(data: object) -> bool:
    """An event may have a field `task` too, but then it has others, and no `args`."""
    return isinstance(data, dict) and isinstance(data.get("task"), str) and ("args" in data or len(data) == 1)


async def _oldest_messages(transport: Transport, name: str) -> list[dict[str, Any]]:
    """A queue that was a plain one before its first job begins with plain messages."""
    target = path("resources/queues/{}", name) + f"?partitionsLimit={_OLDEST_COUNT}"
    messages: list[dict[str, Any]] = []
    for row in (await transport.send(Request("GET", target)))["partitions"]:
        target = path("resources/queues/{}/partitions/{}/peek", name, row["name"]) + f"?offset=0&limit={_OLDEST_COUNT}"
        records = (await transport.send(Request("GET", target)))["records"]
        messages += (record | {"partition": row["name"]} for record in records)
    return messages


async def refuse_plain_queue(transport: Transport, name: str, has_defaults: Callable[[dict[str, Any]], bool]) -> None:
    """Call it before anything changes the queue. `has_defaults`: it has what each worker leaves behind."""
    try:
        queue = await read_queue(transport, name)
    except LaneError as error:
        if error.status != 403 or error.retriable:
            raise
        return
    if queue is None or not queue["partitions"]:
        return
    is_task_queue, options = queue.get("isTaskQueue", False), queue["options"]
    # No stray message may keep the workers from a queue that they have served.
    if is_task_queue and (options.get("forgetAfterSeconds") or has_defaults(queue)):
        return
    target = path("messages?queue={}", name) + f"&from=1970-01-01T00:00:00Z&limit={_SAMPLE_SIZE}"
    messages = (await transport.send(Request("GET", target)))["messages"]
    if len(messages) == _SAMPLE_SIZE:
        messages = list({each["id"]: each for each in messages + await _oldest_messages(transport, name)}.values())
    plain = [each for each in messages if each.get("payloadAvailable", True) and not _is_job(each["data"])]
    # One enqueue makes a task queue, also of the wrong queue. One malformed job must not stop its first worker, though.
    if len(plain) > (min(_STRAYS_MAX, len(messages) / 2) if is_task_queue else 0):
        raise LaneError(
            f"queue {name!r} holds messages that are not jobs, such as {plain[0]['transactionId']} in partition "
            f"{plain[0]['partition']}, which a worker would dead-letter and delete. Give the tasks a queue of their "
            "own, or delete those messages",
            "conflict",
            409,
        )
