"""Converts a value to JSON and back by its type: arguments, a result, a step's value or an event.

The sender reads its own JSON as the receiver will. It adds hints for what differs, and refuses what still does.
"""

from __future__ import annotations

import contextlib
import copy
import functools
import inspect
import json
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Iterator
from dataclasses import dataclass, field
from types import FunctionType, NoneType
from typing import Any, Literal, TypeVar, Union, get_args, get_origin

import pydantic_core
from pydantic import BaseModel, ConfigDict, PydanticUserError, ValidationError

from .._base.errors import DeadLetter
from . import hints, typescript
from . import unset as _unset
from .annotations import evaluate_in, real_date_classes, return_annotation
from .coercion import FORM_ADVICE, forms_in, refuse_repeated_fields, wants_strict_text, with_texts
from .differences import Difference, differences, dropped_keys
from .encoding import JSON_CONFIG, UnfitValue, to_json
from .libraries import is_row
from .logged_hint import WithHint
from .parts import has_fields, loaded, parts
from .schemas import adapter_for, as_parameters, decode_json, is_adjusted, nodes

# JSON keeps every string, boolean and finite number, but Python's parsers refuse a number with more digits.
DIGITS_MAX = 4000
_SCALARS = (NoneType, bool, int, str)
_CONVERTERS_MAX = 1024
_ERRORS_MAX = 20

type Use = Literal["input", "step", "result"]
"""Arguments and events are input, which costs nothing to refuse. The others are work that is already done."""


@dataclass(slots=True)
class Encoded:
    text: bytes
    found: list[Difference]
    """What differs for a receiver that has the hint and the unset fields."""
    hint: hints.Hint = field(default_factory=dict)
    unset: list[tuple[_unset.Located, list[str]]] = field(default_factory=list)
    data: Any = None

    def marked(self) -> bytes:
        """The JSON with the names of the unset fields in it."""
        for located, names in self.unset:
            _unset.mark(located.data, names)
        return _unset.escaped(self.text if self.data is None else pydantic_core.to_json(self.data))


class Converter:
    def __init__(
        self,
        kind: Any,
        function: Callable[..., Any] | None = None,
        config: ConfigDict = JSON_CONFIG,
    ) -> None:
        self.adapter = adapter_for(kind, function, config)
        self._unchanged = tuple(each for each in _SCALARS if kind in (Any, each))
        """The types whose values need no conversion and no check."""

    @functools.cached_property
    def _declared(self) -> list[type]:
        return [node["cls"] for node in nodes(self.adapter.core_schema) if isinstance(node.get("cls"), type)]

    @functools.cached_property
    def _node_types(self) -> set[str]:
        return {node["type"] for node in nodes(self.adapter.core_schema)}

    @functools.cached_property
    def _has_strict_part(self) -> bool:
        return any(
            node.get("strict") or node.get("config", {}).get("strict") for node in nodes(self.adapter.core_schema)
        )

    @functools.cached_property
    def _unadjusted(self) -> tuple[pydantic_core.SchemaValidator, pydantic_core.SchemaSerializer] | None:
        if not is_adjusted(schema := self.adapter.core_schema):
            return None
        config: Any = JSON_CONFIG
        return pydantic_core.SchemaValidator(schema, config), pydantic_core.SchemaSerializer(schema, config)

    def legacy_json(self, data: Any) -> Any:
        """What release 0.7 made of a value whose type it converted differently, or None. It may lack items and keys."""
        # The application's validators may raise anything.
        with contextlib.suppress(Exception):
            if self._unadjusted:
                validator, serializer = self._unadjusted
                valid = validator.validate_python(data, strict=False, by_name=True)
                return json.loads(serializer.to_json(valid, round_trip=True, warnings=False))
        return None

    def _classes(self, use: Use, call: Any) -> hints.Classes:
        return hints.Classes([*self._declared, *_classes_in(call)], allows_loaded=use == "step")

    def _eager(self, value: Any) -> Any:
        return loaded(value) if "generator" in self._node_types else value

    def validate(self, value: Any) -> Any:
        refuse_repeated_fields(value := loaded(value))
        try:
            return self._eager(self.adapter.validate_python(value, by_name=True))
        except ValidationError:
            if (plain := as_parameters(value)) is value:
                if "generator" in self._node_types:
                    # Unlike the list that stands for it, an `Iterable` also takes a string or a dict.
                    with contextlib.suppress(ValidationError):
                        lazy = pydantic_core.SchemaValidator(self.adapter.core_schema)
                        return loaded(lazy.validate_python(value, by_name=True))
                raise
        return self._eager(self.adapter.validate_python(plain, by_name=True))

    def validate_input(self, value: Any) -> Any:
        """Also takes a UUID or the like where a string is declared."""
        try:
            return self.validate(value)
        except ValidationError as error:
            if (converted := self.with_texts(value, error)) is value:
                raise
        return self.validate(converted)

    def with_texts(self, value: Any, error: ValidationError) -> Any:
        """Converts nothing if a strict type has refused the value."""
        if self._has_strict_part and wants_strict_text(value, error, self.validate):
            return value
        return with_texts(value, error)

    def encode(self, value: Any, use: Use, place: str, call: Any = None) -> Encoded:
        """Takes a validated value, and for a step the call that has returned it."""
        text = to_json(value, self.adapter, allows_rows=use == "step")
        try:
            received = self._eager(decode_json(self.adapter, text))
            before = list(differences(value, received, place))
        except Exception as error:
            # A variable that outlived this block would form a cycle with the traceback, and keep the value alive.
            # The session of an ORM row refuses the copy for as long as the original lives.
            before = [Difference("converted", place, f"does not fit its type: {without_values(error)}")]
            with contextlib.suppress(Exception):
                encoded = self._with_hints(value, json.loads(text), text, use, place, call)
                if encoded.hint and not _has_changes(encoded.found):
                    return encoded
            raise
        if before:
            with contextlib.suppress(ValueError):
                return self._with_hints(value, received, text, use, place, call)
        return Encoded(text, before)

    def _with_hints(self, value: Any, received: Any, text: bytes, use: Use, place: str, call: Any) -> Encoded:
        data = json.loads(text)
        if hint := hints.describe(value, received, data, self._classes(use, call)):
            received = self.read(data, hint, use, call)
        unset = list(_unset.find(value, received, data))
        for located, names in unset:
            _unset.restore(located.model, names)
        found = list(differences(value, received, place))
        return Encoded(text, found, hint, unset, data if hint or unset else None)

    def read(self, data: Any, hint: Any, use: Use, call: Any = None) -> Any:
        text = pydantic_core.to_json(data)
        classes = self._classes(use, call) if hints.has_class(hint) else None
        try:
            value = self._eager(decode_json(self.adapter, text))
        except Exception as error:
            if classes is None:
                raise
            try:
                value = hints.restore(json.loads(text), data, hint, classes, is_trusted=use != "input")
            except AttributeError, LookupError, TypeError:
                raise error from None  # Another program has written the hint.
            return self.validate(value)
        if classes:
            # The receiver may declare another type than the sender did, and any producer can write the hint of input.
            unfit = (AttributeError, LookupError, TypeError, ValueError) if use == "input" else (ValidationError,)
            with contextlib.suppress(*unfit):
                valid = self.validate(exact := hints.restore(value, data, hint, classes, is_trusted=use != "input"))
                return valid if use == "input" else exact
            value = self._eager(decode_json(self.adapter, text))
        return hints.restore(value, data, hint, None)

    def decode(self, data: Any, use: Use = "input", hint: Any = None, call: Any = None) -> Any:
        """Reads JSON that has its marks inside."""
        if type(data) in self._unchanged and not hint:
            return data
        marks: list[Any] = []
        data = _unset.without_result_keys(data, marks)
        if marks and use != "step" and hints.has_class(hint := _unset.hint_among(marks)):
            # Other writers do not escape the key, and an inner object may be a customer's, so it cannot name classes.
            hint = _unset.hint_among([getattr(next(_unset.objects_in(data)), "unset", None)])
        if marks and use != "step":
            hint = typescript.apply_hints(data) or hint
        try:
            value = self.read(data, hint, use, call)
        except pydantic_core.PydanticSerializationError:
            value = self.read(well_formed(data), hint, use, call)
        for each in _unset.models_in(value, data) if marks else ():
            _unset.restore(each.model, getattr(each.data, "unset", None))
        return value

    def encode_returned(self, value: Any, owner: str, use: Use, call: Any = None) -> bytes:
        """Returns the JSON of a result, or the members of a step's checkpoint."""
        start = b'"value":' if use == "step" else b""
        if type(value) in self._unchanged and len(text := pydantic_core.to_json(value)) < DIGITS_MAX:
            return start + text
        valid = self.validate(value)
        encoded = self.encode(valid, use, "result", call)
        end, logged = b"", None
        if encoded.hint and use == "step":
            end = b',"types":' + to_json(encoded.hint)
        elif encoded.hint:
            # In a map, other readers would take the mark for an entry, so only a value that needs it has one there.
            has_only_typed_dicts = self._node_types.isdisjoint({"dict", "any", "model", "dataclass"})
            takes_any = hints.has_class(encoded.hint) or (has_only_typed_dicts and "typed-dict" in self._node_types)
            hosts = _unset.objects_in(encoded.data) if takes_any else _unset.records_in(valid, encoded.data)
            if (host := next(hosts, None)) is not None:
                _unset.mark(host, [encoded.hint])
            else:
                logged = encoded.hint
        text = encoded.marked() + end
        refuse(owner, [*encoded.found, *(dropped_keys(value, valid) if "typed-dict" in self._node_types else ())])
        return WithHint.of(text, logged) if logged else start + text


def _has_changes(found: list[Difference]) -> bool:
    return any(each.kind == "changed" for each in found)


def _is_open(kind: Any) -> bool:
    """True for a generic class whose argument depends on the call, such as `AgentRunResult[Any]`."""
    generic = getattr(kind, "__pydantic_generic_metadata__", None)
    arguments = (*generic["args"], *generic["parameters"]) if generic else get_args(kind)
    is_class = isinstance(origin := get_origin(kind) or kind, type) and has_fields(origin)
    return any((is_class and (each is Any or isinstance(each, TypeVar))) or _is_open(each) for each in arguments)


def _classes_in(call: functools.partial[Any] | None) -> Iterator[type]:
    """Those that a call or its object was given, such as a `response_format`. They may be local to a function."""
    if call is not None:
        owner = getattr(call.func, "__self__", None)
        for given in (*call.args, *call.keywords.values(), *getattr(owner, "__dict__", {}).values()):
            yield from (each for each in (given, *get_args(given)) if isinstance(each, type))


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
        is_own = isinstance(error, UnfitValue | PydanticUserError)
        return str(error) if is_own else f"its conversion raised {type(error).__name__}"
    texts = []
    for each in error.errors()[:_ERRORS_MAX]:
        # Only Pydantic's own errors have a URL. Some of them quote a tag, or the message of a validator or parser.
        is_safe = "url" in each and not each.get("ctx", {}).keys() & {"error", "tag", "encoding_error"}
        texts.append(f"{'.'.join(map(str, each['loc'])) or 'the value'}: {each['msg' if is_safe else 'type']}")
    return "validation error at " + "; ".join(texts)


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
        converter = _converter_with_classes(kind, function)
        converter.adapter.rebuild()
    except (NameError, TypeError, PydanticUserError) as error:
        raise DeadLetter(f"a value of the type {annotation!r} cannot be stored as JSON: {error}") from error
    if len(_converters) >= _CONVERTERS_MAX:
        _converters.clear()
    # An annotation may not be hashable.
    with contextlib.suppress(TypeError):
        _converters[key] = converter
    return converter


def _converter_with_classes(kind: Any, function: Callable[..., Any] | None) -> Converter:
    """Allows ORM rows, and any class beside a usable one in a union, such as `ChatCompletion | Stream`."""
    try:
        return Converter(kind, function)
    except PydanticUserError:
        config: ConfigDict = {**JSON_CONFIG, "arbitrary_types_allowed": True}
        for member in get_args(kind) if get_origin(kind) is Union else [kind]:
            found = nodes(adapter_for(member, function, config).core_schema)
            classes = [node["cls"] for node in found if node["type"] == "is-instance"]
            if member is not NoneType and (not classes or any(map(is_row, classes))):
                return Converter(kind, function, config)
        raise


def encode_event(name: str, value: Any) -> bytes:
    """The sender does not know the type that the job expects, so each model is checked by its own."""
    data = json.loads(text := to_json(value := loaded(value)))
    if any(True for _ in forms_in(value)):
        raise UnfitValue(f"event {name!r}: a form would arrive with lists as values. {FORM_ADVICE}")
    needed: list[type] = []
    for record in (records := list(_outermost_records(value))):
        # Only the receiver may know the type of a generic dataclass, or of one with fields of other classes.
        with contextlib.nullcontext() if isinstance(record, BaseModel) else contextlib.suppress(DeadLetter, ValueError):
            converter = converter_for(type(record))
            encoded = converter.encode(record, "input", "value")
            if isinstance(record, BaseModel):
                is_open = _is_open(type(record))
                refuse(f"event {name!r}", [each for each in encoded.found if each.kind == "changed" or not is_open])
            needed += converter._declared if hints.has_class(encoded.hint) else []
    host = next(_unset.objects_in(data), None)
    if needed or (host is not None and not records):
        hint = hints.describe(value, copy.deepcopy(data), data, hints.Classes(needed, allows_loaded=bool(needed)))
    else:
        hint = hints.describe(value, value, data, None)
    models = list(_unset.models_in(value, data))
    for model, fields, _ in models:
        _unset.mark(fields, sorted(type(model).model_fields.keys() - model.model_fields_set))
    if hint and host is not None:
        _unset.mark(host, [hint])
    elif hint:
        return WithHint.of(text, hint)
    return _unset.escaped(pydantic_core.to_json(data) if models or hint else text)


def _outermost_records(value: Any) -> Iterator[Any]:
    if has_fields(type(value)):
        yield value
    if not isinstance(value, BaseModel):
        for part in parts(value).values():
            yield from _outermost_records(part)


def refuse(owner: str, found: Iterable[Difference]) -> None:
    if unequal := [each for each in found if each.kind != "equal"]:
        raise UnfitValue(f"{owner}: {min(unequal)}")
