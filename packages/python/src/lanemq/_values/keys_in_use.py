"""Refuses jobs that share a key such as `{doc}` but differ in that argument, since all but one would be dropped."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple


class Placeholder(NamedTuple):
    key: str
    is_unique: bool
    """True for the key of `unique` or `debounce`."""
    scope: tuple[object, ...]
    """Equal for all jobs that share the key."""
    text: str
    value: str
    message: str
    """The error for a second value."""


class KeysInUse:
    def __init__(self) -> None:
        self._held: dict[tuple[object, ...], Placeholder] = {}

    def hold(self, placeholders: Iterable[Placeholder]) -> None:
        for each in placeholders:
            if self._held.setdefault(each.scope, each).value != each.value:
                raise ValueError(each.message)

    def release(self, placeholders: Iterable[Placeholder]) -> None:
        for each in placeholders:
            if self._held.get(each.scope) is each:
                self._held.pop(each.scope, None)

    def release_key(self, key: str) -> None:
        self.release(each for each in self._held.copy().values() if each.key == key)
