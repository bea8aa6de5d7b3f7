"""Checks and converts the arguments and the result of a task, by its type annotations."""

from __future__ import annotations

import dataclasses
import inspect
import sys
from collections.abc import Callable
from decimal import Decimal
from functools import cached_property
from typing import Annotated, Any, NotRequired, get_type_hints

import pydantic_core
from pydantic import BaseModel, Secret, SecretBytes, SecretStr, TypeAdapter, with_config
from pydantic.fields import FieldInfo
from typing_extensions import TypeAliasType, TypedDict

from ._jobs import Job
from ._values import JSON_CONFIG, to_json

_SCALARS = (bool, int, float, Decimal, str, bytes)


def parameters_of(function: Callable[..., Any]) -> dict[str, inspect.Parameter]:
    """Does not evaluate annotations, which may name classes that are defined later."""
    if sys.version_info >= (3, 14):
        from annotationlib import Format

        return dict(inspect.signature(function, annotation_format=Format.STRING).parameters)
    else:
        return dict(inspect.signature(function).parameters)


class Signature:
    def __init__(self, function: Callable[..., Any], name: str) -> None:
        self._hints = get_type_hints(function, include_extras=True)
        parameters = list(parameters_of(function).values())
        self.takes_job = bool(parameters) and self._hints.get(parameters[0].name) is Job
        parameters = parameters[self.takes_job :]
        self._signature = inspect.Signature(parameters)
        self.defaults = {each.name: each.default for each in parameters if each.default is not each.empty}
        fields = {each.name: self._hints.get(each.name, Any) for each in parameters}
        for optional, default in list(self.defaults.items()):
            if isinstance(default, FieldInfo):
                fields[optional] = Annotated[fields[optional], self.defaults.pop(optional)]
            else:
                fields[optional] = NotRequired[fields[optional]]
        arguments = TypedDict(name, fields)  # type: ignore[misc]
        self._arguments: TypeAdapter[Any] = _adapter(with_config({**JSON_CONFIG, "extra": "forbid"})(arguments))

    def check(self) -> None:
        """Raises if Pydantic cannot handle a type. Only a worker needs the type of the result at once."""
        self._arguments.rebuild()
        self._result.rebuild()

    def bind(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> dict[str, Any]:
        given = self._signature.bind(*args, **kwargs).arguments
        named: dict[str, Any] = self._arguments.validate_python(given, by_name=True)
        return named

    def encode_arguments(self, named: dict[str, Any]) -> bytes:
        """Decodes them as a worker would, to refuse what it would reject or receive changed."""
        text = to_json(named, self._arguments)
        for name, received in self._arguments.validate_json(text, by_name=True).items():
            if not _is_intact(named.get(name), received):
                raise ValueError(
                    f"the argument {name!r} would reach the task changed. Look for a secret, an excluded field, a "
                    "union of models without a discriminator, or a validator that changes its own output."
                )
        return text

    def decode_arguments(self, data: Any) -> dict[str, Any]:
        named: dict[str, Any] = _from_parsed_json(self._arguments, data)
        return named

    @cached_property
    def _result(self) -> TypeAdapter[Any]:
        return _adapter(self._hints.get("return", Any))

    def encode_result(self, value: Any) -> bytes:
        return to_json(self._result.validate_python(value), self._result)

    def decode_result(self, data: Any) -> Any:
        return _from_parsed_json(self._result, data)


def _adapter(kind: Any) -> TypeAdapter[Any]:
    """Pydantic takes a configuration for a model, dataclass or TypedDict only behind an alias."""
    alias: Callable[[str, Any], Any] = TypeAliasType
    return TypeAdapter(alias("Value", kind), config=JSON_CONFIG)


def _from_parsed_json(adapter: TypeAdapter[Any], data: Any) -> Any:
    """Strict types accept a string for a datetime or UUID only if the input is JSON text."""
    return adapter.validate_json(pydantic_core.to_json(data), by_name=True)


def _is_intact(sent: Any, received: Any) -> bool:
    """Where an annotation such as `Any` allows it, a value may arrive as plain JSON."""
    if isinstance(received, BaseModel) or dataclasses.is_dataclass(received):
        names = (
            list(type(received).model_fields)
            if isinstance(received, BaseModel)
            else [field.name for field in dataclasses.fields(received) if field.init]
        )
        return isinstance(sent, type(received)) and all(
            _is_intact(getattr(sent, name, None), getattr(received, name, None)) for name in names
        )
    if isinstance(sent, dict) and isinstance(received, dict):
        return all(_is_intact(value, received[key]) for key, value in sent.items() if key in received)
    if isinstance(sent, list | tuple) and isinstance(received, list | tuple):
        return len(sent) == len(received) and all(map(_is_intact, sent, received))
    if isinstance(sent, Secret | SecretStr | SecretBytes) or (type(sent) is type(received) and type(sent) in _SCALARS):
        return bool(sent == received)
    return received is not None or sent is None
