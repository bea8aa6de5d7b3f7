"""Stores an error that a task has caught, so that the `except` of a later run decides as the first did.

Unlike unpickling, restoring it imports nothing and calls no constructor, since the log is data.
"""

from __future__ import annotations

import contextlib
import itertools
import math
import re
import sys
from collections.abc import Iterator, Mapping
from datetime import date, datetime
from decimal import Decimal
from enum import Enum
from types import SimpleNamespace
from typing import Any, cast
from uuid import UUID

from pydantic_core import PydanticCustomError, ValidationError

from .gather import ChildrenFailed

_DEPTH_MAX = 4
_ITEMS_MAX = 100
_TEXT_MAX = 2000
_LENGTH_MAX = 16_000
_CHILD_ERRORS_LENGTH_MAX = 100_000
# The errors of HTTP clients hold their requests, with the credentials.
_SKIPPED = re.compile(r"__.*|_?(request|request_info|config|connection|raw|auth(orization)?|(set-)?cookies?)", re.I)
_SECRET = re.compile(
    r"(authorization|password|secret|(api|secret|access|private)[-_]?key"
    r"|(^|access|auth|api|refresh|session|security)[-_]?token)$",
    re.I,
)
# These are often slots or properties.
_COMMON_FIELDS = ("errno", "strerror", "filename", "status", "status_code")
_FROM_TEXT: dict[type, Any] = {Decimal: Decimal, UUID: UUID, datetime: datetime.fromisoformat, date: date.fromisoformat}


def _name(kind: type) -> str:
    return f"{kind.__module__}:{kind.__qualname__}"


def stored_error(error: BaseException) -> dict[str, Any]:
    if isinstance(error, ChildrenFailed):
        failed = [(index, child) for index, child in enumerate(error.outcomes) if not child.succeeded]
        length = _CHILD_ERRORS_LENGTH_MAX // max(1, len(failed))
        return {"children": [[index, child.outcome, str(child.error)[:length]] for index, child in failed]}
    return _Encoder().error(error, 0)


class _Encoder:
    """Makes a copy of limited size, in which each JSON object says what it stands for."""

    _length = 0

    def error(self, error: BaseException, depth: int) -> dict[str, Any]:
        stored: dict[str, Any] = {"types": [_name(kind) for kind in type(error).__mro__[:-3] or [Exception]]}
        with contextlib.suppress(Exception):
            stored["args"] = [self._value(each, depth) for each in error.args[:_ITEMS_MAX]]
            stored["fields"] = self._fields(error, depth)
            if isinstance(error, BaseExceptionGroup):
                stored["args"] = [error.message, [self.error(each, depth) for each in error.exceptions[:_ITEMS_MAX]]]
            elif isinstance(error, ValidationError):
                lines = [[each["type"], each["msg"][:200], each["loc"]] for each in error.errors()[:_ITEMS_MAX]]
                stored["args"] = [error.title, lines]
            stored["cause"] = self._value(error.__cause__, depth)
        return stored

    def _fields(self, owner: object, depth: int) -> dict[str, Any]:
        fields = {name: value for name in _COMMON_FIELDS if (value := getattr(owner, name, None)) is not None}
        for name, value in getattr(owner, "__dict__", {}).items():
            if isinstance(owner, BaseException) or not name.startswith("_"):
                fields[name] = value
        return self._items(fields, depth)

    def _items(self, items: Mapping[Any, Any], depth: int) -> dict[str, Any]:
        first = itertools.islice(items.items(), _ITEMS_MAX)
        some = ((key, each) for key, each in first if not (isinstance(each, str | bytes) and _SECRET.search(str(key))))
        return {str(key)[:100]: self._value(each, depth) for key, each in some if not _SKIPPED.fullmatch(str(key))}

    def _value(self, value: Any, depth: int) -> Any:
        self._length += 20
        if isinstance(value, Enum):
            return {"enum": _name(type(value)), "value": self._value(value.value, depth)}
        if isinstance(value, int | None) or (isinstance(value, float) and math.isfinite(value)):
            return value
        if isinstance(value, str):
            text = value[: _TEXT_MAX if self._length < _LENGTH_MAX else 100]
            self._length += len(text)
            return text
        if type(value) in _FROM_TEXT:
            return {"text": str(value), "of": _name(type(value))}
        if depth >= _DEPTH_MAX or self._length > _LENGTH_MAX or callable(value):
            return None
        if isinstance(value, bytes):
            return {"bytes": self._value(value[:_TEXT_MAX].decode("latin-1"), depth)}
        if isinstance(value, BaseException):
            return self.error(value, depth + 1)
        if isinstance(value, list | tuple | set):
            items = [self._value(each, depth + 1) for each in itertools.islice(value, _ITEMS_MAX)]
            return {"tuple": items} if isinstance(value, tuple) else items
        with contextlib.suppress(Exception):
            if isinstance(value, Mapping):
                key = next((each for each in value if isinstance(each, str)), "").swapcase()
                ignores_case = key in value and key not in list(value)
                return {"headers" if ignores_case else "dict": self._items(value, depth + 1)}
            return {"object": self._fields(value, depth + 1)}
        return None


class _Headers(Mapping[str, Any]):
    """Stands for a mapping that ignores the case of its keys."""

    def __init__(self, items: dict[str, Any]) -> None:
        self._names = list(items)
        self._values = {name.lower(): value for name, value in items.items()}

    def __getitem__(self, name: str) -> Any:
        return self._values[name.lower()]

    def __iter__(self) -> Iterator[str]:
        return iter(self._names)

    def __len__(self) -> int:
        return len(self._names)


def _find_class(name: str, base: type) -> Any:
    module, _, qualified = name.partition(":")
    found: Any = sys.modules.get(module)
    for part in qualified.split("."):
        found = getattr(found, "__dict__", {}).get(part)
    if isinstance(found, type) and issubclass(found, base):
        return found
    # A class that a function has defined, or generated as botocore does. The newest is that of this run.
    kinds = [base]
    for kind in kinds:
        kinds += type.__subclasses__(kind)
    return next((kind for kind in reversed(kinds) if _name(kind) == name), None)


def _restored(value: Any) -> Any:
    match value:
        case [*items]:
            return [_restored(each) for each in items]
        case {"tuple": items}:
            return tuple(_restored(items))
        case {"dict": fields}:
            return {key: _restored(each) for key, each in fields.items()}
        case {"headers": fields}:
            return _Headers(_restored({"dict": fields}))
        case {"object": fields}:
            return SimpleNamespace(**_restored({"dict": fields}))
        case {"bytes": text}:
            return text.encode("latin-1")
        case {"text": text, "of": name}:
            return next((parse(text) for kind, parse in _FROM_TEXT.items() if _name(kind) == name), text)
        case {"enum": name, "value": member}:
            with contextlib.suppress(TypeError, ValueError):
                return _find_class(name, Enum)(_restored(member))
            return member
        case {"types": _}:
            return restored_error(value)
    return value


def _create(kind: Any, args: list[Any]) -> Any:
    if kind is ValidationError:
        lines: Any = [
            {"type": PydanticCustomError(code, text), "loc": (*loc,), "input": None} for code, text, loc in args[1]
        ]
        return ValidationError.from_exception_data(args[0], lines)
    base = kind
    while base.__module__ != "builtins":
        base = base.__base__
    error = base.__new__(kind, *args)
    error.args = tuple(args)
    return error


def restored_error(stored: dict[str, Any]) -> Exception:
    """An instance of the error's class, or of its nearest base class that still exists."""
    args = _restored(stored.get("args", []))
    error = Exception(*args)
    for name in stored.get("types", ()):
        with contextlib.suppress(TypeError, AttributeError):
            error = cast(Exception, _create(_find_class(name, Exception), args))
            break
    fields = stored.get("fields")
    for name, value in fields.items() if isinstance(fields, dict) else ():
        with contextlib.suppress(Exception):
            object.__setattr__(error, name, _restored(value))
    object.__setattr__(error, "__cause__", _restored(stored.get("cause")))
    return error
