"""What `drain` asks the broker about the jobs of one queue."""

from __future__ import annotations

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


async def has_runnable_jobs(client: Client, queue: str) -> bool:
    """Whether a job is running or could start. The broker counts the jobs of paused lanes and accounts as ready too."""
    paused_accounts: set[str] = set()
    route = path("resources/queues/{}", queue)
    query = {"group": DEFAULT_GROUP}
    while True:
        depth = await client.arequest("GET", f"{route}/depth?{urlencode(query)}")
        if depth["processing"]:
            return True
        if not depth["ready"] or any(reason.endswith("_paused") for reason in depth.get("blockedBy", ())):
            return False
        separator = (await client.arequest("GET", f"{route}?partitionsLimit=1"))["options"].get("accountSeparator")
        for lane in depth["partitions"]:
            if not lane["ready"] or lane.get("paused"):
                continue
            if not separator:
                return True
            # A separator at the start of a name is part of the account.
            account = lane["partition"][0] + lane["partition"][1:].partition(separator)[0]
            account_route = path("resources/queues/{}/accounts/{}", queue, account)
            if account not in paused_accounts and not (await client.arequest("GET", account_route))["paused"]:
                return True
            paused_accounts.add(account)
        if not depth.get("partitionsNext"):
            return False
        query["partitionsAfter"] = depth["partitionsNext"]
