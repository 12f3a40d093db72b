"""Sets the application's variables, and remembers the values that they had."""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Mapping

#: Has the old and the new value of each variable. Workers inherit it together with the new values.
REPLACED = "STORMGLASS_REPLACED_ENV"


def original_environment() -> dict[str, str]:
    """The program gets this, so that `env:DATABASE_URL` means the real server and never another proxy."""
    variables = dict(os.environ)
    for name, (old, new) in json.loads(variables.pop(REPLACED, "{}")).items():
        if variables.get(name) != new:
            continue
        if old is None:
            del variables[name]
        else:
            variables[name] = old
    return variables


def export(values: Mapping[str, str]) -> Callable[[], None]:
    """Returns the function that undoes it."""
    original = original_environment()
    before = {name: os.environ.get(name) for name in (*values, REPLACED)}
    os.environ.update(values)
    os.environ[REPLACED] = json.dumps({name: (original.get(name), new) for name, new in values.items()})

    def undo() -> None:
        for name, value in before.items():
            if value is None:
                os.environ.pop(name, None)
            else:
                os.environ[name] = value

    return undo
