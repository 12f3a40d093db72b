"""Turns the marker `stormglass` into a command line."""

from __future__ import annotations

import os
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest

from .link import StormglassError

__tracebackhide__ = True

# From the narrowest to the widest.
SCOPES = ("function", "class", "module", "session")
STRICT = "stormglass_strict"
EXAMPLE = '@pytest.mark.stormglass("redis")'
FIXTURE = re.compile(r"(?<![^\s=])fixture:([^\W\d]\w*)(?!\S)")
ADDRESS = re.compile(r"\S+:\S+")
BUILT_IN = re.compile(r"([\w-]+=)?[a-z][a-z0-9-]*")
KEYWORDS: dict[str, tuple[tuple[type, ...], str]] = {
    "target": ((str, os.PathLike, list, tuple, Mapping), "a name, a path, or a list or dict of servers"),
    "scope": ((str,), "a string"),
    "workload": ((str, os.PathLike), "a name or a path"),
    "nodes": ((int,), "a number"),
    "faults": ((str, list, tuple), "a string or a list"),
    "options": ((Mapping,), "a dict"),
    "out": ((str, os.PathLike), "a path"),
    "keep": ((bool,), "True or False"),
    "strict": ((bool,), "True or False"),
    "log_ignore": ((list, tuple), "a list"),
    "args": ((list, tuple), "a list"),
}


@dataclass(frozen=True)
class Marker:
    """Tests with equal markers share a deployment within the scope."""

    arguments: tuple[str, ...]
    scope: str
    has_workload: bool


def check_pytest_version(subject: str) -> None:
    if getattr(pytest, "version_tuple", ())[:2] < (7, 2):
        raise StormglassError(f"{subject} needs pytest 7.2 or later, and this is {pytest.__version__}; upgrade it")


def read_marker(test: pytest.Item, default: Marker | None) -> Marker:
    check_pytest_version("the marker")
    mark = test.get_closest_marker("stormglass")
    if default and (mark is None or not (mark.args or mark.kwargs)):
        return default
    if mark is None:
        raise StormglassError(
            f"{test.name} has no target; add a marker such as {EXAMPLE}, "
            "or give all tests one with the setting `stormglass = redis` in pytest's configuration"
        )
    given = {"strict": test.config.getini(STRICT), **_keywords(mark)}
    return build_marker(given, [test.path.parent, test.config.rootpath])


def resolve_fixtures(marker: Marker, request: pytest.FixtureRequest) -> Marker:
    """Replaces each `fixture:NAME` in the target with the address that this fixture returns."""

    def address(found: re.Match[str]) -> str:
        return _address(request.getfixturevalue(found[1]), f"the value of the fixture `{found[1]}`")

    target, *flags = marker.arguments
    return replace(marker, arguments=(FIXTURE.sub(address, target), *flags))


def build_marker(given: Mapping[str, Any], bases: Sequence[Path]) -> Marker:
    scope = given.get("scope", "function")
    if scope not in SCOPES:
        raise StormglassError(f"unknown scope `{scope}`; expected one of: {', '.join(SCOPES)}")
    arguments = [_target(given["target"], bases)]
    if "workload" in given:
        arguments.append(f"--workload={_locate(given['workload'], bases)}")
    if "nodes" in given:
        arguments.append(f"--nodes={given['nodes']}")
    if faults := given.get("faults"):
        listed = faults if isinstance(faults, str) else ",".join(faults)
        arguments.append(f"--faults={listed}")
    for name, value in sorted(given.get("options", {}).items()):
        text = str(value).lower() if isinstance(value, bool) else value
        arguments.append(f"--opt={name}={text}")
    if "out" in given:
        arguments.append(f"--out={os.fspath(given['out'])}")
    if given.get("keep"):
        arguments.append("--keep")
    # Before version 8, pytest gives a list for a setting that is absent.
    if isinstance(strict := given.get("strict"), bool):
        arguments.append("--strict" if strict else "--strict=false")
    arguments.extend(f"--log-ignore={text}" for text in given.get("log_ignore", ()))
    arguments.extend(map(str, given.get("args", ())))
    return Marker(tuple(arguments), scope, has_workload="workload" in given)


def _keywords(mark: pytest.Mark) -> dict[str, Any]:
    given = {name: value for name, value in mark.kwargs.items() if value is not None}
    targets = [*mark.args, given["target"]] if "target" in given else mark.args
    if len(targets) != 1:
        raise StormglassError(f"the marker needs exactly one target, as in {EXAMPLE}")
    given["target"] = targets[0]
    for name, value in given.items():
        if name not in KEYWORDS:
            raise StormglassError(f"the marker has no keyword `{name}`; expected one of: {', '.join(KEYWORDS)}")
        types, expected = KEYWORDS[name]
        if not isinstance(value, types):
            raise StormglassError(f"the marker's `{name}` must be {expected}, not {type(value).__name__}")
    return given


def _target(given: str | os.PathLike[str] | Sequence[object] | Mapping[str, object], bases: Sequence[Path]) -> str:
    if isinstance(given, str) and "://" in given:
        return given
    if isinstance(given, (str, os.PathLike)):
        return _locate(given, bases)
    if not given:
        raise StormglassError("the target has no servers; give at least one built-in server, URL or HOST:PORT")
    if isinstance(given, Mapping):
        return " ".join(f"{name}={_server(where, f'the server `{name}`')}" for name, where in given.items())
    return " ".join(_server(where, "each server") for where in given)


def _server(where: object, subject: str) -> str:
    if isinstance(where, str) and BUILT_IN.fullmatch(where):
        return where
    return _address(where, subject, other_forms="a built-in server such as `postgres`, fixture:NAME, ")


def _address(where: object, subject: str, other_forms: str = "") -> str:
    # The value is not shown, because it can have a password.
    if not isinstance(where, str) or not ADDRESS.fullmatch(where):
        raise StormglassError(
            f"{subject} must be a string without spaces: {other_forms}a URL, HOST:PORT or env:VARIABLE"
        )
    return where


def _locate(name: str | os.PathLike[str], bases: Sequence[Path]) -> str:
    """Makes a path absolute, so that it does not matter where pytest was started."""
    # This is the rule of the command line: a directory called `redis` does not hide the built-in target.
    if isinstance(name, str):
        is_path = "/" in name or name in (".", "..") or name.endswith((".toml", ".yaml", ".yml"))
        if not is_path:
            return name
    candidates = list(dict.fromkeys(os.path.abspath(base / name) for base in bases))
    found = [path for path in candidates if os.path.exists(path)]
    if not found:
        raise StormglassError(f"cannot find `{name}`; looked for {' and '.join(candidates)}")
    if not Path(found[0]).samefile(found[-1]):
        raise StormglassError(
            f"`{name}` is ambiguous, because both {' and '.join(found)} exist; "
            f'give an absolute path, such as Path(__file__).parent / "{name}"'
        )
    return found[0]
