"""Converts values that Pydantic would refuse or misread, but that have one obvious form."""

from __future__ import annotations

import contextlib
import copy
import math
import sys
from collections.abc import Callable, Iterator, KeysView, Mapping, ValuesView
from datetime import date, datetime
from decimal import Decimal
from ipaddress import IPv4Address, IPv6Address
from pathlib import PurePath
from typing import Any
from uuid import UUID

from pydantic import AnyUrl, ValidationError
from pydantic_core import ErrorDetails

from .encoding import UnfitValue
from .parts import is_json, parts, with_parts

_TEXT_TYPES = (UUID, int, Decimal, PurePath, date, AnyUrl, IPv4Address, IPv6Address)
_ITERABLES = (set, frozenset, range, KeysView, ValuesView)
_BOUND_ERRORS = ("greater_than", "less_than", "multiple_of")

type _Errors = list[tuple[tuple[Any, ...], ErrorDetails]]
"""Each with its location relative to a value."""
type _ToText = Callable[[Any], str | bytes]


def with_texts(value: Any, error: ValidationError, to_text: _ToText = str) -> Any:
    """Has a string wherever the error asks for one in place of a UUID or the like. Otherwise it is `value` itself."""
    errors = [(each["loc"], each) for each in error.errors()]
    return _with_texts(value, errors, to_text)[0] if any(_wants_text(each) for _, each in errors) else value


def wants_strict_text(value: Any, error: ValidationError, validate: Callable[[Any], Any]) -> bool:
    """Pydantic gives the same error for `str` and `StrictStr`, but only the latter also refuses bytes."""
    # In a union with `bytes`, that test would pass either way.
    if any(each["type"] == "bytes_type" for each in error.errors()):
        return True
    # The application's validators may raise anything.
    with contextlib.suppress(Exception):
        try:
            validate(with_texts(value, error, lambda part: str(part).encode()))
        except ValidationError as refusal:
            return any(each["type"] == "string_type" and isinstance(each["input"], bytes) for each in refusal.errors())
    return False


def _wants_text(error: ErrorDetails) -> bool:
    return error["type"] == "string_type" and _has_text(error["input"])


def _has_text(value: Any) -> bool:
    """A boolean and a datetime are written differently by `str` and in JSON."""
    if isinstance(value, getattr(sys.modules.get("django.utils.functional"), "Promise", ())):
        return hasattr(value, "casefold")  # A lazy string, as from `gettext_lazy`.
    return isinstance(value, _TEXT_TYPES) and not isinstance(value, bool | datetime)


def _with_texts(value: Any, errors: _Errors, to_text: _ToText) -> tuple[Any, float]:
    """Also returns the number of conversions, which is infinite if an error remains."""
    if _has_text(value):
        own = [each for _, each in errors if type(each["input"]) is type(value) and str(each["input"]) == str(value)]
        # For `PositiveInt | str`, -1 is a bad number, not a string.
        if any(map(_wants_text, own)) and not any(each["type"].startswith(_BOUND_ERRORS) for each in own):
            return to_text(value), 1
        return value, math.inf
    steps: dict[Any, _Errors] = {}
    for place, each in errors:
        if not place:
            return value, math.inf
        steps.setdefault(place[0], []).append((place[1:], each))
    found = dict(enumerate(value)) if isinstance(value, _ITERABLES) else parts(value)
    # A location has the `repr` of most keys.
    names = {name if isinstance(name, str | int) else repr(name): name for name in found}
    converted, count = _with_text_parts(
        value, found, {names[step]: steps[step] for step in steps if step in names}, to_text
    )
    are_parts = steps.keys() <= names.keys()
    if are_parts and (len(steps) > 1 or count < math.inf):
        return converted, count
    # A location also names the members of a union. Only the member that needs the fewest conversions gets them.
    members = (_with_texts(value, rest, to_text) for rest in steps.values())
    return min([(converted, math.inf), *members], key=lambda each: each[1])


def _with_text_parts(
    value: Any, found: Mapping[Any, Any], errors: dict[Any, _Errors], to_text: _ToText
) -> tuple[Any, float]:
    keys: dict[Any, Any] = {}
    changes: dict[Any, Any] = {}
    total = 0.0
    for name, inner in errors.items():
        for target, part in ((keys, name), (changes, found[name])):
            if own := [(place, each) for place, each in inner if (place[:1] == ("[key]",)) == (target is keys)]:
                target[name], count = _with_texts(part, own, to_text)
                total += count
    if isinstance(value, Mapping):
        renamed = {keys.get(name, name): changes.get(name, part) for name, part in value.items()}
        return (renamed, total) if len(renamed) == len(value) else (value, math.inf)
    if isinstance(value, _ITERABLES):
        items = [changes.get(index, item) for index, item in found.items()]
        return set(items) if isinstance(value, set | frozenset) else items, total
    return with_parts(copy.copy(value), changes) if changes else value, total


FORM_ADVICE = "Pass dict(form.lists()) for all values, or dict(form.items()) for one of each key."


def is_form(value: Any) -> bool:
    """True for Django's QueryDict and Werkzeug's MultiDict, whose inner lists Pydantic would write."""
    return isinstance(value, dict) and hasattr(type(value), "getlist") and hasattr(type(value), "lists")


def forms_in(value: Any) -> Iterator[Any]:
    if is_form(value):
        yield value
    elif isinstance(value, dict | list | tuple) and not is_json(value):
        for part in parts(value).values():
            yield from forms_in(part)


def refuse_repeated_fields(value: Any) -> None:
    """As a mapping, a form has only one value for each key."""
    # A circular value is refused when it is encoded.
    with contextlib.suppress(RecursionError):
        if any(len(values) != 1 for form in forms_in(value) for _, values in form.lists()):
            raise UnfitValue(f"a form would lose values of a repeated field. {FORM_ADVICE}")
