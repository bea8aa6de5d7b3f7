"""Recognizes the values of ORMs and API clients, without importing any of them first."""

from __future__ import annotations

import contextlib
import dataclasses
import sys
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from pydantic import BaseModel

RELATED = "related:"
"""Begins the name of a column that holds a related Django row."""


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


def is_django_row(value: Any) -> bool:
    return _is_django(type(value), "Model")


def is_row(kind: type) -> bool:
    """True for a model of Django or SQLAlchemy that Pydantic cannot convert."""
    if hasattr(kind, "__mapper__"):
        return not (issubclass(kind, BaseModel) or dataclasses.is_dataclass(kind))
    return _is_django(kind, "Model")


def columns_of(row: Any) -> dict[str, Any]:
    """Leaves out related rows and deferred columns. Django's annotations count as columns."""
    if hasattr(row, "__mapper__"):
        return _mapped_columns(row)
    fields = {field.attname for field in row._meta.concrete_fields}
    return {
        name: value.name if _is_django(type(value), "FieldFile", "django.db.models.fields.files") else value
        for name, value in vars(row).items()
        if name in fields or not name.startswith("_")
    }


def related_like(row: Any, model: Any) -> dict[str, Any]:
    """The related rows of `row` that `model` has as columns."""
    names = (name for name in vars(model) if name.startswith(RELATED))
    return {name: row._state.fields_cache.get(name.removeprefix(RELATED)) for name in names}


def _state_of(row: Any) -> Any:
    return sys.modules["sqlalchemy"].inspect(row)


def _key_of(state: Any) -> dict[str, Any]:
    """The primary key in the database, which even an expired row knows. A new row has none."""
    names = (state.mapper.get_property_by_column(column).key for column in state.mapper.primary_key)
    return dict(zip(names, state.identity or (), strict=False))


def _mapped_columns(row: Any) -> dict[str, Any]:
    """A column that is not set or cannot be loaded stays so. It then gets its default, or a later session loads it."""
    state = _state_of(row)
    if state.persistent and state.async_session is None:
        # Reading a value must not write the other rows of its session.
        with state.session.no_autoflush:
            for each in state.mapper.column_attrs:
                with contextlib.suppress(sys.modules["sqlalchemy.exc"].InvalidRequestError):
                    if not each.deferred:
                        getattr(row, each.key)
    known = _key_of(state) | state.dict
    return {each.key: known[each.key] for each in state.mapper.column_attrs if each.key in known}


def has_unsaved(rows: Sequence[Any]) -> bool:
    """True if a row, or a related one that is loaded, is new or has a change that its ORM has yet to write."""
    left, seen = list(rows), {id(None)}
    while left:
        if id(row := left.pop()) in seen:
            continue
        seen.add(id(row))
        if not hasattr(row, "__mapper__"):
            # Django tracks no changes. Its `save` writes every column, so that of the copy does too.
            if row._state.adding:
                return True
            left += row._state.fields_cache.values()
            continue
        state = _state_of(row)
        is_deleted = state.session is not None and row in state.session.deleted
        if is_deleted or not state.has_identity or any(each.history.has_changes() for each in state.attrs):
            return True
        for each in state.mapper.relationships:
            # `Item(order=order)` changes `order.items`, which has no history unless it is loaded.
            if each.key not in state.dict and each.key not in state.unmodified:
                return True
            left += state.attrs[each.key].history.unchanged or ()
    return False


def database_of(row: Any) -> str | None:
    """The alias of its database, or None if it is not saved."""
    if hasattr(row, "__mapper__"):
        return "default" if _state_of(row).has_identity else None
    return None if row._state.adding else row._state.db


def build_row(kind: Any, columns: dict[str, Any], database: str | None, changed: Sequence[str]) -> Any:
    """Only the logs of releases up to 0.9 have rows with `changed` columns, or new ones, which have no database."""
    if hasattr(kind, "__mapper__"):
        kind.__mapper__.registry.configure()
        row = kind.__mapper__.class_manager.new_instance()
        vars(row).update(columns)
        if database:
            orm = sys.modules["sqlalchemy.orm"]
            orm.make_transient_to_detached(row)
            # SQLAlchemy's way to take a row from a cache. It sends no query, and makes mutable columns track changes.
            with orm.Session() as session:
                row = session.merge(row, load=False)
            for name in changed:
                orm.attributes.flag_modified(row, name)
        return row
    names = [field.attname for field in kind._meta.concrete_fields if field.attname in columns]
    row = kind.from_db(database, names, [columns[name] for name in names])
    for name, value in columns.items():
        if name.startswith(RELATED):
            row._state.fields_cache[name.removeprefix(RELATED)] = value
        else:
            vars(row)[name] = value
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
