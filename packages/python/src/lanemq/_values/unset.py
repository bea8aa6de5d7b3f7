"""Carries which fields of a model are unset. The JSON itself has every field, for readers that lack the model.

A job lists them beside its arguments, by JSON Pointer. A result has no place beside it, so there each object has a key.
"""

from __future__ import annotations

import dataclasses
from collections import deque
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from pydantic import BaseModel, RootModel

RESULT_KEY = "lanemq-unset"


class MarkedObject(dict[str, Any]):
    """An object of a result, with the names that were under its `RESULT_KEY`."""

    unset: object = None


class Located(NamedTuple):
    model: BaseModel
    data: dict[str, Any]
    pointer: str


def models_in(value: Any, data: Any, pointer: str = "") -> Iterator[Located]:
    """Finds each model in a value, with its object in the value's JSON. The members of a set have no fixed place."""
    if isinstance(value, RootModel):
        yield from models_in(value.root, data, pointer)
        return
    if isinstance(value, BaseModel) and isinstance(data, dict):
        yield Located(value, data, pointer)
    for key, part in parts_of(value, data):
        if isinstance(data[key], dict | list):
            yield from models_in(part, data[key], f"{pointer}/{str(key).replace('~', '~0').replace('/', '~1')}")


def parts_of(value: Any, data: Any) -> Iterator[tuple[Any, Any]]:
    """Each part of a value, with its key or index in `data`."""
    if isinstance(data, list) and isinstance(value, list | tuple | deque):
        yield from zip(range(len(data)), value, strict=False)
    elif not isinstance(data, dict):
        return
    elif isinstance(value, Mapping):
        for (key, part), in_order in zip(value.items(), list(data), strict=False):
            yield key if key in data else in_order, part
    elif isinstance(value, BaseModel) or dataclasses.is_dataclass(value):
        known = getattr(type(value), "__pydantic_fields__", None)
        for name in [field.name for field in dataclasses.fields(value)] if known is None else known:
            alias = known and known[name].serialization_alias
            if (key := alias if alias in data else name) in data:
                yield key, getattr(value, name, None)


def find(sent: Any, received: Any, data: Any) -> Iterator[tuple[Located, list[str]]]:
    """The models in `received` with fields that were unset in `sent`, and the names of those fields."""
    originals = {each.pointer: each.model for each in models_in(sent, data)}
    for each in models_in(received, data):
        original = originals.get(each.pointer, each.model)
        if names := sorted(each.model.model_fields_set - original.model_fields_set):
            yield each, names


def restore(model: BaseModel, names: object) -> None:
    """Other programs write jobs too, so `names` may be anything."""
    if isinstance(names, list):
        model.model_fields_set.difference_update(name for name in names if isinstance(name, str))


def without_result_keys(data: Any) -> Any:
    """Moves each `RESULT_KEY` of a stored result out of sight, in place. Nesting may exceed the recursion limit."""
    root = [data]
    pending: list[Any] = [root]
    while pending:
        parent = pending.pop()
        for key, item in parent.items() if isinstance(parent, dict) else enumerate(parent):
            if isinstance(item, dict) and RESULT_KEY in item:
                item = parent[key] = MarkedObject(item)
                item.unset = item.pop(RESULT_KEY)
            if isinstance(item, dict | list):
                pending.append(item)
    return root[0]
