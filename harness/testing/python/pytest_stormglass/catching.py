"""Tells `except StormglassError` from `except Exception`. Python calls no hook for either, so this reads the source."""

from __future__ import annotations

import ast
import inspect
import linecache
from collections import ChainMap
from collections.abc import Iterator
from types import FrameType

# What `pytest.raises` calls its classes, in its arguments and in the object that it returns.
EXPECTED = ("expected_exceptions", "expected_exception")


def catches_exactly(frame: FrameType, line: int, kind: type[Exception]) -> bool:
    """Whether the innermost handler around this line that would catch `kind` also names it."""
    if frame.f_globals.get("__package__") == __package__:
        return False
    try:
        tree = ast.parse("".join(linecache.getlines(frame.f_code.co_filename, frame.f_globals)))
    except (SyntaxError, ValueError):
        return False
    for handler in _handlers(tree, line):
        classes = _classes(handler, frame)
        if kind in classes:
            return True
        if Exception in classes or BaseException in classes:
            return False
    return False


def _handlers(node: ast.AST, line: int) -> Iterator[ast.expr]:
    """Yields the expressions that say what is caught at this line, from the inside out."""
    for child in ast.iter_child_nodes(node):
        if _spans(child, line):
            yield from _handlers(child, line)
    if isinstance(node, (ast.With, ast.AsyncWith)):
        yield from (item.context_expr for item in reversed(node.items))
    elif isinstance(node, ast.Call):
        # This is the form `pytest.raises(StormglassError, storm.heal)`.
        yield node
    elif any(_spans(statement, line) for statement in _guarded(node)):
        for clause in getattr(node, "handlers", ()):
            if not isinstance(clause.body[-1], ast.Raise):
                yield clause.type or ast.Name("BaseException", ast.Load())


def _guarded(node: ast.AST) -> list[ast.stmt]:
    """Returns the body of a `try`. Python 3.9 has no class for one with `except*`."""
    return getattr(node, "body", []) if hasattr(node, "handlers") else []


def _spans(node: ast.AST, line: int) -> bool:
    return getattr(node, "lineno", line) <= line <= getattr(node, "end_lineno", line)


def _classes(node: ast.expr, frame: FrameType) -> list[type]:
    if isinstance(node, ast.Call):
        parts = node.args + [keyword.value for keyword in node.keywords if keyword.arg in EXPECTED]
        return [found for part in parts for found in _classes(part, frame)]
    if isinstance(node, ast.Tuple):
        return [found for part in node.elts for found in _classes(part, frame)]
    value = _look_up(node, frame)
    for name in EXPECTED:
        value = inspect.getattr_static(value, name, value)
    values = value if type(value) is tuple else (value,)
    return [found for found in values if type(found) is type]


def _look_up(node: ast.expr, frame: FrameType) -> object:
    """Runs none of the user's code."""
    if isinstance(node, ast.Attribute):
        return inspect.getattr_static(_look_up(node.value, frame), node.attr, None)
    if isinstance(node, ast.Name):
        return ChainMap(frame.f_locals, frame.f_globals, frame.f_builtins).get(node.id)
    return None
