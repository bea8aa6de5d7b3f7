"""Keeps the unsaved changes of the rows that a Django row has loaded through its relations.

The copy of a row loads its relations anew, and Django does not track changes. So each related row is compared with the
database, and only the columns that differ travel with the copy. Its other columns are deferred.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import Any

from .libraries import RELATED, columns_of, is_django_row
from .parts import mapped

type _Stored = dict[tuple[type, str], dict[Any, Any]]


def related_to(rows: Iterable[Any]) -> list[Any]:
    """The rows that these reach through loaded relations."""
    found: dict[int, Any] = {}
    left = list(filter(is_django_row, rows))
    while left:
        for _, other in _relations(left.pop()):
            if id(other) not in found:
                left.append(found.setdefault(id(other), other))
    return list(found.values())


def with_changed_relations(value: Any, related: list[Any]) -> Any:
    """Queries the database once per model. Leaves `value` unchanged."""
    keys = defaultdict(set)
    for row in related:
        keys[type(row), row._state.db].add(row.pk)
    stored = {(kind, db): kind._base_manager.using(db).in_bulk(pks) for (kind, db), pks in keys.items()}

    def convert(part: Any) -> Any:
        if not is_django_row(part):
            return mapped(part, convert)
        row = object.__new__(type(part))
        vars(row).update(vars(part) | _changed_relations(part, stored, []))
        return mapped(row, convert, in_place=True)

    return convert(value)


def _relations(row: Any) -> Iterator[tuple[str, Any]]:
    return ((name, other) for name, other in row._state.fields_cache.items() if other is not None)


def _changed_relations(row: Any, stored: _Stored, ancestors: list[Any]) -> dict[str, Any]:
    found = {}
    for name, other in _relations(row):
        # Both ends of a one-to-one relation refer to each other.
        if other is row or any(other is each for each in ancestors):
            continue
        columns, saved = columns_of(other), stored[type(other), other._state.db].get(other.pk)
        loaded = [field for field in other._meta.concrete_fields if field.attname in columns]
        changed = [field for field in loaded if saved and columns[field.attname] != getattr(saved, field.attname)]
        inner = _changed_relations(other, stored, [*ancestors, row])
        if changed or inner:
            names = [field.attname for field in loaded if field in changed or field in other._meta.pk_fields]
            found[RELATED + name] = other.from_db(other._state.db, names, [columns[each] for each in names])
            vars(found[RELATED + name]).update(inner)
    return found
