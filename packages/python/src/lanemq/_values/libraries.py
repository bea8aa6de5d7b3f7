"""Recognizes the values of ORMs and API clients, without importing any of them first."""

from __future__ import annotations

import dataclasses
import sys
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from pydantic import BaseModel


def origin_of(kind: type) -> Any:
    """Pydantic makes a subclass for each parametrization of a generic model."""
    return getattr(kind, "__pydantic_generic_metadata__", {}).get("origin") or kind


def is_api_model(kind: Any) -> bool:
    """The SDKs of OpenAI, Anthropic and others build responses without validation, since an API adds values."""
    return isinstance(kind, type) and issubclass(kind, BaseModel) and is_of_api_client(origin_of(kind))


def is_of_api_client(kind: Any) -> bool:
    """Such a package exports a `BaseModel` with a `model_construct` of its own."""
    name = getattr(kind, "__module__", "").partition(".")[0]
    base = getattr(sys.modules.get(name), "__dict__", {}).get("BaseModel", BaseModel)
    return base is not BaseModel and base.__module__.partition(".")[0] == name and "model_construct" in vars(base)


def _is_django(kind: type, name: str, module: str = "django.db.models") -> bool:
    return issubclass(kind, getattr(sys.modules.get(module), name, ()))


def is_row(kind: type) -> bool:
    """True for a model of Django or SQLAlchemy that Pydantic cannot convert."""
    if hasattr(kind, "__mapper__"):
        return not (issubclass(kind, BaseModel) or dataclasses.is_dataclass(kind))
    return _is_django(kind, "Model")


def columns_of(row: Any) -> dict[str, Any]:
    """Leaves out related rows and deferred columns. Django's annotations count as columns."""
    if hasattr(row, "__mapper__"):
        columns = row.__mapper__.column_attrs
        return {each.key: getattr(row, each.key) for each in columns if not each.deferred or each.key in vars(row)}
    return {
        name: value.name if _is_django(type(value), "FieldFile", "django.db.models.fields.files") else value
        for name, value in vars(row).items()
        if not name.startswith("_")
    }


def database_of(row: Any) -> str | None:
    """The alias of its database, or None if it is not saved."""
    if hasattr(row, "__mapper__"):
        return "default" if sys.modules["sqlalchemy"].inspect(row).has_identity else None
    return None if row._state.adding else row._state.db


def build_row(kind: Any, columns: dict[str, Any], database: str | None) -> Any:
    """Saving the row updates it if it has a database, and inserts it otherwise."""
    if hasattr(kind, "__mapper__"):
        kind.__mapper__.registry.configure()
        row = kind.__mapper__.class_manager.new_instance()
        vars(row).update(columns)
        if database:
            sys.modules["sqlalchemy.orm"].make_transient_to_detached(row)
        return row
    names = [field.attname for field in kind._meta.concrete_fields if field.attname in columns]
    row = kind.from_db(database, names, [columns[name] for name in names])
    vars(row).update(columns)
    row._state.adding = database is None
    return row


def is_lazy(value: Any) -> bool:
    return isinstance(value, Iterator) or _is_django(type(value), "QuerySet")


def as_builtin(value: Any) -> Any:
    """The dict, list or bytes for a result of a query, or else None."""
    if isinstance(value, memoryview):
        return bytes(value)
    if isinstance(value, Mapping):
        return dict(value)
    return list(value) if isinstance(value, Sequence) else None
