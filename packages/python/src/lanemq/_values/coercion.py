"""Converts values that Pydantic would refuse or misread, but that have one obvious form."""

from __future__ import annotations

import copy
import sys
from collections.abc import Mapping, Sequence
from datetime import date, datetime
from decimal import Decimal
from ipaddress import IPv4Address, IPv6Address
from pathlib import PurePath
from typing import Any
from uuid import UUID

from pydantic import AnyUrl, ValidationError

from .parts import is_json, parts, with_parts

_TEXT_TYPES = (UUID, int, Decimal, PurePath, date, AnyUrl, IPv4Address, IPv6Address)


def with_texts(value: Any, error: ValidationError) -> Any:
    """Has a string wherever the error asks for one in place of a UUID or the like. Otherwise it is `value` itself."""
    wanted = [
        (each["loc"], each["input"])
        for each in error.errors()
        if each["type"] == "string_type" and _has_text(each["input"])
    ]
    return _with_texts(value, wanted) if wanted else value


def _has_text(value: Any) -> bool:
    """A boolean and a datetime are written differently by `str` and in JSON."""
    if isinstance(value, getattr(sys.modules.get("django.utils.functional"), "Promise", ())):
        return hasattr(value, "casefold")  # A lazy string, as from `gettext_lazy`.
    return isinstance(value, _TEXT_TYPES) and not isinstance(value, bool | datetime)


def _with_texts(value: Any, wanted: Sequence[tuple[tuple[Any, ...], Any]]) -> Any:
    refused = {id(part) for _, part in wanted}
    if id(value) in refused:
        return str(value)
    if isinstance(value, set | frozenset):
        return {str(item) if id(item) in refused else item for item in value}
    found = parts(value)
    # A location has the `repr` of most keys, and also names the members of unions.
    names = {name if isinstance(name, str | int) else repr(name): name for name in found}
    inner: dict[Any, list[tuple[tuple[Any, ...], Any]]] = {}
    keys = {}
    for place, part in wanted:
        if (at := next((at for at, step in enumerate(place) if step in names), None)) is None:
            continue
        if place[at + 1 : at + 2] != ("[key]",):
            inner.setdefault(names[place[at]], []).append((place[at + 1 :], part))
        elif str(part) not in found:
            keys[part] = str(part)
    changes = {name: _with_texts(found[name], rest) for name, rest in inner.items()}
    if isinstance(value, Mapping):
        return {keys.get(name, name): changes.get(name, part) for name, part in value.items()}
    return with_parts(copy.copy(value), changes) if changes else value


def has_form(value: Any) -> bool:
    """Pydantic writes the inner lists of a QueryDict. Once validated, a value has one only where the type is `Any`."""
    # Werkzeug's MultiDict has these methods too.
    if isinstance(value, dict) and hasattr(type(value), "getlist") and hasattr(type(value), "lists"):
        return True
    return isinstance(value, dict | list | tuple) and not is_json(value) and any(map(has_form, parts(value).values()))
