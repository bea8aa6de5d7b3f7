"""Checks and converts the arguments and the result of a task, by its type annotations."""

from __future__ import annotations

import inspect
import json
from collections.abc import Callable, Generator
from functools import cached_property
from typing import Annotated, Any, NotRequired, TypedDict, Unpack, get_origin

from pydantic import PydanticSchemaGenerationError, ValidationError, with_config
from pydantic.fields import FieldInfo

from .._values import unset as _unset
from .._values.annotations import real_date_classes, signature_of, type_hints
from .._values.conversion import DIGITS_MAX, Converter, refuse, without_values
from .._values.encoding import JSON_CONFIG, to_json
from .._values.parts import loaded
from .job import Job

_JOB_TYPES = (Job, Job | None)


def parameters_of(function: Callable[..., Any]) -> dict[str, inspect.Parameter]:
    return dict(signature_of(function).parameters)


def _converter(kind: Any, function: Callable[..., Any], subject: str) -> Converter:
    """Replaces Pydantic's error, which names no argument, and recommends a setting that tasks do not have."""
    try:
        return Converter(kind, function)
    except PydanticSchemaGenerationError as error:
        advice = "Use an ID for an ORM row, and otherwise plain data, a dataclass or a Pydantic model"
        if kind in _JOB_TYPES:
            advice = "Only the first parameter can be the Job"
        name = inspect.formatannotation(kind)
        raise TypeError(f"{subject} has the type {name}, which cannot be sent as JSON. {advice}") from error


class Signature:
    def __init__(self, function: Callable[..., Any], name: str) -> None:
        self._function, self._name = function, name
        self._job_start = b'{"task":%s,"args":' % json.dumps(name).encode()
        with real_date_classes(function):
            self._hints = type_hints(function)
        parameters = list(parameters_of(function).values())
        self.takes_job = bool(parameters) and self._hints.get(parameters[0].name) in _JOB_TYPES
        self._job_name = parameters[0].name if self.takes_job else None
        parameters = parameters[self.takes_job :]
        self._signature = inspect.Signature(parameters)
        self._rest = (
            parameters.pop().name if parameters and parameters[-1].kind is inspect.Parameter.VAR_KEYWORD else None
        )
        """The name of `**kwargs`, whose items travel beside the other arguments."""
        self.defaults = {each.name: each.default for each in parameters if each.default is not each.empty}
        fields = {each.name: self._hints.get(each.name, Any) for each in parameters}
        self._names = frozenset(fields)
        self._generators = {name for name, kind in fields.items() if (get_origin(kind) or kind) is Generator}
        self._required = self._names - self.defaults.keys()
        self._positional = [each.name for each in parameters if each.kind is each.POSITIONAL_OR_KEYWORD]
        self._is_plain = (
            not self._rest
            and all(kind in (str, int, float, bool) for kind in fields.values())
            and not any(isinstance(default, FieldInfo) for default in self.defaults.values())
        )
        for optional, default in list(self.defaults.items()):
            if isinstance(default, FieldInfo):
                fields[optional] = Annotated[fields[optional], self.defaults.pop(optional)]
            else:
                fields[optional] = NotRequired[fields[optional]]
        if self._rest is None:
            arguments: Any = with_config({**JSON_CONFIG, "extra": "forbid"})(TypedDict(name, fields))  # type: ignore[operator]
        else:
            kind = self._hints.get(self._rest, Any)
            extra = Any if get_origin(kind) is Unpack else kind
            arguments = with_config(JSON_CONFIG)(TypedDict(name, fields, extra_items=extra))  # type: ignore[operator]
        try:
            self._arguments = Converter(arguments, function)
        except PydanticSchemaGenerationError:
            # Builds a converter for each argument, to raise an error that names the one at fault.
            for argument in self._signature.parameters:
                _converter(self._hints.get(argument, Any), function, f"the argument {argument!r}")
            raise

    def check(self) -> None:
        """Raises if Pydantic cannot handle a type. Only a worker needs the type of the result at once."""
        self._arguments.adapter.rebuild()
        self._result.adapter.rebuild()

    def bind(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> dict[str, Any]:
        given = dict(zip(self._positional, args, strict=False), **kwargs)
        if len(given) != len(args) + len(kwargs) or not self._required <= given.keys() <= self._names:
            # It is slow, but raises the same errors as a call.
            given = self._signature.bind(*args, **kwargs).arguments
            if self._rest:
                given |= given.pop(self._rest, {})
            if self._job_name in given:
                raise TypeError(f"got an argument {self._job_name!r}, which is the name of the Job parameter")
        if self._is_plain:
            try:
                named: dict[str, Any] = self._arguments.adapter.validate_python(given)
                return named
            except ValidationError:
                pass  # The slower path converts more.
        converted: dict[str, Any] = self._arguments.validate_input(given)
        return converted

    def encode_job(self, named: dict[str, Any]) -> bytes:
        """Decodes the arguments as a worker would, to refuse what it would reject or receive changed."""
        if self._is_plain and len(text := to_json(named, self._arguments.adapter)) < DIGITS_MAX:
            return self._job_start + text + b"}"
        encoded = self._arguments.encode(named, "input", "")
        refuse(f"task {self._name!r}", encoded.found)
        beside = {b"unset": {located.pointer: names for located, names in encoded.unset}, b"types": encoded.hint}
        members = [b',"%s":%s' % (key, to_json(value)) for key, value in beside.items() if value]
        return b"".join([self._job_start, encoded.text, *members, b"}"])

    def decode_arguments(self, payload: dict[str, Any]) -> dict[str, Any]:
        data = payload.get("args", {})
        named: dict[str, Any] = self._arguments.read(data, payload.get("types"), "input")
        if isinstance(unset := payload.get("unset"), dict):
            for each in _unset.models_in(named, data):
                _unset.restore(each.model, unset.get(each.pointer))
        for name in self._generators & named.keys():
            named[name] = iter(named[name])
        return named

    @cached_property
    def _result(self) -> Converter:
        return _converter(self._hints.get("return", Any), self._function, "the result")

    def encode_result(self, value: Any) -> bytes:
        try:
            return self._result.encode_returned(value, f"task {self._name!r}", "result")
        except TypeError:
            raise  # Django reports an unsupported type by this class.
        except Exception as error:
            raise ValueError(without_values(error)) from None

    def encode_own_result(self, value: Any) -> bytes:
        """A task that acks itself may declare another type, such as None, since its return value is ignored."""
        value = loaded(value)
        try:
            self._result.validate(value)
        except ValueError:
            return Converter(Any).encode_returned(value, f"task {self._name!r}", "result")
        return self.encode_result(value)

    def decode_result(self, data: Any, hint: Any = None) -> Any:
        return self._result.decode(data, "result", hint)
