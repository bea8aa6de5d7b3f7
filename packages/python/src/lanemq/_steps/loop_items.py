"""Tells the items of a loop from a primary and its fallback.

Both are a failed step that other steps have followed, but only an item may be repeated. In doubt a step is no item,
which ends in an error that says how to repeat it.
"""

from __future__ import annotations

import dis
import inspect
import itertools
import re
import traceback
from collections.abc import Callable
from dataclasses import dataclass
from types import FrameType

Site = tuple[tuple[int, int], ...]
"""The ID of a code object and a line, for a step's function and for each of its callers."""

_FRAMES_MAX = 12
_WORD = re.compile(r"[^\W_]+")
# A UUID, a hash, a mail address or a number. `charge.ann@a.org` starts with an action, so a dot needs a prefix.
_ID = re.compile(
    r"[\da-f]{8}-[\da-f-]{27}|\b[\da-f]{12,}\b|(?:(?<=[-: /])[a-z\d.+]+|[a-z\d]+)@[a-z\d]+\.[a-z]+|\d+", re.I | re.A
)
# Such a number counts the turns of a state machine, each of which may react to the error before it.
_TURN = re.compile(
    r"(?<![a-z])(?:turn|round|state|stage|phase|iter|iteration|attempt|try|retry|step|action|tool|agent)[^a-z\d]?\d+",
    re.I,
)


@dataclass(slots=True, eq=False)
class Work:
    """A step or gather of this run, outside other steps."""

    name: str
    site: Site | None
    has_failed: bool = False
    """The step's function has raised, so the task assumes that it had no effect."""
    begun_at_error: int = 0
    """If it has ended with an error: how many had begun by then."""


def site_of(function: object) -> Site:
    """Stands for where a step is called, and with which function."""
    frames = itertools.islice(traceback.walk_stack(inspect.currentframe()), _FRAMES_MAX)
    function = getattr(function, "func", function)
    code = getattr(function, "__code__", type(function))
    return ((id(code), 0), *[(id(frame.f_code), line) for frame, line in frames])


def raising_frame(error: BaseException) -> FrameType | None:
    """The frame with the `raise` statement, or None if the interpreter or an extension has raised the error."""
    origin = error.__traceback__
    while origin and origin.tb_next:
        origin = origin.tb_next
    if origin and dis.opname[origin.tb_frame.f_code.co_code[origin.tb_lasti]] == "RAISE_VARARGS":
        return origin.tb_frame
    return None


def _is_own_error(error: BaseException, work: Work) -> bool:
    """An error of another function may be an outage. Only the task's own error can report its loop."""
    frame = raising_frame(error)
    return frame is not None and error.__cause__ is None and id(frame.f_code) in dict(work.site or ())


def _is_report(error: BaseException, items: list[Work]) -> bool:
    """Whether the error's message has the number of the failed items, or names each.

    A number may be there by chance, as in "exit code 1". So it counts only at the start, before the total, or beside a
    word that the names of the steps share.
    """
    said = _WORD.findall(str(error).lower())
    common = set.intersection(*(_words(item.name) for item in items))
    failed = [_words(item.name) - common for item in items if item.has_failed]
    names_loop = any(each.startswith(word) for word in filter(_is_text, common) for each in said)
    if re.search(rf"^{len(failed)} |\b{len(failed)} (out )?(of )?{len(items)}\b", " ".join(said)):
        return True
    if names_loop and str(len(failed)) in said:
        return True
    return all(own and own.issubset(said) and (names_loop or any(map(_is_text, own))) for own in failed)


def _is_text(word: str) -> bool:
    return len(word) > 1 and not word.isdigit()


def _words(value: object) -> set[str]:
    return set(_WORD.findall(str(value).lower()))


def _has_list(data: object, words: list[set[str]]) -> bool:
    """Whether the data has a list with one element for each item, in order, which contains that item's words."""
    if not isinstance(data, list):
        return isinstance(data, dict) and any(_has_list(part, words) for part in data.values())
    fits = len(data) == len(words) and all(own and own <= _words(each) for own, each in zip(words, data, strict=True))
    return fits or any(_has_list(part, words) for part in data)


def loop_items(works: list[Work], thrown: Work | None, error: BaseException, data: object) -> list[Work]:
    """Those of the loop whose error the run has `thrown`, or else with which it has ended, that have no fallback.

    `error` is what the run has failed with. `data` has the job's arguments and the values of its steps.
    """
    at = len(works) - 1 if thrown is None else works.index(thrown)
    if thrown is None and not _is_own_error(error, works[at]):
        return []

    def around(key: Callable[[Work], object]) -> tuple[list[Work], int]:
        start, end = at, at + 1
        while start > 0 and key(works[start - 1]) == key(works[at]):
            start -= 1
        while end < len(works) and key(works[end]) == key(works[at]):
            end += 1
        return works[start:end], end

    items, end = around(lambda work: work.site)
    common = set.intersection(*(_words(item.name) for item in items))
    words = [_words(item.name) - common for item in items]
    # No error can have chosen steps that began together, or that follow a list.
    is_fixed = (common and all((item.begun_at_error or end) >= end for item in items)) or _has_list(data, words)
    if not is_fixed:
        # A state machine or a wrapper calls `7:charge` and `7:refund` from one place too.
        items, end = around(lambda work: (work.site, _ID.sub("0", work.name), _TURN.findall(work.name)))
    # A loop over providers or attempts ends with its first success.
    if thrown is None and all(item.has_failed for item in items[:-1]):
        return []
    # The task may have dealt with the errors of its items. Then it does not report them.
    if thrown is None and not _is_report(error, items):
        return []
    # That error may have cut an agent short, whose earlier turns have dealt with their own errors.
    if not is_fixed and thrown is works[-1]:
        return []
    # Another step has begun before that error, so it may be the fallback for an earlier one.
    if thrown is not None and thrown.begun_at_error > end:
        return []
    ids = [_ID.findall(item.name) for item in items]
    counts = [len(set(place)) for place in zip(*ids, strict=False)]
    # Steps that share an ID, as `pay-2-via-1` and `pay-2-via-2` do, are attempts at one item.
    if not is_fixed and set(counts) - {1} != {len(items)}:
        return []
    # A later step that names the item, as `sms-7` does after `mail-7`, is its fallback.
    later = {
        each for work in works[end:] if not work.has_failed for each in (*_ID.findall(work.name), *_words(work.name))
    }
    varying = [count > 1 for count in counts]
    return [
        item
        for index, item in enumerate(items)
        if later.isdisjoint([*itertools.compress(ids[index], varying), *(words[index] if is_fixed else ())])
    ]
