"""Turns the error of a step into JSON, from which every run builds the copy that the task gets."""

from __future__ import annotations

import contextlib
import json
import math
import re
from collections.abc import Iterable, Iterator, Mapping
from datetime import date, datetime, timedelta
from decimal import Decimal
from email.message import Message
from enum import Enum
from pathlib import Path
from types import MemberDescriptorType, NoneType
from typing import Any
from uuid import UUID

from pydantic_core import ValidationError

from .gather import ChildrenFailed
from .request_shape import request_shape, url_of

_DEPTH_MAX = 12
_LENGTH_MAX = 48_000
# Lower than for plain data, since an instance may lead to a whole client or application.
_INSTANCE_DEPTH_MAX = 4
_INSTANCE_LENGTH_MAX = 32_000
_ITEMS_MAX = 100
_TEXT_MAX = 16_000
_KEY_LENGTH_MAX = 100
_CHILD_ERRORS_LENGTH_MAX = 100_000
# The errors of HTTP clients hold their requests, with the credentials.
_SKIPPED = re.compile(r"_?(config|connection|raw|auth(orization)?|(set-)?cookies?)", re.I)
_REQUEST = re.compile(r"_?request(_info)?", re.I)
_SECRET = re.compile(
    r"(authorization|password|secret|(api|secret|access|private)[-_]?key"
    r"|(^|access|auth|api|refresh|session|security)[-_]?token)$",
    re.I,
)
# These are often slots or properties.
_COMMON_FIELDS = ("errno", "strerror", "filename", "status", "status_code")
# The properties of a response of httpx or Requests.
_RESPONSE_FIELDS = (
    "ok",
    "is_success",
    "is_redirect",
    "is_error",
    "is_client_error",
    "is_server_error",
    "reason_phrase",
)
FROM_TEXT: dict[type, Any] = {
    float: float,
    Decimal: Decimal,
    UUID: UUID,
    type(Path()): Path,
    datetime: datetime.fromisoformat,
    date: date.fromisoformat,
}
# Beside strings.
_KEY_TYPES: tuple[type, ...] = (int, bytes, NoneType, Enum, *FROM_TEXT)
# Stands for a value that is not copied.
_MISSING = {"missing": True}


def name_of(kind: type) -> str:
    return f"{kind.__module__}:{kind.__qualname__}"


def stored_error(error: BaseException) -> dict[str, Any]:
    if isinstance(error, ChildrenFailed):
        failed = [(index, child) for index, child in enumerate(error.outcomes) if not child.succeeded]
        length = _CHILD_ERRORS_LENGTH_MAX // max(1, len(failed))
        return {"children": [[index, child.outcome, str(child.error)[:length]] for index, child in failed]}
    return _Encoder().error(error, 0)


def _attributes(owner: object) -> dict[str, Any]:
    """An error may say how it is copied. That of psycopg then has its diagnostics in place of a handle."""
    attributes: dict[str, Any] = getattr(owner, "__dict__", {})
    if isinstance(owner, BaseException):
        with contextlib.suppress(Exception):
            state: Any = owner.__reduce__()[2]
            return attributes | {name: state[name] for name in attributes if state.get(name) is not None}
    return attributes


def _slots(owner: object) -> list[str]:
    """`obj` of an AttributeError can be anything, and `exceptions` of a group are stored as its arguments."""
    members = (each for kind in type(owner).__mro__ for each in vars(kind).values())
    names = (each.__name__ for each in members if isinstance(each, MemberDescriptorType))
    return [name for name in names if name not in ("obj", "exceptions") and not name.startswith("_")]


def _types(error: BaseException) -> list[str]:
    return [name_of(kind) for kind in type(error).__mro__[:-3] or [Exception]]


def _outline(error: BaseException) -> dict[str, Any]:
    """A copy that has the class of the error, and lacks all its values."""
    names = [name for name in _COMMON_FIELDS if getattr(error, name, None) is not None]
    names += [name for name in _attributes(error) if not name.startswith("__")]
    outline = {"types": _types(error), "fields": dict.fromkeys(names[:_ITEMS_MAX], _MISSING)}
    if isinstance(error, BaseExceptionGroup):
        return outline | {"args": [error.message[:100], []], "rest": _outlines(error.exceptions)}
    if isinstance(error, ValidationError):
        return outline | {"args": [error.title, []], "count": error.error_count()}
    return outline | {"args": [], "arg_count": len(error.args)}


def _outlines(errors: Iterable[BaseException]) -> dict[str, Any]:
    """`except*` needs the class of every member of a group. Equal outlines are stored once."""
    indexes: dict[str, int] = {}
    order = [indexes.setdefault(json.dumps(_outline(each)), len(indexes)) for each in errors]
    return {"outlines": [json.loads(each) for each in indexes], "order": order}


def _has_storable_keys(mapping: Mapping[Any, Any]) -> bool:
    """A key is stored as its text."""
    keys = set(mapping)
    texts = {str(key) for key in keys if isinstance(key, (str, *_KEY_TYPES)) and len(str(key)) <= _KEY_LENGTH_MAX}
    return len(texts) == len(keys)


class _Encoder:
    """Makes a copy of limited size, in which each JSON object says what it stands for."""

    _length = 0

    def error(self, error: BaseException, depth: int) -> dict[str, Any]:
        self._length += len(str(types := _types(error)))
        stored: dict[str, Any] = {"types": types}
        with contextlib.suppress(Exception):
            args = error.args[:1] if isinstance(error, BaseExceptionGroup) else error.args
            stored["args"] = [self._argument(each, depth) for each in self._while_fitting(args)]
            if len(stored["args"]) < len(args):
                stored["arg_count"] = len(args)
            if isinstance(error, BaseExceptionGroup):
                members = [self.error(each, depth) for each in self._while_fitting(error.exceptions)]
                stored["args"] = [error.message, members]
                if rest := error.exceptions[len(members) :]:
                    stored["rest"] = _outlines(rest)
            elif isinstance(error, ValidationError):
                # The error may itself be a copy.
                lines = [self._line(each, depth) for each in self._while_fitting(ValidationError.errors(error))]
                stored["args"] = [error.title, lines]
                if len(lines) < error.error_count():
                    stored["count"] = error.error_count()
            stored["fields"] = self._fields(error, depth)
            stored["cause"] = self._value(error.__cause__, depth)
            if not error.__suppress_context__:
                stored["context"] = self._value(error.__context__, depth)
        return stored

    def _argument(self, value: Any, depth: int) -> Any:
        """A text is the error's message, which logs need. So it is cut, if it does not fit."""
        if (stored := self._value(value, depth)) is not _MISSING or not isinstance(value, str):
            return stored
        # The output of a program often has the reason at its end.
        half = self._text_max() // 2
        self._length += 2 * half
        return f"{value[:half]}...{value[-half:]}"

    def _text_max(self) -> int:
        return _TEXT_MAX if self._length < _LENGTH_MAX else 100

    def _line(self, details: Mapping[str, Any], depth: int) -> list[Any]:
        """It lacks the input, which may be a credential."""
        line = [details["type"], self._argument(details["msg"], depth), details["loc"]]
        self._length += len(str(line[::2]))
        return [*line, {"dict": self._items(details["ctx"], depth + 1)}] if "ctx" in details else line

    def _fields(self, owner: object, depth: int) -> dict[str, Any]:
        fields = {name: value for name in _COMMON_FIELDS if (value := getattr(owner, name, None)) is not None}
        if not isinstance(owner, OSError):
            # An OSError prints a slot that is set to None.
            fields |= {name: getattr(owner, name) for name in _slots(owner) if hasattr(owner, name)}
        attributes = _attributes(owner)
        if isinstance(attributes.get("_data"), dict):
            # Stripe's objects keep their fields there.
            fields |= attributes["_data"]
        for name, value in attributes.items():
            if isinstance(owner, BaseException) or not name.startswith("_"):
                fields[name] = value
        return self._items(fields, depth)

    def _items(self, items: Mapping[Any, Any], depth: int, *, is_mapping: bool = False) -> dict[str, Any]:
        """A mapping, such as headers, just loses its credentials, so that the rest can still be turned into JSON.

        Raises OverflowError for a mapping that does not fit.
        """
        stored: dict[str, Any] = {}
        # The length of httpx's headers counts repeated names, and their items do not.
        left = len(entries := list(items.items()))
        for key, value in self._while_fitting(entries):
            left -= 1
            name = str(key)[:_KEY_LENGTH_MAX]
            if name.startswith("__") and not is_mapping:
                continue
            self._length += len(name)
            is_secret = _SKIPPED.fullmatch(name) or (isinstance(value, str | bytes) and _SECRET.search(str(key)))
            if _REQUEST.fullmatch(name) and not callable(value) and hasattr(value, "url"):
                stored[name] = request_shape(value)
                self._length += len(str(stored[name]))
            elif value is not None and (is_secret or _REQUEST.fullmatch(name)):
                self._length += 20
                if not is_mapping:
                    stored[name] = _MISSING
            else:
                stored[name] = self._value(value, depth)
        if is_mapping and left > 0:
            raise OverflowError
        return stored

    def _while_fitting(self, items: Iterable[Any]) -> Iterator[Any]:
        for index, item in enumerate(items):
            if index >= _ITEMS_MAX and self._length > _LENGTH_MAX:
                return
            yield item

    def _value(self, value: Any, depth: int) -> Any:
        self._length += 20
        if isinstance(value, Enum):
            return {"enum": name_of(type(value)), "value": self._value(value.value, depth)}
        if isinstance(value, int | None) or (isinstance(value, float) and math.isfinite(value)):
            return value
        if isinstance(value, str):
            if len(value) > self._text_max():
                return _MISSING
            self._length += len(value)
            return value
        if type(value) in FROM_TEXT:
            return {"text": str(value), "of": name_of(type(value))}
        if isinstance(value, timedelta):
            return {"timedelta": [value.days, value.seconds, value.microseconds]}
        if depth >= _DEPTH_MAX or self._length > _LENGTH_MAX or callable(value):
            return _MISSING
        if isinstance(value, bytes):
            text = self._value(value.decode("latin-1"), depth)
            return _MISSING if text is _MISSING else {"bytes": text}
        if isinstance(value, list | tuple | set | frozenset):
            items = [self._value(each, depth + 1) for each in self._while_fitting(value)]
            if len(items) < len(value):
                return _MISSING
            if isinstance(value, tuple) and len(names := getattr(value, "_fields", ())) == len(items) > 0:
                return {"tuple": items, "names": names}
            return items if isinstance(value, list) else {"tuple" if isinstance(value, tuple) else "set": items}
        with contextlib.suppress(Exception):
            if isinstance(value, Mapping):
                return self._mapping(value, depth + 1) if _has_storable_keys(value) else _MISSING
            if depth < _INSTANCE_DEPTH_MAX and (depth == 0 or self._length < _INSTANCE_LENGTH_MAX):
                return self._instance(value, depth + 1)
        return _MISSING

    def _mapping(self, value: Mapping[Any, Any], depth: int) -> dict[str, Any]:
        swapped = next((each for each in value if isinstance(each, str)), "").swapcase()
        items = self._items(value, depth, is_mapping=True)
        if swapped in value and swapped not in list(value):
            return {"headers": items}
        keys = (key for key in value if isinstance(key, _KEY_TYPES) and str(key) in items)
        stored_keys = {str(key): self._value(key, depth) for key in keys}
        return _MISSING if _MISSING in stored_keys.values() else {"dict": items, "keys": stored_keys}

    def _instance(self, value: Any, depth: int) -> dict[str, Any]:
        if isinstance(value, BaseException):
            return self.error(value, depth)
        if isinstance(value, Message):
            return {"headers": self._items(dict(value.items()), depth, is_mapping=True)}
        if not (hasattr(value, "status_code") and hasattr(value, "raise_for_status")):
            return {"object": self._fields(value, depth), "class": name_of(value.__class__)}
        fields = {name: getattr(value, name) for name in _RESPONSE_FIELDS if hasattr(value, name)}
        # The property `content` would read a streamed body.
        if isinstance(content := getattr(value, "_content", None), bytes):
            fields["content"] = content
        fields["encoding"] = getattr(value, "encoding", None)
        stored = self._items(fields, depth) | self._fields(value, depth)
        # httpx has these as properties, which raise if there is no request.
        with contextlib.suppress(Exception):
            stored = {"request": request_shape(value.request), "url": url_of(value)} | stored
        return {"response": stored, "class": name_of(value.__class__)}
