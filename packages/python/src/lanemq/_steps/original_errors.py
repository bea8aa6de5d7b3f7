"""A task gets the copy of a step's error. Once that leaves the task, `retry_on`, hooks and logs get the original."""

from __future__ import annotations

import contextlib
from typing import Any, NamedTuple

from .restored_error import lacking

_DEPTH_MAX = 10


class _Source(NamedTuple):
    copy: BaseException
    """Kept, so that no other object gets its ID."""
    original: BaseException
    before: dict[str, Any]
    """The copy's attributes before the task got it."""


def _attributes(error: BaseException) -> dict[str, Any]:
    return {"args": error.args, "__cause__": error.__cause__, **vars(error)}


class Originals:
    def __init__(self) -> None:
        self._sources: dict[int, _Source] = {}

    def add(self, copy: BaseException, original: BaseException) -> None:
        # Only for logs: a traceback cannot be stored.
        BaseException.with_traceback(copy, original.__traceback__)
        self._sources[id(copy)] = _Source(copy, original, _attributes(copy))
        for name in ("__cause__", "__context__"):
            if None not in (pair := (getattr(copy, name), getattr(original, name))):
                self.add(*pair)
        if isinstance(copy, BaseExceptionGroup) and isinstance(original, BaseExceptionGroup):
            # `except*` takes a group apart.
            for pair in zip(copy.exceptions, original.exceptions, strict=False):
                self.add(*pair)

    def raise_for(self, error: BaseException) -> None:
        """Replaces the copies among the causes of `error`. Raises its own replacement, if it has one."""
        if self._sources and (original := self._replaced(error, _DEPTH_MAX)) is not error:
            context = original.__context__
            try:
                raise original
            finally:
                # The caller is handling the copy, which `raise` has made the context.
                object.__setattr__(original, "__context__", context)

    def _replaced(self, error: BaseException, depth: int) -> BaseException:
        if depth == 0:
            return error
        if source := self._sources.get(id(error)):
            error = _updated_original(source)
        elif isinstance(error, BaseExceptionGroup):
            error = self._replaced_group(error, depth)
        # One link, since the two are often the same error.
        name = "__context__" if error.__cause__ is None else "__cause__"
        if (other := getattr(error, name)) is not None:
            object.__setattr__(error, name, self._replaced(other, depth - 1))
        return error

    def _replaced_group(self, group: BaseExceptionGroup[Any], depth: int) -> BaseException:
        members = [self._replaced(each, depth - 1) for each in group.exceptions]
        is_same = all(new is old for new, old in zip(members, group.exceptions, strict=True))
        # The members of a group are read-only, and a subclass without its own `derive` would lose its class.
        if is_same or type(derived := group.derive(members)) is not type(group):
            return group
        vars(derived).update(vars(group))
        derived.__cause__, derived.__context__ = group.__cause__, group.__context__
        derived.__suppress_context__ = group.__suppress_context__
        return derived.with_traceback(group.__traceback__)


def _updated_original(source: _Source) -> BaseException:
    """The original gets what the task has added to the copy, such as a note."""
    copy, original, before = source
    notes = [*getattr(original, "__notes__", ()), *vars(copy).pop("__notes__", ())]
    if not isinstance(copy, type(original)):
        notes.append(lacking(f"its class {type(original).__name__}"))
    changes = {name: value for name, value in _attributes(copy).items() if value is not before.get(name, source)}
    if notes:
        changes["__notes__"] = notes
    for name, value in changes.items():
        with contextlib.suppress(AttributeError):
            object.__setattr__(original, name, value)
    return BaseException.with_traceback(original, copy.__traceback__)
