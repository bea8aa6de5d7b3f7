"""Compares a value with what its JSON is decoded to. Unlike `==`, it tells `1` from `True`, and unset from set."""

from __future__ import annotations

import dataclasses
from collections import deque
from collections.abc import Collection, Iterator, Mapping
from datetime import date, datetime, time
from enum import Enum
from types import MethodType
from typing import Any, Literal, NamedTuple

from pydantic import BaseModel, Secret, SecretBytes, SecretStr

from .coercion import FORM_ADVICE, is_form
from .libraries import as_builtin, columns_of, is_row, origin_of, related_like
from .parts import SCALARS, has_fields, is_json, parts

_LOSES_ZONE = "would lose its time zone inside a set or key. Convert it to UTC first."
_TIME_LOSES_ZONE = "would lose its time zone, which has no offset without a date. Pass a datetime, or the zone apart."
_EXCLUDED = "is excluded from JSON. Use a model without that field."
_PRIVATE = "is a private attribute, which is not sent, and would arrive as its default. Make it a field."
_NO_FIELD = "is not a field, so it is not sent, and would arrive changed or not at all. Make it a field."
_COLLECTIONS = (list, tuple, deque, set, frozenset)
_BYTES_ADVICE = (
    "Declare bytes as `bytes`, outside a union with `str`. In a model, set both ser_json_bytes and val_json_bytes, "
    "or neither."
)
_ADVICE = "Look for a union without a discriminator, or a validator or serializer that changes the value."

type _Seen = dict[tuple[int, int], tuple[Any, Any]]
"""The pairs of objects that are compared already, by their IDs. A private attribute may refer back to one of them."""


class Difference(NamedTuple):
    kind: Literal["changed", "converted", "equal"]
    """`converted`: the content is the same, in another type. `equal`: that type compares equal, so it is accepted."""
    place: str
    """Has no keys or indexes, which may be personal data."""
    text: str

    def __str__(self) -> str:
        return f"{self.place} {self.text}"


def differences(sent: Any, received: Any, place: str) -> Iterator[Difference]:
    """Arguments have no `place`."""
    return _of_any(sent, received, place, {})


def _of_any(sent: Any, received: Any, place: str, seen: _Seen) -> Iterator[Difference]:
    if type(sent) is type(received) and type(sent) in SCALARS and sent == received:
        return
    # Unlike `==`, `repr` tells the types of JSON's scalars apart.
    if type(sent) in (dict, list) and is_json(sent) and repr(sent) == repr(received):
        return
    if is_form(sent):
        yield Difference("changed", place, f"would arrive with lists as values. {FORM_ADVICE}")
    elif has_fields(type(received)):
        yield from _of_objects(sent, received, place, seen)
    elif isinstance(sent, Mapping) and isinstance(received, Mapping):
        yield from _of_collections(sent, received, place)
        # A TypedDict may change the order, and JSON may change the keys.
        keys = {key: key for key in received}
        for key, in_order in zip(sent, received, strict=False):
            other = keys.get(key, in_order)
            yield from _of_any(key, other, f"a key of {place}", seen)
            yield from _of_any(sent[key], received[other], f"{place}[...]" if place else str(key), seen)
    elif isinstance(sent, _COLLECTIONS) and isinstance(received, _COLLECTIONS):
        yield from _of_collections(sent, received, place)
        members = {item: item for item in received} if isinstance(received, set | frozenset) else {}
        for item, in_order in zip(sent, received, strict=False):
            counterpart = members.get(item, in_order) if members and item.__hash__ else in_order
            yield from _of_any(item, counterpart, f"{place}[...]", seen)
    elif isinstance(sent, Secret | SecretStr | SecretBytes):
        if sent != received:
            yield Difference("changed", place, "is a secret, which JSON masks. Pass an ID, and look the value up.")
    elif is_row(type(sent)):
        if type(sent) is type(received):
            yield from _of_any(columns_of(sent), columns_of(received) | related_like(received, sent), place, seen)
        else:
            yield Difference("changed", place, _as_type(sent, received))
    elif not isinstance(sent, str | bytes | bytearray | dict | list) and (builtin := as_builtin(sent)) is not None:
        yield _converted(sent, received, place)
        yield from _of_any(builtin, received, place, seen)
    elif not _is_equal(sent, received):
        yield _of_values(sent, received, place)
    elif zone_of(sent) not in (None, zone_of(received)):
        yield Difference("converted", place, _LOSES_ZONE)
    elif isinstance(sent, time) and sent.tzinfo is not None and received.tzinfo is None:
        yield Difference("changed", place, _TIME_LOSES_ZONE)


def _has_rules(value: datetime) -> bool:
    return value.tzinfo is not None and value.tzinfo.utcoffset(None) is None


def zone_of(value: Any) -> str | None:
    """The name of a datetime's zone, unless its offset never changes."""
    return getattr(value.tzinfo, "key", None) if isinstance(value, datetime) and _has_rules(value) else None


def dropped_keys(given: Any, valid: Any) -> Iterator[Difference]:
    if given is valid:
        return
    if isinstance(given, Mapping) and isinstance(valid, Mapping) and len(valid) < len(given):
        yield Difference("converted", "result", "would lose the keys that its TypedDict lacks. Declare or remove them.")
    kept = parts(valid)
    for name, part in parts(given).items():
        if name in kept:
            yield from dropped_keys(part, kept[name])


def _of_objects(sent: Any, received: Any, place: str, seen: _Seen) -> Iterator[Difference]:
    if (pair := (id(sent), id(received))) in seen:
        return
    seen[pair] = sent, received
    kind: Any = type(received)
    if not isinstance(sent, origin_of(kind)):
        yield Difference("changed", place, f"{_as_type(sent, received)} {_ADVICE}")
        return
    if origin_of(type(sent)) is not origin_of(kind):
        yield _converted(sent, received, place)

    def of_field(name: str) -> Iterator[Difference]:
        return _of_any(getattr(sent, name, None), getattr(received, name, None), f"{place}.{name}", seen)

    if not issubclass(kind, BaseModel):
        for field in dataclasses.fields(kind):
            # `==` ignores such a field too.
            if field.compare or not field.name.startswith("_"):
                # The class computes a field without `init` again.
                yield from (each if field.init else each._replace(kind="converted") for each in of_field(field.name))
        for name in _added_attributes(sent):
            if any(each.kind != "equal" for each in of_field(name)):
                yield Difference("changed", f"{place}.{name}", _NO_FIELD)
        return
    for name, info in kind.model_fields.items():
        for each in of_field(name):
            yield Difference("changed", f"{place}.{name}", _EXCLUDED) if info.exclude else each
    yield from _of_any(_extra(sent), _extra(received), place, seen)
    for name in kind.__private_attributes__:
        is_same = _unbound(getattr(sent, name, None)) is _unbound(getattr(received, name, None))
        if not is_same and any(each.kind != "equal" for each in of_field(name)):
            yield Difference("changed", f"{place}.{name}", _PRIVATE)
    if (sent.model_fields_set ^ received.model_fields_set) & kind.model_fields.keys():
        yield Difference("converted", place, "would arrive with all its fields set. Pass them all, or move the model.")


def _added_attributes(value: Any) -> list[str]:
    """The public attributes of a dataclass that are not fields. A descriptor, such as a cache, computes its own."""
    kind = type(value)
    names = (name for name in getattr(value, "__dict__", ()) if name not in kind.__dataclass_fields__)
    return [name for name in names if not name.startswith("_") and not hasattr(getattr(kind, name, None), "__get__")]


def _unbound(value: Any) -> Any:
    """The copy of a model binds the same method to itself."""
    return value.__func__ if isinstance(value, MethodType) and has_fields(type(value.__self__)) else value


def _extra(model: BaseModel) -> dict[str, Any]:
    return getattr(model, "__pydantic_extra__", None) or {}


def _of_collections(sent: Collection[Any], received: Collection[Any], place: str) -> Iterator[Difference]:
    if len(sent) != len(received):
        yield Difference("changed", place, f"would arrive with {len(received)} of its {len(sent)} items.")
    elif type(sent) is not type(received) and not (type(received) is dict or isinstance(sent, type(received))):
        yield _converted(sent, received, place)


def _is_equal(sent: Any, received: Any) -> bool:
    if isinstance(sent, date | time) and isinstance(received, date | time):
        # Libraries such as freezegun have subclasses of their own.
        return sent.isoformat() == received.isoformat()
    if type(sent) is not type(received):
        # A field such as `price: float = 0` holds its default unconverted.
        return type(sent) is int and type(received) is float and sent == received
    try:
        # A class without `__eq__` cannot be compared.
        return bool(sent == received) or sent.__eq__(received) is NotImplemented
    except TypeError, ValueError:
        return True  # An array compares by element.


def _of_values(sent: Any, received: Any, place: str) -> Difference:
    if isinstance(sent, bytes | bytearray) and sent != received:
        return Difference("changed", place, f"would arrive as other bytes, or as text. {_BYTES_ADVICE}")
    if type(sent) is type(received):
        return Difference("changed", place, f"would arrive changed. {_ADVICE}")
    # A number becomes a string if it is a key.
    is_json_form = type(received) is str or (type(sent) not in SCALARS and type(received) in (int, float, list, dict))
    # In `UUID | str`, a string that looks like a UUID is read as one.
    is_parsed = type(sent) is str and not isinstance(received, bytes | None)
    if is_json_form or is_parsed or sent == received:
        return _converted(sent, received, place)
    return Difference("changed", place, f"{_as_type(sent, received)} {_ADVICE}")


def _converted(sent: Any, received: Any, place: str) -> Difference:
    is_equal = isinstance(sent, str | memoryview | Enum) and sent == received
    text = f"{_as_type(sent, received)} Declare its exact type, or convert it yourself."
    return Difference("equal" if is_equal else "converted", place, text)


def _as_type(sent: Any, received: Any) -> str:
    return f"is of type {type(sent).__name__}, and would arrive as {type(received).__name__}."
