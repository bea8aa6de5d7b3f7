"""Finds the positional arguments that decorators supply, by reading their source."""

from __future__ import annotations

import ast
import functools
import inspect
import textwrap
from collections.abc import Callable
from typing import Any


@functools.cache
def supplied_positions(function: Callable[..., Any]) -> tuple[int, ...] | None:
    """The indexes at which the decorators insert an argument, in the order of insertion. None if that is not known."""
    if not hasattr(function, "__wrapped__"):
        return ()
    try:
        outer = _inserted_by(function)
    except AttributeError, OSError, SyntaxError, TypeError, ValueError:
        return None
    inner = supplied_positions(function.__wrapped__)
    return None if outer is None or inner is None else outer + inner


def _inserted_by(wrapper: Any) -> tuple[int, ...] | None:
    tree = ast.parse(textwrap.dedent(inspect.getsource(wrapper.__code__))).body[0]
    if not isinstance(tree, ast.FunctionDef | ast.AsyncFunctionDef):
        return None
    own = [each.arg for each in (*tree.args.posonlyargs, *tree.args.args)]
    if rest := tree.args.vararg:
        own.append(f"*{rest.arg}")
    cells = zip(wrapper.__code__.co_freevars, wrapper.__closure__, strict=True)
    names = {name for name, cell in cells if cell.cell_contents is wrapper.__wrapped__}
    found = set()
    for node in ast.walk(tree):
        if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store) and f"*{node.id}" in own:
            return None
        if isinstance(node, ast.Call) and ast.unparse(node.func) in names:
            found.add(_inserted(own, [ast.unparse(each) for each in node.args]))
    return found.pop() if len(found) == 1 else None


def _inserted(own: list[str], passed: list[str]) -> tuple[int, ...] | None:
    """An argument after the wrapper's own shifts none of them."""
    if not own or [each for each in passed if each in own or each.startswith("*")] != own:
        return None
    return tuple(index for index in range(passed.index(own[-1])) if passed[index] not in own)
