"""Rebuilds a stored error. The copy reports where it cannot act as the original did.

Unlike unpickling, it imports nothing and calls no constructor, since the log is data.
"""

from __future__ import annotations

import contextlib
import functools
import json
import sys
from collections import namedtuple
from collections.abc import Callable, Collection, Iterator, Mapping
from datetime import timedelta
from enum import Enum
from types import SimpleNamespace
from typing import Any, cast

from pydantic_core import PydanticCustomError, ValidationError

from .stored_error import FROM_TEXT, is_copying, name_of


class _Object(SimpleNamespace):
    """Stands for an instance in an error. A field that it lacks is absent, or None if it was stored so."""

    __slots__ = ("_omitted", "_on_gap", "_stored")

    def __init__(self, fields: Any = (), omitted: Collection[str] = (), on_gap: Callable[[str], object] = str) -> None:
        self._stored, self._omitted, self._on_gap = dict(fields), omitted, on_gap
        vars(self).update((name, value) for name, value in self._stored.items() if name not in omitted)

    def __getattr__(self, name: str) -> Any:
        if name in self._omitted and not is_copying.get():
            self._on_gap(name)
            if name in self._stored:
                return self._stored[name]
        raise AttributeError(name)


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


class _Response(_Object):
    """Stands for a response of httpx or Requests."""

    @property
    def text(self) -> str:
        return str(self.content, getattr(self, "encoding", None) or "utf-8", "replace")

    def json(self, **options: Any) -> Any:
        return json.loads(self.content, **options)

    def __bool__(self) -> bool:
        return getattr(self, "ok", True)


def _find_classes(name: str, base: type) -> list[Any]:
    module, _, qualified = name.partition(":")
    found: Any = sys.modules.get(module)
    for part in qualified.split("."):
        found = getattr(found, "__dict__", {}).get(part)
    if isinstance(found, type) and issubclass(found, base):
        return [found]
    # A class that a function has defined, or generated as botocore does. The newest comes first.
    kinds = [base]
    for kind in kinds:
        kinds += type.__subclasses__(kind)
    return list(dict.fromkeys(kind for kind in reversed(kinds) if name_of(kind) == name))


@functools.lru_cache(maxsize=100)
def _joined(*kinds: type) -> type:
    return type(kinds[0].__name__, kinds, {"__module__": __name__})


def _error_class(name: str) -> Any:
    """Of a function's classes, the newest is that of this run. Each botocore session has its own, and any may be."""
    kinds = _find_classes(name, Exception)
    return _joined(*kinds) if len(kinds) > 1 and "<locals>" not in name else next(iter(kinds), None)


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


class Restorer:
    def __init__(self, on_gap: Callable[[str], object]) -> None:
        self.omitted: list[str] = []
        """The attributes that the errors themselves lack."""
        self._on_gap = on_gap
        self._absent: list[str] = []

    def late_class(self) -> str | None:
        """A class that a copy lacks, and that exists by now."""
        return next((name for name in self._absent if _find_classes(name, Exception)), None)

    def error(self, stored: dict[str, Any]) -> Exception:
        """An instance of the error's class, or of its nearest base class that exists."""
        args = self._value(stored.get("args", []))
        error = Exception(*args)
        for name in stored.get("types", ()):
            with contextlib.suppress(TypeError, AttributeError):
                if kind := _error_class(name):
                    error = cast(Exception, _create(kind, args))
                    break
                self._absent.append(name)
        fields = stored.get("fields")
        for name, value in fields.items() if isinstance(fields, dict) else ():
            with contextlib.suppress(Exception):
                object.__setattr__(error, name, self._value(value))
        self.omitted += stored.get("omitted", ())
        object.__setattr__(error, "__cause__", self._value(stored.get("cause")))
        return error

    def _value(self, value: Any) -> Any:
        match value:
            case [*items]:
                return [self._value(each) for each in items]
            case {"tuple": items, "names": names}:
                return cast(Any, namedtuple)("Stored", names, rename=True)(*self._value(items))
            case {"tuple": items}:
                return tuple(self._value(items))
            case {"set": items}:
                with contextlib.suppress(TypeError):
                    return set(self._value(items))
                return self._value(items)
            case {"timedelta": parts}:
                return timedelta(*parts)
            case {"dict": fields, "keys": keys}:
                return {self._value(keys.get(key, key)): self._value(each) for key, each in fields.items()}
            case {"response": fields}:
                return _Response(self._value({"dict": fields}), value.get("omitted", ()), self._on_gap)
            case {"dict": fields}:
                return {key: self._value(each) for key, each in fields.items()}
            case {"headers": fields}:
                return _Headers(self._value({"dict": fields}))
            case {"object": fields}:
                return _Object(self._value({"dict": fields}), value.get("omitted", ()), self._on_gap)
            case {"bytes": text}:
                return text.encode("latin-1")
            case {"text": text, "of": name}:
                return next((parse(text) for kind, parse in FROM_TEXT.items() if name_of(kind) == name), text)
            case {"enum": name, "value": member}:
                with contextlib.suppress(IndexError, TypeError, ValueError):
                    return _find_classes(name, Enum)[0](self._value(member))
                return member
            case {"types": _}:
                return self.error(value)
        return value
