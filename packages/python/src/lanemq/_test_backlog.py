"""What `drain` asks the broker about the jobs of one queue."""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import Any
from urllib.parse import urlencode

from ._base.errors import LaneError
from ._client.client import Client
from ._client.message import DEFAULT_GROUP
from ._values.encoding import path


async def end_delays(client: Client, queue: str) -> bool:
    """Ends the delays of one page of jobs. False if there are none."""
    due = await client.arequest("GET", f"/api/v1/due?{urlencode({'queue': queue})}")
    for message in due["messages"]:
        route = path("due/queues/{}/partitions/{}/{}", queue, message["partition"], message["transactionId"])
        try:
            await client.arequest("POST", route, {"delayMs": 0})
        except LaneError as error:
            # Since it was listed, the job has become due, or was cancelled or erased.
            if error.code not in ("not_waiting", "not_found"):
                raise
    return bool(due["messages"])


async def end_backoff(client: Client, queue: str) -> None:
    """Ends the backoff that an earlier worker has left."""
    route = path("resources/queues/{}", queue)
    try:
        depth = await client.arequest("GET", f"{route}/depth?{urlencode({'group': DEFAULT_GROUP})}")
        if depth["pending"] <= depth["processing"] + depth["ready"]:
            return
        # This keeps the jobs' attempts. `try-now` would reset them, so it is left only with jobs that have none.
        body = {"phase": "retrying"}
        while after := (await client.arequest("POST", f"{route}/jobs/retry", body))["next"]:
            body["after"] = after
        await client.arequest("POST", path("consumer-groups/{}/queues/{}/try-now", DEFAULT_GROUP, queue))
    except LaneError as error:
        # The queue or its group does not exist yet, or a job has deleted it.
        if error.status != 404:
            raise


async def has_runnable_jobs(client: Client, queue: str) -> bool:
    """Whether a job is running or could start."""
    try:
        return await _find_runnable_job(client, path("resources/queues/{}", queue))
    except LaneError as error:
        # A job has deleted the queue (404), and a pop may have created it again without accounts (409).
        if error.status in (404, 409):
            return False
        raise


async def _find_runnable_job(client: Client, route: str) -> bool:
    """The broker counts the jobs of paused lanes and accounts as ready too."""
    depth_route = f"{route}/depth?{urlencode({'group': DEFAULT_GROUP})}"
    depth = await client.arequest("GET", depth_route)
    if depth["processing"]:
        return True
    if not depth["ready"] or any(reason.endswith("_paused") for reason in depth.get("blockedBy", ())):
        return False
    separator = (await client.arequest("GET", f"{route}?partitionsLimit=1"))["options"].get("accountSeparator")
    held = {each["account"] async for each in overridden_accounts(client, route) if each["paused"]} if separator else ()
    while True:
        for lane in depth["partitions"]:
            name = lane["partition"]
            # A separator at the start of a name is part of the account.
            is_paused = lane.get("paused") or (held and name[:1] + name[1:].partition(separator)[0] in held)
            if lane["processing"] or (lane["ready"] and not is_paused):
                return True
        if not depth.get("partitionsNext"):
            return False
        depth = await client.arequest("GET", f"{depth_route}&{urlencode({'partitionsAfter': depth['partitionsNext']})}")


async def overridden_accounts(client: Client, route: str) -> AsyncIterator[dict[str, Any]]:
    """Those with settings or a pause."""
    query = {"overridden": "true", "sort": "name", "limit": "100"}
    while accounts := (await client.arequest("GET", f"{route}/accounts?{urlencode(query)}"))["accounts"]:
        for each in accounts:
            yield each
        query["after"] = accounts[-1]["account"]
