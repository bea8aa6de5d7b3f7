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
# A UUID or a mail address is one word.
_WORD = re.compile(r"[\da-f]{8}-[\da-f-]{27}|[\w.+]+@[\w.]+|[^\W_]+")


@dataclass(slots=True, eq=False)
class Work:
    """A step or gather of this run, outside other steps."""

    name: str
    site: int | None
    has_failed: bool = False
    """The step's function has raised, so the task assumes that it had no effect."""
    begun_at_error: int = 0
    """If it has ended with an error: how many had begun by then."""

    @property
    def words(self) -> set[str]:
        return set(_WORD.findall(self.name))


def site_of(function: object) -> int:
    """Stands for where a step is called, and with which function."""
    frames = itertools.islice(traceback.walk_stack(inspect.currentframe()), _FRAMES_MAX)
    function = getattr(function, "func", function)
    code = getattr(function, "__code__", type(function))
    return hash((id(code), *[(id(frame.f_code), line) for frame, line in frames]))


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
    common = set.intersection(*(item.words for item in items))
    is_parallel = all((item.begun_at_error or end) >= end for item in items)
    # A state machine calls `charge` and `refund` from one place too.
    if not (is_parallel or common or all(re.search(r"[\d@]", item.name) for item in items)):
        return []
    # A later step that names the item, as `sms-7` does after `mail-7`, is its fallback.
    later_words = {word for each in works[end:] if not each.has_failed for word in each.words}
    failed, next_words = [], set()
    for item in reversed(items):
        own_words = item.words - common
        if not item.has_failed:
            next_words = own_words
        elif own_words.isdisjoint(later_words) and own_words.isdisjoint(next_words):
            failed.append(item)
    return failed
