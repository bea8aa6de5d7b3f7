"""Checks and converts the arguments and the result of a task, by its type annotations."""

from __future__ import annotations

import contextlib
import inspect
import json
import sys
import warnings
from collections.abc import Callable, Iterable
from functools import cached_property
from typing import Annotated, Any, NotRequired

import pydantic_core
from pydantic import BaseModel, TypeAdapter, ValidationError, with_config
from pydantic.fields import FieldInfo
from typing_extensions import TypeAliasType, TypedDict

from . import _unset
from ._annotations import names_for_fields, real_date_classes, signature_of, type_hints
from ._differences import Difference, differences
from ._errors import ConversionWarning
from ._jobs import Job
from ._message import RESULT_BYTES_MAX
from ._values import JSON_CONFIG, to_json

# JSON keeps every string, boolean and finite number, but Python's parsers refuse a number with more digits.
_DIGITS_MAX = 4000


def parameters_of(function: Callable[..., Any]) -> dict[str, inspect.Parameter]:
    return dict(signature_of(function).parameters)


class Signature:
    def __init__(self, function: Callable[..., Any], name: str) -> None:
        self._function, self._name = function, name
        self._job_start = b'{"task":%s,"args":' % json.dumps(name).encode()
        with real_date_classes(function):
            self._hints = type_hints(function)
        parameters = list(parameters_of(function).values())
        self.takes_job = bool(parameters) and self._hints.get(parameters[0].name) is Job
        parameters = parameters[self.takes_job :]
        self._signature = inspect.Signature(parameters)
        self.defaults = {each.name: each.default for each in parameters if each.default is not each.empty}
        fields = {each.name: self._hints.get(each.name, Any) for each in parameters}
        self._names = frozenset(fields)
        self._required = self._names - self.defaults.keys()
        self._positional = [each.name for each in parameters if each.kind is each.POSITIONAL_OR_KEYWORD]
        self._is_plain = all(kind in (str, int, float, bool) for kind in fields.values()) and not any(
            isinstance(default, FieldInfo) for default in self.defaults.values()
        )
        for optional, default in list(self.defaults.items()):
            if isinstance(default, FieldInfo):
                fields[optional] = Annotated[fields[optional], self.defaults.pop(optional)]
            else:
                fields[optional] = NotRequired[fields[optional]]
        arguments = TypedDict(name, fields)  # type: ignore[misc]
        self._arguments = self._adapter(with_config({**JSON_CONFIG, "extra": "forbid"})(arguments))

    def check(self) -> None:
        """Raises if Pydantic cannot handle a type. Only a worker needs the type of the result at once."""
        self._arguments.rebuild()
        self._result.rebuild()

    def bind(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> dict[str, Any]:
        given = dict(zip(self._positional, args, strict=False), **kwargs)
        if len(given) != len(args) + len(kwargs) or not self._required <= given.keys() <= self._names:
            # It is slow, but raises the same errors as a call.
            given = self._signature.bind(*args, **kwargs).arguments
        named: dict[str, Any] = self._arguments.validate_python(given, by_name=True)
        return named

    def encode_job(self, named: dict[str, Any]) -> bytes:
        """Decodes the arguments as a worker would, to refuse what it would reject or receive changed."""
        text = to_json(named, self._arguments)
        if self._is_plain and len(text) < _DIGITS_MAX:
            return self._job_start + text + b"}"
        received = _decode(self._arguments, text)

        def compare() -> list[Difference]:
            return [each for name in named for each in differences(named[name], received.get(name), name)]

        found, unset = compare(), {}
        if any(each.kind == "unset" for each in found):
            for located, names in _unset.find(named, received, json.loads(text)):
                unset[located.pointer] = names
                _unset.restore(located.model, names)
            found = compare()
        self._report(found, refused=("changed", "hidden"))
        return self._job_start + text + (b',"unset":%s}' % to_json(unset) if unset else b"}")

    def decode_arguments(self, data: Any, unset: Any = None) -> dict[str, Any]:
        """Takes the `args` and `unset` of a job."""
        named: dict[str, Any] = _decode(self._arguments, pydantic_core.to_json(data))
        if isinstance(unset, dict):
            for each in _unset.models_in(named, data):
                _unset.restore(each.model, unset.get(each.pointer))
        return named

    @cached_property
    def _result(self) -> TypeAdapter[Any]:
        return self._adapter(self._hints.get("return", Any))

    def encode_result(self, value: Any) -> bytes:
        value = self._result.validate_python(value)
        text = to_json(value, self._result)
        try:
            received = _decode(self._result, text)
        except Exception:
            return text  # A typed reference raises this error too, and others can still read the JSON.
        found = list(differences(value, received, "result"))
        if any(each.kind == "unset" for each in found):
            marked = _with_unset_fields(value, received, text)
            if len(marked) <= RESULT_BYTES_MAX:
                text, found = marked, list(differences(value, received, "result"))
        # A secret or an excluded field is how a model keeps a value from those who read it.
        self._report(found, refused=("changed",))
        return text

    def decode_result(self, data: Any) -> Any:
        data = _unset.without_result_keys(data)
        result = _decode(self._result, pydantic_core.to_json(data))
        for each in _unset.models_in(result, data):
            _unset.restore(each.model, getattr(each.data, "unset", None))
        return result

    def _report(self, found: Iterable[Difference], refused: tuple[str, ...]) -> None:
        for each in sorted(set(found), key=lambda each: (each.kind not in refused, each.place)):
            if each.kind in refused:
                raise ValueError(f"task {self._name!r}: {each}")
            warnings.warn(f"task {self._name!r}: {each}", ConversionWarning, stacklevel=1)

    def _adapter(self, kind: Any) -> TypeAdapter[Any]:
        """Pydantic takes a configuration for a model, dataclass or TypedDict only behind an alias."""
        alias: Callable[[str, Any], Any] = TypeAliasType
        with real_date_classes(self._function):
            adapter: TypeAdapter[Any] = TypeAdapter(alias("Value", kind), config=JSON_CONFIG)
            if not adapter.pydantic_complete:
                adapter.rebuild(raise_errors=False, _types_namespace=names_for_fields(kind))
        return adapter


def _decode(adapter: TypeAdapter[Any], text: bytes) -> Any:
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


def _with_unset_fields(sent: Any, received: Any, text: bytes) -> bytes:
    """Returns the JSON of a result with the names of its unset fields, and unsets those in `received`."""
    data = json.loads(text)
    for located, names in list(_unset.find(sent, received, data)):
        # Release 0.6 would refuse the key in such a model.
        if located.model.model_config.get("extra") != "forbid":
            located.data[_unset.RESULT_KEY] = names
            _unset.restore(located.model, names)
    return pydantic_core.to_json(data)
