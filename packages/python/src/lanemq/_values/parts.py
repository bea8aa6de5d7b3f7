"""Walks the parts of a value, alone or beside its JSON."""

from __future__ import annotations

import contextlib
import copy
import dataclasses
from collections import deque
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from pydantic import BaseModel, RootModel

from .libraries import columns_of, is_lazy, is_row

SCALARS: frozenset[type] = frozenset({str, int, float, bool, type(None)})


def has_fields(kind: type) -> bool:
    return kind not in (dict, list) and (BaseModel in kind.__mro__ or dataclasses.is_dataclass(kind))


def is_json(value: Any) -> bool:
    """A quick test that spares the most common values the slower walks."""
    if (kind := type(value)) not in (dict, list):
        return kind in SCALARS
    items = value.values() if kind is dict else value
    return SCALARS.issuperset(map(type, items)) or all(map(is_json, items))


def field_keys(kind: Any, data: Any = ()) -> dict[str, str]:
    """The name of each field, and its key in `data`."""
    known = getattr(kind, "__pydantic_fields__", None)
    if known is None:
        return {field.name: field.name for field in dataclasses.fields(kind)}
    return {
        name: info.serialization_alias if info.serialization_alias in data else name for name, info in known.items()
    }


def parts(value: Any) -> Mapping[Any, Any]:
    """By field name, key or index. The members of a set have no fixed place."""
    if type(value) is dict or isinstance(value, Mapping):
        return value
    if isinstance(value, list | tuple | deque):
        return dict(enumerate(value))
    if has_fields(type(value)):
        return {name: getattr(value, name, None) for name in field_keys(type(value))}
    return columns_of(value) if is_row(type(value)) else {}


def located(value: Any, data: Any) -> Iterator[tuple[Any, Any, Any, Any]]:
    """The name and value of each part that is in `data`, and its key and value there."""
    if isinstance(value, RootModel):
        yield "root", value.root, "root", data
    elif isinstance(data, list) and isinstance(value, list | tuple | deque):
        for index, (part, item) in enumerate(zip(value, data, strict=False)):
            yield index, part, index, item
    elif isinstance(data, dict):
        found = parts(value)
        if has_fields(type(value)):
            keys = field_keys(type(value), data)
        else:
            keys = {name: name if name in data else in_order for name, in_order in zip(found, data, strict=False)}
        yield from ((name, found[name], key, data[key]) for name, key in keys.items() if key in data)


def with_parts(value: Any, changes: dict[Any, Any]) -> Any:
    """Changes the value in place if it can, also a frozen model."""
    if not changes:
        return value
    if isinstance(value, tuple):
        return getattr(value, "_make", tuple)(changes.get(index, part) for index, part in enumerate(value))
    if isinstance(value, Mapping) and not isinstance(value, dict):
        return {**value, **changes}
    for name, part in changes.items():
        if isinstance(value, dict | list | deque):
            value[name] = part
        elif name in getattr(value, "__dict__", ()):
            vars(value)[name] = part
        else:
            object.__setattr__(value, name, part)
    return value


def mapped(value: Any, convert: Callable[[Any], Any], *, in_place: bool = False) -> Any:
    """Converts each part that is not a JSON scalar."""
    changes = {
        name: new
        for name, part in parts(value).items()
        if type(part) not in SCALARS and (new := convert(part)) is not part
    }
    return with_parts(copy.copy(value) if changes and not in_place else value, changes)


def loaded(value: Any, seen: dict[int, Any] | None = None) -> Any:
    """Replaces iterators and queries by lists. Reading the fields also loads an expired ORM row."""
    with contextlib.suppress(RecursionError):
        if seen is None and is_json(value):
            return value
    seen = {} if seen is None else seen
    if id(value) in seen:
        return seen[id(value)][1]
    result = list(value) if is_lazy(value) and not has_fields(type(value)) else value
    # Related rows refer to each other. The value is kept so that its ID is not reused.
    seen[id(value)] = value, result
    seen[id(value)] = value, (result := mapped(result, lambda part: loaded(part, seen), in_place=True))
    return result
