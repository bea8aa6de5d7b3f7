"""Builds Pydantic's adapters, and reads their core schemas."""

from __future__ import annotations

import functools
import json
import sys
from collections.abc import Callable, Iterator
from typing import Any, TypeAliasType

from pydantic import BaseModel, ConfigDict, TypeAdapter, ValidationError
from pydantic_core import SchemaSerializer, SchemaValidator, core_schema

from .annotations import names_for_fields, real_date_classes
from .encoding import JSON_CONFIG
from .libraries import is_api_model, is_of_api_client
from .parts import has_fields, mapped
from .unset import models_in

_NOT_SCHEMAS = ("default", "metadata", "expected", "members")


def adapter_for(
    kind: Any, function: Callable[..., Any] | None = None, config: ConfigDict = JSON_CONFIG
) -> TypeAdapter[Any]:
    """Pydantic takes a configuration for a model, dataclass or TypedDict only behind an alias."""
    alias: Callable[[str, Any], Any] = TypeAliasType
    with real_date_classes(function):
        adapter: TypeAdapter[Any] = TypeAdapter(alias("Value", kind), config=config)
        if not adapter.pydantic_complete:
            adapter.rebuild(raise_errors=False, _types_namespace=names_for_fields(kind))
    if adapter.pydantic_complete and is_adjusted(adapter.core_schema):
        schema = _rewritten(adapter.core_schema)
        adapter.validator, adapter.serializer = (_compile(each, schema) for each in (SchemaValidator, SchemaSerializer))
    return adapter


def is_adjusted(schema: Any) -> bool:
    return any(_adjusted(node) is not node for node in nodes(schema))


def _compile(kind: Any, schema: Any) -> Any:
    try:
        return kind(schema, JSON_CONFIG, _use_prebuilt=False)
    except TypeError:
        # `_use_prebuilt` is private. Without it, Pydantic ignores changes inside a model.
        return kind(schema, JSON_CONFIG)


def _adjusted(node: dict[str, Any]) -> dict[str, Any]:
    if node["type"] == "generator":
        # Pydantic would make an `Iterable` an iterator, which the first member of a union uses up.
        return node | {"type": "list", "strict": False}
    if node["type"] == "typed-dict" and is_of_api_client(node.get("cls")):
        # Such a client passes on the keys that it does not list, and its responses have None for absent ones.
        fields = {
            name: field
            if field.get("required")
            else field | {"schema": {"type": "nullable", "schema": field["schema"]}}
            for name, field in node["fields"].items()
        }
        inner = _without_ref(node) | {"fields": fields, "extra_behavior": "allow"}
        return dict(core_schema.no_info_after_validator_function(as_parameters, inner, ref=node.get("ref")))
    if node["type"] == "model" and is_api_model(origin := node.get("generic_origin")):
        # Pydantic would validate the fields of an instance that has another type argument.
        model = _without_ref(node)
        given = core_schema.union_schema([core_schema.is_instance_schema(origin), model], mode="left_to_right")
        return dict(core_schema.json_or_python_schema(model, given, ref=node.get("ref")))
    return node


def as_parameters(value: Any) -> Any:
    """An API client takes a part of a response in place of a TypedDict, as in `messages.append(choice.message)`."""
    if is_api_model(type(value)):
        return value.model_dump(mode="json", by_alias=True, exclude_unset=True, warnings=False)
    return value if has_fields(type(value)) else mapped(value, as_parameters)


def _without_ref(node: dict[str, Any]) -> dict[str, Any]:
    return {key: part for key, part in node.items() if key != "ref"}


def _is_node(schema: Any) -> bool:
    return isinstance(schema, dict) and isinstance(schema.get("type"), str)


def _inner(schema: dict[str, Any]) -> dict[str, Any]:
    return {key: part for key, part in schema.items() if key not in _NOT_SCHEMAS} if _is_node(schema) else schema


def _rewritten(schema: Any) -> Any:
    if type(schema) in (list, tuple):
        return type(schema)(map(_rewritten, schema))
    if isinstance(schema, dict):
        schema = schema | {key: _rewritten(part) for key, part in _inner(schema).items()}
    return _adjusted(schema) if _is_node(schema) else schema


def nodes(schema: Any) -> Iterator[dict[str, Any]]:
    pending = [schema]
    while pending:
        if _is_node(schema := pending.pop()):
            yield schema
        if isinstance(schema, dict | list | tuple):
            pending += _inner(schema).values() if isinstance(schema, dict) else schema


adapter_of_class = functools.lru_cache(maxsize=1024)(adapter_for)


def decode_json(adapter: TypeAdapter[Any], text: bytes) -> Any:
    """Strict types accept a string for a datetime or UUID only if the input is JSON text."""
    value = adapter.validate_json(text, by_name=True)
    if "sqlmodel" in sys.modules:
        # SQLModel does not validate a table model that is inside another value, so its dates would stay strings.
        for row, data, _ in models_in(value, json.loads(text)):
            if row.model_config.get("table"):
                _convert_fields(row, data)
    return value


def _convert_fields(row: BaseModel, data: dict[str, Any]) -> None:
    try:
        converted = type(row).model_validate(data)
    except ValidationError as error:
        # A row may be incomplete, but binary bytes need their hint.
        if any(each["type"] == "bytes_type" and each["input"] for each in error.errors()):
            raise
        return
    for name in row.model_fields_set & type(row).model_fields.keys():
        setattr(row, name, getattr(converted, name))
