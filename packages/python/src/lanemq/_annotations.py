"""Evaluates the annotations of a task, also those whose names exist only for type checkers."""

from __future__ import annotations

import ast
import contextlib
import datetime
import inspect
import sys
import threading
from collections.abc import Callable, Iterator
from types import SimpleNamespace
from typing import Any, get_type_hints

_unfreezing = threading.RLock()


def signature_of(function: Callable[..., Any]) -> inspect.Signature:
    """Does not evaluate annotations, which may name classes that are defined later."""
    if sys.version_info >= (3, 14):
        from annotationlib import Format

        return inspect.signature(function, annotation_format=Format.STRING)
    else:
        return inspect.signature(function)


def type_hints(function: Callable[..., Any]) -> dict[str, Any]:
    """Runs those imports under `if TYPE_CHECKING` that the annotations need. By now, their modules can be imported."""
    with contextlib.suppress(NameError):
        return get_type_hints(function, include_extras=True)
    if sys.version_info >= (3, 14):
        from annotationlib import Format, get_annotations

        annotations = get_annotations(function, format=Format.FORWARDREF)
    else:
        annotations = function.__annotations__
    namespace = dict(inspect.unwrap(function).__globals__)
    namespace |= {each.__name__: each for each in getattr(function, "__type_params__", ())}
    return {name: _evaluate(annotation, namespace) for name, annotation in annotations.items()}


def _evaluate(annotation: Any, namespace: dict[str, Any]) -> Any:
    while True:
        try:
            holder: Any = SimpleNamespace(__annotations__={"value": annotation})
            return get_type_hints(holder, namespace, {}, include_extras=True)["value"]
        except NameError as error:
            statements = [] if error.name in namespace else _definitions(error.name, namespace)
            if not statements:
                error.add_note("Define the types of a task at the top level of its module, or import them there.")
                raise
        try:
            for statement in statements:
                _define(statement, namespace)
        except ImportError:
            return Any  # Only type checkers have this module.


def _define(statement: ast.stmt, namespace: dict[str, Any]) -> None:
    """An alias may need other names of the block."""
    while True:
        try:
            exec(compile(ast.Module([statement], []), "<TYPE_CHECKING>", "exec"), namespace)
            return
        except NameError as error:
            needed = [] if error.name in namespace else _definitions(error.name, namespace)
            if not needed or any(each.lineno >= statement.lineno for each in needed):
                raise
        for each in needed:
            _define(each, namespace)


def _definitions(name: str | None, namespace: dict[str, Any]) -> list[ast.stmt]:
    """The statements under the module's `if TYPE_CHECKING` that define a name."""
    try:
        module = ast.parse(inspect.getsource(sys.modules[namespace["__name__"]]))
    except (KeyError, OSError, TypeError):
        return []
    found: list[ast.stmt] = []
    for block in module.body:
        if isinstance(block, ast.If) and ast.unparse(block.test).rpartition(".")[2] == "TYPE_CHECKING":
            found += [statement for statement in block.body if name in _defined_by(statement)]
    return found


def _defined_by(statement: ast.stmt) -> set[str]:
    if isinstance(statement, ast.ClassDef):
        return {statement.name}
    nodes = list(ast.walk(statement))
    imported = {(node.asname or node.name).partition(".")[0] for node in nodes if isinstance(node, ast.alias)}
    return imported | {node.id for node in nodes if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store)}


@contextlib.contextmanager
def real_date_classes(function: Callable[..., Any]) -> Iterator[None]:
    """Pydantic cannot build a validator for dates while freezegun has replaced their classes."""
    freezegun = sys.modules.get("freezegun.api")
    if freezegun is None:
        yield
        return
    real = {id(freezegun.FakeDate): freezegun.real_date, id(freezegun.FakeDatetime): freezegun.real_datetime}
    with _unfreezing:
        namespaces = [vars(datetime), getattr(inspect.unwrap(function), "__globals__", {})]
        fakes = [(each, name, fake) for each in namespaces for name, fake in list(each.items()) if id(fake) in real]
        for namespace, name, fake in fakes:
            namespace[name] = real[id(fake)]
        try:
            yield
        finally:
            for namespace, name, fake in fakes:
                namespace[name] = fake
