"""`contextmanager` and `add_note` assign to an error, which turns a frozen dataclass into a `FrozenInstanceError`."""

from __future__ import annotations

import contextlib
import functools
from collections.abc import Callable, Iterator
from dataclasses import FrozenInstanceError
from typing import Any


def add_note(error: BaseException, note: str) -> None:
    object.__setattr__(error, "__notes__", [*getattr(error, "__notes__", ()), note])


class _Context[T]:
    def __init__(self, inner: contextlib.AbstractContextManager[T]) -> None:
        self._inner = inner

    def __enter__(self) -> T:
        return self._inner.__enter__()

    def __exit__(self, kind: Any, error: BaseException | None, traceback: Any) -> None:
        try:
            self._inner.__exit__(kind, error, traceback)
        except FrozenInstanceError:
            if error is None:
                raise


def around_user_code[**P, T](function: Callable[P, Iterator[T]]) -> Callable[P, _Context[T]]:
    """Like `contextmanager`, for a generator that suppresses no error."""
    create = contextlib.contextmanager(function)

    @functools.wraps(function)
    def enter(*args: P.args, **kwargs: P.kwargs) -> _Context[T]:
        return _Context(create(*args, **kwargs))

    return enter
