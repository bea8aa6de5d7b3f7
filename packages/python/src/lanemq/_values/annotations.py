"""Evaluates the annotations of a task, also those whose names exist only for type checkers."""

from __future__ import annotations

import ast
import contextlib
import datetime
import functools
import inspect
import sys
import threading
from annotationlib import Format, get_annotations
from collections.abc import Callable, Iterator
from types import SimpleNamespace
from typing import Any, get_args, get_origin, get_type_hints

_unfreezing = threading.RLock()


def signature_of(function: Callable[..., Any]) -> inspect.Signature:
    """Does not evaluate annotations, which may name classes that are defined later."""
    return inspect.signature(function, annotation_format=Format.STRING)


def type_hints(function: Callable[..., Any]) -> dict[str, Any]:
    """Runs those imports under `if TYPE_CHECKING` that the annotations need. By now, their modules can be imported."""
    with contextlib.suppress(NameError):
        return get_type_hints(function, include_extras=True)
    return {name: evaluate_in(function, annotation) for name, annotation in _annotations_of(function).items()}


def return_annotation(function: Callable[..., Any]) -> Any:
    """It may still be a string."""
    return _annotations_of(getattr(function, "__func__", function)).get("return", Any)


def evaluate_in(function: Callable[..., Any] | None, annotation: Any) -> Any:
    namespace = dict(_globals_of(function))
    namespace |= {each.__name__: each for each in _type_params(function)}
    return _evaluate(annotation, namespace)


def names_for_fields(kind: Any) -> dict[str, Any]:
    """The names under `if TYPE_CHECKING` that the fields of a type need, such as those of a dataclass within it."""
    names: dict[str, Any] = {}
    pending = [kind]
    seen: set[type] = set()
    while pending:
        kind = pending.pop()
        pending += get_args(kind)
        for base in set(getattr(get_origin(kind) or kind, "__mro__", ())) - seen:
            seen.add(base)
            defined = getattr(sys.modules.get(base.__module__), "__dict__", {})
            if base.__module__.partition(".")[0] in ("builtins", "pydantic"):
                continue
            namespace = dict(defined)
            for annotation in _annotations_of(base).values():
                # Pydantic reports what stays undefined.
                with contextlib.suppress(NameError, TypeError):
                    pending.append(_evaluate(annotation, namespace))
            names |= {name: value for name, value in namespace.items() if name not in defined}
    return names


def _globals_of(function: Callable[..., Any] | None) -> dict[str, Any]:
    return {} if function is None else getattr(inspect.unwrap(function), "__globals__", {})


def _type_params(function: Callable[..., Any] | None) -> tuple[Any, ...]:
    """Those of the class that defines a method, and then its own. A string annotation has lost that scope."""
    name = getattr(function, "__qualname__", "").rpartition(".")[0]
    receiver = getattr(function, "__self__", None)
    classes = (receiver if isinstance(receiver, type) else type(receiver)).__mro__
    # A static method has no receiver.
    owner = next((each for each in classes if each.__qualname__ == name), _globals_of(function).get(name))
    return (*getattr(owner, "__type_params__", ()), *getattr(function, "__type_params__", ()))


def _annotations_of(owner: Any) -> dict[str, Any]:
    return get_annotations(owner, format=Format.FORWARDREF)


def _evaluate(annotation: Any, namespace: dict[str, Any]) -> Any:
    holder: Any = SimpleNamespace(__annotations__={"value": annotation})
    try:
        return _defining_names(lambda: get_type_hints(holder, namespace, {}, include_extras=True)["value"], namespace)
    except ImportError:
        return Any  # Only type checkers have this module.


def _defining_names(run: Callable[[], Any], namespace: dict[str, Any], tried: frozenset[object] = frozenset()) -> Any:
    """Repeats `run` after each name that it lacks. The definition of an alias may lack names too."""
    while True:
        try:
            return run()
        except NameError as error:
            statements = [] if error.name in tried else _definitions(error.name, namespace)
            if not statements:
                raise
            tried |= {error.name}
        code = compile(ast.Module(statements, []), "<TYPE_CHECKING>", "exec")
        _defining_names(functools.partial(exec, code, namespace), namespace, tried)


def _definitions(name: str | None, namespace: dict[str, Any]) -> list[ast.stmt]:
    """The statements under the module's `if TYPE_CHECKING` that define a name."""
    try:
        module = ast.parse(inspect.getsource(sys.modules[namespace["__name__"]]))
    except KeyError, OSError, TypeError:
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
def real_date_classes(function: Callable[..., Any] | None) -> Iterator[None]:
    """Pydantic cannot build a validator for dates while freezegun has replaced their classes."""
    freezegun = sys.modules.get("freezegun.api")
    if freezegun is None:
        yield
        return
    real = {id(freezegun.FakeDate): freezegun.real_date, id(freezegun.FakeDatetime): freezegun.real_datetime}
    with _unfreezing:
        namespaces = [vars(datetime), _globals_of(function)]
        fakes = [(each, name, fake) for each in namespaces for name, fake in list(each.items()) if id(fake) in real]
        for namespace, name, fake in fakes:
            namespace[name] = real[id(fake)]
        try:
            yield
        finally:
            for namespace, name, fake in fakes:
                namespace[name] = fake
