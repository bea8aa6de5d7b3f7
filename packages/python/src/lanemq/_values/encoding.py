"""Durations, names in URLs, and JSON."""

from __future__ import annotations

import base64
import json
import re
from collections import deque
from collections.abc import Collection, Mapping
from decimal import Decimal
from functools import cache
from typing import Any
from urllib.parse import quote

import pydantic_core
from pydantic import ConfigDict, TypeAdapter

from .._base.durations import Duration, whole_seconds
from .libraries import as_builtin, columns_of, is_row
from .parts import has_fields, mapped

JSON_CONFIG = ConfigDict(
    ser_json_bytes="base64", val_json_bytes="base64", ser_json_inf_nan="constants", hide_input_in_errors=True
)

_RESULT_SECONDS_MAX = 100 * 366 * 86_400


def check_options(given: Collection[str], known: Collection[str]) -> None:
    if unknown := set(given) - set(known):
        raise TypeError(f"unknown option {min(unknown)!r}: the options are {', '.join(known)}")


def check_names(*names: str) -> None:
    """The broker would take None or an empty name for the default one."""
    for name in names:
        if not (isinstance(name, str) and name):
            raise ValueError(f"names must be non-empty strings, got {name!r}")


def result_seconds(ttl: Duration) -> int:
    """The broker refuses a whole batch of acks for one time that is out of range."""
    if not 1 <= (value := whole_seconds(ttl)) <= _RESULT_SECONDS_MAX:
        raise ValueError(f"result_ttl must be from a second to 100 years, got {ttl!r}")
    return value


def path(template: str, *names: str) -> str:
    """Fills the `{}` of an API path with percent-encoded names."""
    check_names(*names)
    return "/api/v1/" + template.format(*(quote(name, safe="") for name in names))


@cache
def _any_adapter() -> TypeAdapter[Any]:
    return TypeAdapter(Any, config=JSON_CONFIG)


class UnfitValue(ValueError):
    """Its message does not quote the value."""


def to_json(value: Any, adapter: TypeAdapter[Any] | None = None, *, allows_rows: bool = False) -> bytes:
    """Raises ValueError for what JSON cannot express, including NaN and infinity."""
    adapter = adapter or _any_adapter()
    unknown: list[type] = []

    def fallback(part: Any) -> Any:
        if (plain := columns_of(part) if allows_rows and is_row(type(part)) else as_builtin(part)) is None:
            unknown.append(type(part))
        return plain

    # Pydantic would warn about a field that does not fit its type, and quote it.
    try:
        text = adapter.dump_json(value, round_trip=True, warnings=False, fallback=fallback)
    except ValueError as error:
        if "utf-8" not in str(error):
            raise
        text = adapter.dump_json(_with_base64(value), round_trip=True, warnings=False, fallback=fallback)
    if unknown:
        cure = ": pass its primary key, or the columns that you need" if is_row(unknown[0]) else ""
        raise UnfitValue(f"JSON cannot express a value of the type {unknown[0].__name__}{cure}")
    has_constant = b"NaN" in text or b"Infinity" in text
    # A model with its own configuration writes NaN as null.
    if has_constant or b"null" in text:
        _check_finite(adapter.dump_python(value, warnings=False))
    if has_constant:
        # The broker would refuse the whole request, and an iterator cannot be checked a second time.
        pydantic_core.from_json(text, allow_inf_nan=False)
    return text


def _with_base64(value: Any, is_utf8: bool = False) -> Any:
    """A model writes bytes as text by default. Binary ones become an object, which no reader can take for that text."""
    if isinstance(value, bytes) and is_utf8 and value.decode(errors="ignore").encode() != value:
        return {"base64": base64.urlsafe_b64encode(value).decode()}
    if has_fields(type(value)):
        config = getattr(value, "model_config", None) or getattr(value, "__pydantic_config__", {})
        is_utf8 = config.get("ser_json_bytes", "utf8") == "utf8"
    return mapped(value, lambda part: _with_base64(part, is_utf8))


def _check_finite(value: Any) -> None:
    if isinstance(value, Mapping):
        value = list(value.values())
    if isinstance(value, list | tuple | set | frozenset | deque):
        for item in value:
            _check_finite(item)
    elif isinstance(value, float | Decimal) and not Decimal(value).is_finite():
        raise UnfitValue(f"JSON cannot express {value!r}")


def with_field(fields: Mapping[str, Any], name: str, value: bytes | None) -> bytes:
    """Encodes a non-empty object, and adds a field whose value is JSON already."""
    text = json.dumps(fields).encode()
    return text if value is None else b'%s,"%s":%s}' % (text[:-1], name.encode(), value)


class Unreadable:
    """Stands for a part of a payload that is too deeply nested, or too long a number, for Python's JSON parser."""


_TOKEN = re.compile(rb'"[^"\\]*(?:\\.[^"\\]*)*"|[\[\]{}]|-?\d[\d.eE+-]{4000,}')
_DEPTH_MAX = 200


def from_json(text: bytes) -> Any:
    """One payload that the parser refuses must not make the other messages of a response unreadable."""
    try:
        return json.loads(text.decode())
    except RecursionError, ValueError:
        pass
    parts, copied, depth = [], 0, 0
    for token in _TOKEN.finditer(text):
        first = token[0][:1]
        if first == b'"':
            continue
        depth += first in b"[{"
        if (first in b"[{" and depth == _DEPTH_MAX) or (first not in b"[]{}" and depth < _DEPTH_MAX):
            parts += [text[copied : token.start()], b"NaN"]
            copied = token.end()
        elif first in b"]}" and depth == _DEPTH_MAX:
            copied = token.end()
        depth -= first in b"]}"
    return json.loads(b"".join([*parts, text[copied:]]), parse_constant=lambda _: Unreadable())
