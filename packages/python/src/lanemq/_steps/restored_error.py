"""Rebuilds a stored error.

Every run gets this copy, also the one in which the step has failed, so an `except` takes the same branch in all of
them. Using what the copy lacks raises, so the task fails in that first run.

Unlike unpickling, it imports nothing and calls no constructor, since the log is data.
"""

from __future__ import annotations

import contextlib
import functools
import json
import sys
from collections import namedtuple
from collections.abc import Iterator, Mapping
from datetime import timedelta
from enum import Enum
from types import SimpleNamespace
from typing import Any, NoReturn, cast
from urllib.parse import parse_qsl, urlsplit

from pydantic_core import PydanticCustomError, ValidationError

from .stored_error import FROM_TEXT, name_of

# As many runs of a function as may be in progress at once, each with a class of its own.
_NAMESAKES_MAX = 100


def lacking(what: str) -> str:
    fault = f"an except gets only a stored copy of a step's error, which lacks {what}"
    return f"{fault}. Move the except inside the step, and return what you need"


class _Missing:
    """Stands for a value that was not copied. It can be logged, but nothing can be decided by it."""

    def __init__(self, name: str) -> None:
        self._name = name

    def __repr__(self) -> str:
        return "<not stored>"

    def _refuse(self, *args: object, **kwargs: object) -> NoReturn:
        raise TypeError(lacking(self._name))

    def __getattr__(self, name: str) -> NoReturn:
        # Libraries probe values for private and special attributes.
        if name.startswith("_"):
            raise AttributeError(name)
        self._refuse()

    __bool__ = __call__ = __contains__ = __getitem__ = __iter__ = __len__ = __index__ = _refuse
    __eq__ = __lt__ = __le__ = __gt__ = __ge__ = _refuse
    __hash__ = object.__hash__


class _Object(SimpleNamespace):
    """Stands for an instance of any other class, without its methods and properties."""

    __slots__ = ("_stored_class",)

    def __getattr__(self, name: str) -> Any:
        raise AttributeError(lacking(name))

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        """`isinstance` asks for it."""
        return _instance_class(getattr(self, "_stored_class", "")) or type(self)

    def __reduce__(self) -> tuple[Any, ...]:
        """`copy` and `pickle` would otherwise build an instance of the original class."""
        return type(self), (), (vars(self), {"_stored_class": getattr(self, "_stored_class", "")})


class _Url(str):
    """Stands for the URL object of httpx or aiohttp."""

    def __getattr__(self, name: str) -> Any:
        parts = urlsplit(str(self))
        members: dict[str, Any] = parts._asdict() | {"host": parts.hostname, "port": parts.port}
        members["params"] = dict(parse_qsl(parts.query))
        if name not in members:
            raise AttributeError(lacking(name))
        return members[name]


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
        return str(self.content[:], getattr(self, "encoding", None) or "utf-8", "replace")

    def json(self, **options: Any) -> Any:
        return json.loads(self.content[:], **options)

    def __bool__(self) -> bool:
        return getattr(self, "ok", True)


class _PartialValidationError(ValidationError):
    """Stands for a `ValidationError` whose lines did not all fit."""

    count = 0

    def error_count(self) -> int:
        return self.count

    def errors(self, **options: Any) -> NoReturn:
        raise TypeError(lacking("some items of errors()"))

    json = errors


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
    """Each run of a function has its own class, and so has each botocore session. The `except` may name any."""
    kinds = _find_classes(name, Exception)
    kinds = kinds[:_NAMESAKES_MAX] if "<locals>" in name else kinds
    return _joined(*kinds) if len(kinds) > 1 else next(iter(kinds), None)


def _instance_class(name: str) -> type | None:
    return next(iter(_find_classes(name, object)), None) if name else None


def _line(code: str, text: str, loc: list[Any], context: dict[str, Any] | None = None) -> dict[str, Any]:
    return {"type": PydanticCustomError(code, text, context), "loc": (*loc,), "input": _Missing("input")}


def _create(kind: Any, args: list[Any], count: int | None) -> Any:
    if kind is ValidationError:
        lines: Any = [_line(*each) for each in args[1]]
        if count is None:
            return ValidationError.from_exception_data(args[0], lines)
        partial = _PartialValidationError.from_exception_data(args[0], lines)
        partial.count = count
        return partial
    base = kind
    while base.__module__ != "builtins":
        base = base.__base__
    error = base.__new__(kind, *args)
    # The class may be frozen.
    object.__setattr__(error, "args", tuple(args))
    return error


class Restorer:
    def __init__(self) -> None:
        self._absent: list[str] = []

    def late_class(self) -> str | None:
        """A class that a copy lacks, and that exists by now."""
        return next((name for name in self._absent if _find_classes(name, Exception)), None)

    def error(self, stored: dict[str, Any]) -> Exception:
        """An instance of the error's class, or of its nearest base class that exists."""
        args = self._value(stored.get("args", []))
        args += [_Missing("some of its args")] * (stored.get("arg_count", 0) - len(args))
        if rest := stored.get("rest"):
            args[1] += [self.error(rest["outlines"][index]) for index in rest["order"]]
        error = Exception(*args)
        for name in stored.get("types", ()):
            with contextlib.suppress(TypeError, AttributeError):
                if kind := _error_class(name):
                    error = cast(Exception, _create(kind, args, stored.get("count")))
                    break
                self._absent.append(name)
        fields = stored.get("fields")
        for name, value in fields.items() if isinstance(fields, dict) else ():
            with contextlib.suppress(Exception):
                object.__setattr__(error, name, self._value(value, name))
        for name in ("context", "cause"):
            if isinstance(other := self._value(stored.get(name)), BaseException):
                object.__setattr__(error, f"__{name}__", other)
        return error

    def _instance(self, kind: type[_Object], fields: dict[str, Any], stored: dict[str, Any]) -> _Object:
        instance = kind(**self._value({"dict": fields}))
        instance._stored_class = stored.get("class", "")
        return instance

    def _value(self, value: Any, field: str = "that value") -> Any:
        match value:
            case {"missing": True}:
                return _Missing(field)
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
                return {self._value(keys.get(key, key)): self._value(each, key) for key, each in fields.items()}
            case {"response": fields}:
                return self._instance(_Response, fields, value)
            case {"dict": fields}:
                return {key: self._value(each, key) for key, each in fields.items()}
            case {"headers": fields}:
                return _Headers(self._value({"dict": fields}))
            case {"object": fields}:
                return self._instance(_Object, fields, value)
            case {"bytes": text}:
                return text.encode("latin-1")
            case {"text": text, "of": "url"}:
                return _Url(text)
            case {"text": text, "of": name}:
                return next((parse(text) for kind, parse in FROM_TEXT.items() if name_of(kind) == name), text)
            case {"enum": name, "value": member}:
                with contextlib.suppress(IndexError, TypeError, ValueError):
                    return _find_classes(name, Enum)[0](self._value(member))
                return member
            case {"types": _}:
                return self.error(value)
        return value
