"""Tells the items of a loop from a primary and its fallback.

Both are a failed step that other steps have followed, but only an item may be repeated. In doubt a step is no item,
which ends in an error that says how to repeat it.
"""

from __future__ import annotations

import inspect
import itertools
import re
import traceback
from dataclasses import dataclass

_FRAMES_MAX = 12
# A UUID, a hash, a mail address or a number. `charge.ann@a.org` starts with an action, so a dot needs a prefix.
_ID = re.compile(
    r"[\da-f]{8}-[\da-f-]{27}|\b[\da-f]{12,}\b|(?:(?<=[-: /])[a-z\d.+]+|[a-z\d]+)@[a-z\d]+\.[a-z]+|\d+", re.I | re.A
)


@dataclass(slots=True, eq=False)
class Work:
    """A step or gather of this run, outside other steps."""

    name: str
    site: int | None
    has_failed: bool = False
    """The step's function has raised, so the task assumes that it had no effect."""
    begun_at_error: int = 0
    """If it has ended with an error: how many had begun by then."""


def site_of(name: str, function: object) -> int:
    """Stands for where a step is called, with which function, and under which name apart from its IDs."""
    # A state machine or a wrapper calls `7:charge` and `7:refund` from one place too.
    pattern, ids = _ID.subn("0", str(name))
    if not ids:
        return hash(pattern)
    frames = itertools.islice(traceback.walk_stack(inspect.currentframe()), _FRAMES_MAX)
    function = getattr(function, "func", function)
    code = getattr(function, "__code__", type(function))
    return hash((pattern, id(code), *[(id(frame.f_code), line) for frame, line in frames]))


def failed_items(works: list[Work], thrown: Work | None) -> list[Work]:
    """Those of the loop whose error the run has `thrown`, or else of the loop with which it has ended."""
    start = len(works) - 1 if thrown is None else works.index(thrown)
    end, site = start + 1, works[start].site
    while start > 0 and works[start - 1].site == site:
        start -= 1
    while end < len(works) and works[end].site == site:
        end += 1
    items = works[start:end]
    # A loop over providers or attempts ends with its first success.
    if thrown is None and all(item.has_failed for item in items[:-1]):
        return []
    # Another step has begun before that error, so it may be the fallback for an earlier one.
    if thrown is not None and thrown.begun_at_error > end:
        return []
    ids = [_ID.findall(item.name) for item in items]
    counts = [len(set(place)) for place in zip(*ids, strict=False)]
    # Steps that share an ID, as `pay-2-try-1` and `pay-2-try-2` do, are attempts at one item.
    if set(counts) - {1} != {len(items)}:
        return []
    # A later step that names the item, as `sms-7` does after `mail-7`, is its fallback.
    later = {each for work in works[end:] if not work.has_failed for each in _ID.findall(work.name)}
    varying = [count > 1 for count in counts]
    return [
        item
        for item, own in zip(items, ids, strict=True)
        if item.has_failed and later.isdisjoint(itertools.compress(own, varying))
    ]
