"""Type hints that travel beside a value's JSON, for what its annotation cannot restore.

A hint has the `zone` of a datetime, the `class` of the value or of its `keys`, or the hints of its `parts` by their
keys in the JSON. `base64` marks the bytes of a TypeScript program.
"""

from __future__ import annotations

import base64
import contextlib
import copy
import dataclasses
import functools
import sys
from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from typing import Any
from uuid import UUID
from zoneinfo import ZoneInfo

import pydantic_core
from pydantic import BaseModel, PydanticUserError, RootModel

from .differences import differences, zone_of
from .encoding import UnfitValue
from .libraries import as_builtin, build_row, database_of, is_api_model, is_row, origin_of
from .parts import SCALARS, field_keys, has_fields, loaded, located, parts, with_parts
from .schemas import adapter_of_class, decode_json

type Hint = dict[str, Any]

_STANDARD: tuple[type, ...] = (
    *SCALARS,
    bytes,
    dict,
    list,
    tuple,
    set,
    frozenset,
    deque,
    date,
    datetime,
    time,
    timedelta,
    Decimal,
    UUID,
)


def _name_of(kind: type) -> str:
    return f"{origin_of(kind).__module__}:{origin_of(kind).__qualname__}"


class Classes:
    """The classes that a hint may name. No module is ever imported for one."""

    def __init__(self, declared: Iterable[type], *, allows_loaded: bool = False) -> None:
        self._known = {_name_of(kind): kind for kind in (*_STANDARD, *declared)}
        self.allows_loaded = allows_loaded

    def declares(self, name: str) -> bool:
        return name in self._known

    def find(self, name: str) -> type | None:
        module, _, path = name.partition(":")
        found: Any = self._known.get(name)
        if found is None and self.allows_loaded:
            start: Any = sys.modules.get(module)
            found = functools.reduce(lambda at, key: getattr(at, "__dict__", {}).get(key), path.split("."), start)
        if isinstance(found, type):
            return found
        # The sender may have the class in another module.
        moved = [kind for known, kind in self._known.items() if known.partition(":")[2] == path]
        return moved[0] if len(moved) == 1 else None


def describe(sent: Any, received: Any, data: Any, classes: Classes | None) -> Hint:
    """The hint that makes `received` equal `sent`. Without `classes`, it has only zones."""
    hint: Hint = {}
    if classes and not isinstance(sent, _STANDARD) and (builtin := as_builtin(sent)) is not None:
        sent = builtin
    if classes and _needs_class(sent, received, True):
        # Libraries such as freezegun have subclasses of dates, which Pydantic cannot build.
        own = None if isinstance(sent, date | time) else _name_of(type(sent))
        for name in map(_name_of, type(sent).__mro__[:-1]):
            # A base class would lose fields, so it counts only if it is declared.
            if (name == own or classes.declares(name)) and (kind := classes.find(name)):
                hint = {"class": name}
                if kind is bytes and isinstance(data, str) and data.encode() == sent:
                    hint["utf8"] = True
                if is_row(kind):
                    hint["database"] = database_of(sent)
                built, _ = _build(kind, data, hint)
                if parts(sent) or type(received) is not kind or not _needs_class(sent, built, False):
                    received = built
                else:
                    hint = {}  # A serializer has changed the value, so the JSON lacks it.
                break
    if isinstance(received, datetime) and (zone := zone_of(sent)):
        hint["zone"] = zone
    if classes and isinstance(sent, Mapping) and type(received) is dict and sent.keys() != received.keys():
        name, *others = {_name_of(type(key)) for key in sent} or {""}
        if not others and classes.find(name):
            hint["keys"] = name
    counterparts = {key: part for _, part, key, _ in located(received, data)}
    for _, part, key, item in located(sent, data):
        if key in counterparts and (inner := describe(part, counterparts[key], item, classes)):
            hint.setdefault("parts", {})[str(key)] = inner
    return hint


def _needs_class(sent: Any, received: Any, is_exact: bool) -> bool:
    if isinstance(sent, origin_of(type(received))) and parts(sent):
        return False
    kinds = {each.kind for each in differences(sent, received, "")}
    return "changed" in kinds or (is_exact and bool(kinds) and type(sent) is not type(received))


def _build(kind: Any, data: Any, hint: Hint) -> tuple[Any, bool]:
    """Also returns whether the value is valid. If not, its parts are still JSON."""
    if is_row(kind):
        return copy.deepcopy(data), True
    if kind is bytes and hint.get("utf8"):
        return data.encode(), True
    if kind is bytes and isinstance(data, dict):
        data = data["base64"]
    try:
        return loaded(decode_json(adapter_of_class(kind), pydantic_core.to_json(data))), True
    except ValueError, PydanticUserError:
        data = copy.deepcopy(data)
    if issubclass(kind, RootModel):
        return kind.model_construct(data), False
    if not (has_fields(kind) and isinstance(data, dict)):
        return data, True
    fields = {name: data.pop(key) for name, key in field_keys(kind, data).items() if key in data}
    if not issubclass(kind, BaseModel):
        if len(fields) < len(dataclasses.fields(kind)):
            raise UnfitValue(f"a {kind.__name__} lacks a field")
        return with_parts(object.__new__(kind), fields), False
    if is_api_model(kind):
        fields = {kind.model_fields[name].alias or name: part for name, part in fields.items()}
    elif any(info.is_required() and name not in fields for name, info in kind.model_fields.items()):
        raise UnfitValue(f"a {kind.__name__} lacks a field")
    return kind.model_construct(**data | fields), False


def restore(value: Any, data: Any, hint: Any, classes: Classes | None, *, is_trusted: bool = True) -> Any:
    """Any producer can write a hint, so unless `is_trusted`, it cannot spare an application's model its validation."""
    if not (hint and isinstance(hint, dict)):
        return value
    kind, is_valid = None, True
    if classes and isinstance(hint.get("class"), str):
        if kind := classes.find(hint["class"]):
            value, is_valid = _build(kind, data, hint)
        elif classes.allows_loaded:
            raise UnfitValue(f"its class {hint['class']} is not imported")
    if isinstance(inner := hint.get("parts"), dict):
        changes = {
            name: restore(part, item, inner[str(key)], classes, is_trusted=is_trusted)
            for name, part, key, item in located(value, data)
            if str(key) in inner
        }
        value = with_parts(value, changes)
        if isinstance(value, BaseModel):
            value.model_fields_set.update(changes)
    if classes and isinstance(hint.get("keys"), str) and isinstance(value, dict):
        key_kind = classes.find(hint["keys"]) or str
        value = {_build(key_kind, key, {})[0]: part for key, part in zip(data, value.values(), strict=True)}
    if hint.get("base64") and isinstance(value, bytes):
        return base64.urlsafe_b64decode(data)
    if kind and is_row(kind):
        return build_row(kind, value, hint.get("database"), hint.get("changed", ()))
    if classes and not (is_valid and is_trusted) and has_fields(type(value)) and not is_api_model(type(value)):
        extra = getattr(value, "model_extra", None) or {}
        fields = value.root if isinstance(value, RootModel) else {**parts(value), **extra}
        with contextlib.suppress(ValueError, PydanticUserError) if is_trusted else contextlib.nullcontext():
            value = adapter_of_class(value.__class__).validate_python(fields, by_name=True)
    return _in_zone(value, hint["zone"]) if "zone" in hint and isinstance(value, datetime) else value


def _in_zone(value: datetime, name: Any) -> datetime:
    """Keeps the instant and the wall time, also in an hour that a change of the clocks repeats or skips."""
    try:
        candidates = [value.replace(tzinfo=ZoneInfo(name), fold=fold) for fold in (0, 1)]
    except KeyError, OSError, TypeError, ValueError:
        raise UnfitValue("the time zone of a datetime is unknown here: install tzdata") from None
    return next((each for each in candidates if each.utcoffset() == value.utcoffset()), value)


def rows_in(value: Any, seen: set[int]) -> Iterator[Any]:
    """Also those that are dataclasses or Pydantic models."""
    if is_row(type(value)) or hasattr(type(value), "__mapper__"):
        yield value
    elif type(value) not in SCALARS and id(value) not in seen:
        seen.add(id(value))
        for part in parts(value).values():
            yield from rows_in(part, seen)


def has_class(hint: Any) -> bool:
    if not isinstance(hint, dict):
        return False
    inner = hint.get("parts")
    return "class" in hint or "keys" in hint or (isinstance(inner, dict) and any(map(has_class, inner.values())))
