"""Compares a value with what its JSON is decoded to. Unlike `==`, it tells `1` from `True`, and unset from set."""

from __future__ import annotations

import dataclasses
from collections import deque
from collections.abc import Collection, Iterator, Mapping
from datetime import date, time
from decimal import Decimal
from typing import Any, Literal, NamedTuple

from pydantic import BaseModel, PlainSerializer, Secret, SecretBytes, SecretStr, WrapSerializer

from .unset import MarkedObject

_SCALARS = frozenset({str, int, float, bool, type(None)})
_COLLECTIONS = (list, tuple, deque, set, frozenset)
_BYTES_ADVICE = (
    "Declare bytes as `bytes`, outside a union with `str`. In a model, set both ser_json_bytes and val_json_bytes, "
    "or neither."
)
_ADVICE = "Look for a union without a discriminator, or a validator or serializer that changes the value."


class Difference(NamedTuple):
    kind: Literal["changed", "hidden", "converted", "unset"]
    """`hidden`: the type keeps it out of JSON. `converted`: the content is the same, in a type that is declared too."""
    place: str
    """Has no keys or indexes, which may be personal data, and would make each warning a new one."""
    text: str

    def __str__(self) -> str:
        return f"{self.place} {self.text}"


def differences(sent: Any, received: Any, place: str) -> Iterator[Difference]:
    if type(sent) is type(received) and type(sent) in _SCALARS:
        if sent != received:
            yield Difference("changed", place, f"would arrive changed. {_ADVICE}")
    elif isinstance(received, BaseModel) or dataclasses.is_dataclass(received):
        yield from _of_objects(sent, received, place)
    elif isinstance(sent, Mapping) and isinstance(received, Mapping):
        yield from _of_collections(sent, received, place)
        # A TypedDict may change the order, and JSON may change the keys.
        keys = {key: key for key in received}
        for key, in_order in zip(sent, received, strict=False):
            received_key = keys.get(key, in_order)
            yield from differences(key, received_key, f"a key of {place}")
            yield from differences(sent[key], received[received_key], f"{place}[...]")
    elif isinstance(sent, _COLLECTIONS) and isinstance(received, _COLLECTIONS):
        yield from _of_collections(sent, received, place)
        members = {item: item for item in received} if isinstance(received, set | frozenset) else {}
        for item, in_order in zip(sent, received, strict=False):
            counterpart = members.get(item, in_order) if members and item.__hash__ else in_order
            yield from differences(item, counterpart, f"{place}[...]")
    elif isinstance(sent, Secret | SecretStr | SecretBytes):
        if sent != received:
            yield Difference("hidden", place, "is a secret, which JSON masks. Pass an ID, and look the value up.")
    elif not _is_equal(sent, received):
        yield _of_values(sent, received, place)


def _of_objects(sent: Any, received: Any, place: str) -> Iterator[Difference]:
    kind = type(received)
    if not isinstance(sent, kind):
        yield Difference("changed", place, f"{_as_type(sent, received)} {_ADVICE}")
        return
    if type(sent) is not kind:
        yield _converted(sent, received, place)
    if not issubclass(kind, BaseModel):
        for field in dataclasses.fields(kind):
            for each in _of_fields(sent, received, field.name, place):
                # The class computes such a field again.
                yield each if field.init else each._replace(kind="converted")
        return
    for name, info in kind.model_fields.items():
        for each in _of_fields(sent, received, name, place):
            if info.exclude:
                yield Difference("hidden", f"{place}.{name}", "is excluded from JSON.")
            elif each.kind == "changed" and _has_serializer(kind, name):
                # Release 0.6 accepts an argument whose serializer rounds a date, but not one that rounds a number.
                is_plain = isinstance(getattr(sent, name), str | bytes | int | float | Decimal)
                yield Difference("hidden" if is_plain else "converted", each.place, "is changed by its serializer.")
            else:
                yield each
    yield from differences(_extra(sent), _extra(received), place)
    if (sent.model_fields_set ^ received.model_fields_set) & kind.model_fields.keys():
        yield Difference("unset", place, "would arrive with other fields in `model_fields_set`.")


def _has_serializer(model: type[BaseModel], name: str) -> bool:
    decorators = model.__pydantic_decorators__
    return (
        bool(decorators.model_serializers or model.model_config.get("json_encoders"))
        or any({name, "*"} & set(each.info.fields) for each in decorators.field_serializers.values())
        or any(isinstance(each, PlainSerializer | WrapSerializer) for each in model.model_fields[name].metadata)
    )


def _of_fields(sent: Any, received: Any, name: str, place: str) -> Iterator[Difference]:
    return differences(getattr(sent, name, None), getattr(received, name, None), f"{place}.{name}")


def _extra(model: BaseModel) -> dict[str, Any]:
    return getattr(model, "__pydantic_extra__", None) or {}


def _of_collections(sent: Collection[Any], received: Collection[Any], place: str) -> Iterator[Difference]:
    if len(sent) != len(received):
        yield Difference("changed", place, f"would arrive with {len(received)} of its {len(sent)} items.")
    elif type(sent) is not type(received) and type(sent) is not MarkedObject:
        yield _converted(sent, received, place)


def _is_equal(sent: Any, received: Any) -> bool:
    if isinstance(sent, date | time) and isinstance(received, date | time):
        # JSON has a time's offset, but not its zone. Libraries such as freezegun have subclasses of their own.
        return sent.isoformat() == received.isoformat()
    if type(sent) is not type(received):
        # A field such as `price: float = 0` holds its default unconverted.
        return type(sent) is int and type(received) is float and sent == received
    try:
        # A class without `__eq__` cannot be compared.
        return bool(sent == received) or sent.__eq__(received) is NotImplemented
    except (TypeError, ValueError):
        return True  # An array compares by element.


def _of_values(sent: Any, received: Any, place: str) -> Difference:
    if isinstance(sent, bytes | bytearray) and sent != received:
        return Difference("changed", place, f"would arrive as other bytes, or as text. {_BYTES_ADVICE}")
    if type(sent) is type(received):
        return Difference("changed", place, f"would arrive changed. {_ADVICE}")
    # A number becomes a string if it is a key.
    is_json_form = type(received) is str or (type(sent) not in _SCALARS and type(received) in (int, float, list, dict))
    # In `UUID | str`, a string that looks like a UUID is read as one.
    is_parsed = type(sent) is str and not isinstance(received, bytes | None)
    if is_json_form or is_parsed or sent == received:
        return _converted(sent, received, place)
    return Difference("changed", place, f"{_as_type(sent, received)} {_ADVICE}")


def _converted(sent: Any, received: Any, place: str) -> Difference:
    return Difference("converted", place, f"{_as_type(sent, received)} Declare its exact type, or convert it yourself.")


def _as_type(sent: Any, received: Any) -> str:
    return f"is of type {type(sent).__name__}, and would arrive as {type(received).__name__}."
