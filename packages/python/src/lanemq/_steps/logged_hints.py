"""Writes and reads the log entries that hold the hint of a result or event."""

from __future__ import annotations

import functools
import itertools
from collections.abc import Iterator
from typing import Any
from uuid import uuid4

from .._base.entry_names import Prefix
from .._client.client import Client
from .._client.message import Message
from .._client.status import Status
from .._values.encoding import to_json
from .._values.job_format import JobAddress
from .._values.logged_hint import WithHint, entry_name, may_lack_hint
from .job_log import JobLog, encode_entry, log_route
from .parents import EVENT_HEADER, parent_of
from .watches import JobName, unless_refused


async def store_result_hint(job: Message, log: JobLog, result: WithHint) -> None:
    """As output without chunks, which every reader of the result may read."""
    value: dict[str, Any] = {"step": None, "chunks": [], "of": result.entry_name(""), "types": result.hint}
    parent, place = parent_of(job.headers), job.headers.get(EVENT_HEADER)
    await log.append([encode_entry("output", Prefix.VALUE_ZONES.of(uuid4()), to_json(value))])
    if parent and place:
        entries = [{"name": result.entry_name(place), "value": result.hint}]
        with unless_refused():
            await log.client.arequest("POST", log_route(*parent), {"entries": entries})


async def result_hint(client: Client, address: JobAddress, status: Status, value: Any) -> Any:
    """`value` is the result as it is without a hint."""
    if status.log is None or not may_lack_hint(status.result, value):
        return None
    return await _read_hint(client, JobName(*address[:3]), status.log, status.result)


async def _read_hint(client: Client, job: JobName, counts: Any, result: Any) -> Any:
    """`counts` is the member `log` of the job's status."""
    # Only events from outside can follow the entry.
    start, name, hint = max(0, counts["length"] - counts["events"] - 1), entry_name("", result), None
    while True:
        page = await client.arequest("GET", f"{log_route(*job)}?kind=output&from={start}")
        for entry in page["entries"]:
            if entry["value"].get("of") == name:
                hint = entry["value"]["types"]
        if (start := page["next"]) >= page["length"]:
            return hint


async def copy_hints(log: JobLog, gather: str, children: dict[int, tuple[JobName, dict[str, Any]]]) -> None:
    """Copies to a parent's log the hints of the results that it has read from its children's statuses."""
    groups: dict[bytes, list[int]] = {}
    for index, (child, status) in children.items():
        read = functools.partial(_read_hint, log.client, child, status["log"], status["result"])
        if hint := await log.through_outage(read):
            groups.setdefault(to_json(hint), []).append(index)
    free_names = (name for name in _copy_names(gather) if not log.get(name))
    for text, indexes in groups.items():
        await log.put(next(free_names), b'{"types":%s,"children":%s}' % (text, to_json(indexes)))


def copied_hints(log: JobLog, gather: str) -> dict[int, Any]:
    """By the index of the child."""
    found: dict[int, Any] = {}
    names = _copy_names(gather)
    while entry := log.get(next(names)):
        found |= dict.fromkeys(entry.value["children"], entry.value["types"])
    return found


def _copy_names(gather: str) -> Iterator[str]:
    return (Prefix.ZONES.of(gather, number) for number in itertools.count())


def event_entries(name: str, text: bytes) -> bytes:
    entries = [encode_entry("event", name, text)]
    if isinstance(text, WithHint):
        entries.append(encode_entry("event", text.entry_name(name), to_json(text.hint)))
    return b",".join(entries)


def event_hint(log: JobLog, owner: str, data: Any) -> Any:
    """`owner` is the name of an event, or the place of a child in its gather."""
    entry = log.get(entry_name(owner, data), "event")
    return entry and entry.value
