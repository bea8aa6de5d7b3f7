"""Lists the children of a large gather in its parent's log, from which the dashboard links them."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from .._base.entry_names import Prefix
from .._transport.resend import in_parts
from .._values.encoding import to_json
from .._values.job_format import JobAddress
from .job_log import JobLog

_RANGES_PER_ENTRY = 1000


async def store_child_ranges(log: JobLog, gather_id: str, addresses: Iterable[JobAddress], ranges_max: int) -> None:
    """A range has consecutive children whose addresses differ only in the generated suffix `ID-INDEX`."""
    ranges: list[list[Any]] = []
    previous = None
    for index, address in enumerate(addresses):
        pattern = [part.split(f"{gather_id}-{index}") for part in address[:3]]
        if pattern == previous:
            ranges[-1][1] += 1
        elif len(ranges) < ranges_max:
            ranges.append([index, 1, *address[:3]])
        else:
            break
        previous = pattern

    async def put(part: list[list[Any]]) -> None:
        await log.put(Prefix.LISTED.of(gather_id, part[0][0], len(part)), to_json(part))

    for start in range(0, len(ranges), _RANGES_PER_ENTRY):
        await in_parts(ranges[start : start + _RANGES_PER_ENTRY], put)
