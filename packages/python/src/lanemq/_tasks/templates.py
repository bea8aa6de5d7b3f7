"""The format strings of a declaration, such as `{customer}`, and the two ways to confuse them with values."""

from __future__ import annotations

import contextlib
import functools
import re
import string
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from enum import Enum
from typing import Any

from .._base.warn import warn_once
from .._values.keys_in_use import Placeholder

_PLACEHOLDER = re.compile(r"\{(\w+)(?:\.[a-zA-Z]\w*|\[\w+\])*\}")


@functools.cache
def template_fields(template: str | None) -> set[str]:
    """The arguments that a format string uses."""
    names = (name for _, name, _, _ in string.Formatter().parse(template or "") if name is not None)
    return {re.split(r"[.\[]", name)[0] for name in names}


class _Formatter(string.Formatter):
    def get_field(self, field_name: str, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Any:
        value, name = super().get_field(field_name, args, kwargs)
        if value is None:
            raise ValueError(f"the key, account or lane uses {field_name!r}, which is None")
        # As in JSON, so that other languages name the same account and lane.
        return value.value if isinstance(value, Enum) else value, name


def format_template(template: str | None, arguments: Mapping[str, Any]) -> str | None:
    return None if template is None else _Formatter().vformat(template, (), arguments)


def warn_of_constants(task: str, templates: Iterable[str | None], parameters: Collection[str]) -> None:
    for text in filter(None, templates):
        if text.partition(".")[0] in parameters and not template_fields(text):
            warn_once(
                f"task {task!r}: {text!r} is the same key, account or lane for every job: "
                f"for the argument, write '{{{text}}}'"
            )


def has_placeholder(text: object) -> bool:
    return isinstance(text, str) and "{" in text


def find_placeholders(
    place: tuple[object, ...], task: str, keys: Sequence[object], names: Sequence[object], arguments: Mapping[str, Any]
) -> list[Placeholder]:
    """The keys of a call, and the `names` of its account and lane, are never filled in: they can be a user's text.

    Warns of each placeholder, and returns those in the keys, the first of which is that of `unique` or `debounce`.
    Jobs can share a key only in the same `place`.
    """
    in_keys = []
    for kind, text in enumerate([*keys, *names]):
        if not isinstance(text, str):
            continue
        for found in _PLACEHOLDER.finditer(text):
            value = None
            with contextlib.suppress(AttributeError, LookupError, TypeError, ValueError):
                value = format_template(found[0], arguments)
            if value is None or found[0] in repr(arguments):
                continue
            message = (
                f"task {task!r}: {found[0]} in a key, account or lane is not filled in outside the task's declaration: "
                f'pass the value itself, as in f"{found[0]}"'
            )
            warn_once(message)
            if kind < len(keys):
                in_keys.append(
                    Placeholder(text, kind == 0, (place, task, kind, text, found[0]), found[0], value, message)
                )
    return in_keys


def argument_at(placeholder: str, by_name: Callable[[Any], Mapping[str, Any]], payload: Any) -> object:
    """The value of a placeholder in a job's JSON. For a property, which the JSON lacks, it is the whole object."""
    value: Any = None
    with contextlib.suppress(LookupError, TypeError, ValueError):
        value = by_name(payload["args"])
        for name in re.findall(r"\w+", placeholder):
            value = value[int(name) if isinstance(value, list) else name]
    return value
