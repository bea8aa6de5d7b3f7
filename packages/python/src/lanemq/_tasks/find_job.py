"""Finds a job by its key."""

from __future__ import annotations

from collections.abc import Mapping

from .._base.errors import LaneError
from .._client.client import Client
from .._client.shared_keys import collision, escaped_key, read_record
from .._steps.parents import read_statuses
from .._steps.watches import JobName
from .._values.job_format import SEPARATOR, JobAddress, address_of, lane_of_key
from .._values.job_options import MODE_HEADER, UNIQUE_HEADER, unique_key_of


def lane_of_unique(key: str) -> str:
    """The lane of a unique job that names none."""
    return lane_of_key(f"unique{SEPARATOR}{key}")


async def find_job(
    client: Client, queue: str, prefix: str, lane: str | None, task: str, given: str
) -> JobAddress | None:
    """`prefix` is the account's part of the partition's name."""
    unique_key = unique_key_of(task, given)
    keys = [*([escaped_key(task, given)] if SEPARATOR in given else []), task + SEPARATOR + given]
    of_unique = prefix + (lane_of_unique(unique_key) if lane is None else lane)
    names = [JobName(queue, prefix + (lane_of_key(key) if lane is None else lane), key) for key in keys]
    unique_name = JobName(queue, of_unique, f"{UNIQUE_HEADER}{SEPARATOR}{unique_key}")
    unique, *rows = await read_statuses(client, [unique_name, *names])
    if "messageId" in unique:
        return JobAddress(queue, of_unique, unique["messageId"])
    found = [(name, row) for name, row in zip(names, rows, strict=True) if row["state"] != "unknown"]
    if not found:
        return None
    (_, of_key, key), keyed = found[0]
    record = (
        {}
        if keyed["offset"] is None
        else await read_record(client, queue, of_key, keyed["offset"], is_background=False)
    )
    if collision(task, key, record):
        return None
    # The headers tell the form of the job's ID.
    return address_of(queue, of_key, key, record.get("headers") or {}, record.get("id"))


async def absorbing_payload(client: Client, queue: str, partition: str, key: str, headers: Mapping[str, str]) -> object:
    """That of the job which a new one with this key and these headers would be merged with, or None."""
    unique_key, mode = headers.get(UNIQUE_HEADER), headers.get(MODE_HEADER, "finished")
    name = JobName(queue, partition, key if unique_key is None else f"{UNIQUE_HEADER}{SEPARATOR}{unique_key}")
    try:
        [status] = await read_statuses(client, [name])
        is_free = status["final"] if mode == "finished" else status["phase"] not in ("queued", "delayed")
        if status["offset"] is not None and not (unique_key and is_free):
            return (await read_record(client, queue, partition, status["offset"], is_background=False)).get("data")
    except LaneError as error:
        # A token that only allows pushes must still be able to enqueue.
        if error.retriable:
            raise
    return None
