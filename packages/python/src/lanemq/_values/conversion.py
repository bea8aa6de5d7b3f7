"""Converts a value to JSON and back by its type: a task's result, a step's value or an event."""

from __future__ import annotations

import contextlib
import functools
import inspect
import json
import sys
import warnings
from collections.abc import Awaitable, Callable, Coroutine, Iterable
from types import FunctionType, NoneType
from typing import Any, get_args, get_origin

import pydantic_core
from pydantic import BaseModel, PydanticUserError, TypeAdapter, ValidationError
from typing_extensions import TypeAliasType

from .._base.errors import ConversionWarning, DeadLetter
from . import unset as _unset
from .annotations import evaluate_in, names_for_fields, real_date_classes, return_annotation
from .differences import Difference, differences
from .encoding import JSON_CONFIG, to_json

# JSON keeps every string, boolean and finite number, but Python's parsers refuse a number with more digits.
DIGITS_MAX = 4000
_SCALARS = (NoneType, bool, int, str)
_CONVERTERS_MAX = 1024


class Converter:
    def __init__(self, kind: Any, function: Callable[..., Any] | None = None) -> None:
        self.adapter = adapter_for(kind, function)
        self._unchanged = tuple(each for each in _SCALARS if kind in (Any, each))
        """The types whose values need no conversion and no check."""

    def encode(self, value: Any, owner: str, *, bytes_max: int, is_result: bool = True) -> bytes:
        """A result is for others to read. Any other value is for the job itself, which needs all of it."""
        if type(value) in self._unchanged and len(text := pydantic_core.to_json(value)) < DIGITS_MAX:
            return text
        value = self.adapter.validate_python(value)
        text = to_json(value, self.adapter)
        try:
            received = decode_json(self.adapter, text)
        except Exception:
            if not is_result:
                raise
            return text  # A typed reference raises this error too, and others can still read the JSON.
        found = list(differences(value, received, "result"))
        if any(each.kind == "unset" for each in found):
            marked = _with_unset_fields(value, received, text, is_result=is_result)
            if len(marked) <= bytes_max:
                text, found = marked, list(differences(value, received, "result"))
        # A secret or an excluded field is how a model keeps a value from those who read it.
        report(owner, found, refused=("changed",) if is_result else ("changed", "hidden"))
        return text

    def decode(self, data: Any) -> Any:
        if type(data) in self._unchanged:
            return data
        data = _unset.without_result_keys(data)
        try:
            text = pydantic_core.to_json(data)
        except ValueError:
            text = pydantic_core.to_json(well_formed(data))
        result = decode_json(self.adapter, text)
        for each in _unset.models_in(result, data):
            _unset.restore(each.model, getattr(each.data, "unset", None))
        return result


def well_formed(data: Any) -> Any:
    """Replaces lone surrogates, which JavaScript leaves when it cuts a string, and which Pydantic refuses."""
    if isinstance(data, str):
        return data.encode("utf-16", "surrogatepass").decode("utf-16", "replace")
    if isinstance(data, dict):
        return {well_formed(key): well_formed(item) for key, item in data.items()}
    return [well_formed(item) for item in data] if isinstance(data, list) else data


def without_values(error: Exception) -> str:
    """For the error of a job, which those who read its output can read too."""
    if not isinstance(error, ValidationError):
        return str(error)
    return "; ".join(f"{'.'.join(map(str, each['loc'])) or 'the value'}: {each['msg']}" for each in error.errors())


_converters: dict[tuple[Any, ...], Converter] = {}


def converter_of(function: Callable[..., Any]) -> Converter:
    """For what a function returns. Without an annotation, that is plain JSON."""
    if type(function) is FunctionType and not (function.__closure__ or function.__defaults__ or function.__dict__):
        return _converter_of_plain(function)
    function = inspect.unwrap(function)
    if isinstance(function, functools.partial):
        return converter_of(function.func)
    if isinstance(function, type):
        return converter_for(function)
    if not inspect.isroutine(function):
        return converter_of(function.__call__)
    return converter_for(return_annotation(function), function)


@functools.lru_cache(maxsize=_CONVERTERS_MAX)
def _converter_of_plain(function: FunctionType) -> Converter:
    """Not for a function that holds values, such as a closure, since the cache would keep them alive."""
    return converter_for(return_annotation(function), function)


def converter_for(annotation: Any, function: Callable[..., Any] | None = None) -> Converter:
    # A closure is a new function in each run, with the same code.
    key = (annotation, getattr(function, "__code__", None), getattr(function, "__module__", None))
    with contextlib.suppress(KeyError, TypeError):
        return _converters[key]
    try:
        with real_date_classes(function):
            kind = evaluate_in(function, annotation)
        if get_origin(kind) in (Awaitable, Coroutine):
            kind = get_args(kind)[-1]
        converter = Converter(kind, function)
        converter.adapter.rebuild()
    except (NameError, TypeError, PydanticUserError) as error:
        raise DeadLetter(f"a value of the type {annotation!r} cannot be stored as JSON: {error}") from error
    if len(_converters) >= _CONVERTERS_MAX:
        _converters.clear()
    # An annotation may not be hashable.
    with contextlib.suppress(TypeError):
        _converters[key] = converter
    return converter


def encode_event(name: str, value: Any) -> bytes:
    """The sender does not know the type that the job expects, so each model is checked by its own."""
    data = json.loads(text := to_json(value))
    models = list(_unset.models_in(value, data))
    for model, fields, _ in models:
        converter_for(type(model)).encode(model, f"event {name!r}", bytes_max=sys.maxsize, is_result=False)
        if names := sorted(type(model).model_fields.keys() - model.model_fields_set):
            fields[_unset.RESULT_KEY] = names
    return pydantic_core.to_json(data) if models else text


def report(owner: str, found: Iterable[Difference], refused: tuple[str, ...]) -> None:
    for each in sorted(set(found), key=lambda each: (each.kind not in refused, each.place)):
        if each.kind in refused:
            raise ValueError(f"{owner}: {each}")
        warnings.warn(f"{owner}: {each}", ConversionWarning, stacklevel=1)


def adapter_for(kind: Any, function: Callable[..., Any] | None) -> TypeAdapter[Any]:
    """Pydantic takes a configuration for a model, dataclass or TypedDict only behind an alias."""
    alias: Callable[[str, Any], Any] = TypeAliasType
    with real_date_classes(function):
        adapter: TypeAdapter[Any] = TypeAdapter(alias("Value", kind), config=JSON_CONFIG)
        if not adapter.pydantic_complete:
            adapter.rebuild(raise_errors=False, _types_namespace=names_for_fields(kind))
    return adapter


def decode_json(adapter: TypeAdapter[Any], text: bytes) -> Any:
    """Strict types accept a string for a datetime or UUID only if the input is JSON text."""
    value = adapter.validate_json(text, by_name=True)
    if "sqlmodel" in sys.modules:
        for each in _unset.models_in(value, json.loads(text)):
            if each.model.model_config.get("table"):
                _convert_fields(each.model, each.data)
    return value


def _convert_fields(row: BaseModel, data: dict[str, Any]) -> None:
    """SQLModel does not validate a table model that is inside another value, so its dates would stay strings."""
    with contextlib.suppress(ValidationError):
        converted = type(row).model_validate(data)
        for name in row.model_fields_set & type(row).model_fields.keys():
            setattr(row, name, getattr(converted, name))


def _with_unset_fields(sent: Any, received: Any, text: bytes, *, is_result: bool) -> bytes:
    """Returns the JSON of a result with the names of its unset fields, and unsets those in `received`."""
    data = json.loads(text)
    for located, names in list(_unset.find(sent, received, data)):
        # Release 0.6 would refuse the key in such a model.
        if not is_result or located.model.model_config.get("extra") != "forbid":
            located.data[_unset.RESULT_KEY] = names
            _unset.restore(located.model, names)
    return pydantic_core.to_json(data)
