"""Reads the setting `stormglass` of pytest's configuration."""

from __future__ import annotations

import re
import shlex
from dataclasses import dataclass
from typing import Any
from urllib.parse import unquote, urlsplit

import pytest

from .link import StormglassError
from .marker import (
    FIXTURE,
    KEYWORDS,
    STRICT,
    Marker,
    build_marker,
    check_pytest_version,
)
from .storm import Storm

KEYS = (*(key for key in KEYWORDS if key != "options"), "options.NAME", "env.NAME")
FIELDS = ("url", "address", "host", "port", "user", "password", "database")
PLACEHOLDER = re.compile(r"\{\{\s*(?:([^{}\s]+)\.)?([^{}\s]*)\s*\}\}")


@dataclass(frozen=True)
class Setting:
    #: It applies to the tests that have none.
    marker: Marker
    templates: dict[str, str]

    def variables(self, storm: Storm) -> dict[str, str]:
        def fill(placeholder: re.Match[str]) -> str:
            name, field = placeholder.groups()
            endpoint = storm.endpoint(name)
            url = urlsplit(endpoint.url)
            login = {"user": url.username, "password": url.password, "database": url.path[1:]}
            return unquote(login[field] or "") if field in login else str(getattr(endpoint, field))

        return {name: PLACEHOLDER.sub(fill, template) for name, template in self.templates.items()}


def read_setting(config: pytest.Config) -> Setting | None:
    lines = config.getini("stormglass")
    if not lines:
        return None
    check_pytest_version("it")
    given = {"strict": config.getini(STRICT), **_keywords(lines)}
    templates = given.pop("env")
    if not given.get("target"):
        raise StormglassError("the target is missing; add a line such as `target = postgres`")
    marker = build_marker(given, [config.rootpath])
    if templates and marker.scope != "session":
        raise StormglassError("the variables of `env` last for the whole session; remove `scope`")
    if templates and FIXTURE.search(marker.arguments[0]):
        raise StormglassError("`env` is set before any fixture runs; remove it, and read the URL from `session_storm`")
    for template in templates.values():
        for _, field in PLACEHOLDER.findall(template):
            if field not in FIELDS:
                raise StormglassError(f"unknown placeholder `{field}`; expected one of: {', '.join(FIELDS)}")
    return Setting(marker, templates)


def _keywords(lines: list[str]) -> dict[str, Any]:
    given: dict[str, Any] = {"env": {}, "options": {}}
    for line in lines:
        assignment = re.fullmatch(r"([\w.-]+)\s*=\s*(.*)", line.strip())
        key, text = assignment.groups() if assignment else ("target", line.strip())
        group, _, name = key.partition(".")
        if (f"{group}.NAME" if name else key) not in KEYS:
            raise StormglassError(f"unknown key `{key}`; expected one of: {', '.join(KEYS)}")
        # A text can have any separator in it, so each has a line of its own.
        if key == "log_ignore":
            given.setdefault(key, []).append(text)
            continue
        table = given[group] if name else given
        if (name or key) in table:
            raise StormglassError(f"`{key}` is given twice; write one `KEY = VALUE` for each key")
        table[name or key] = _value(key, text)
    return {"scope": "session", **given}


def _value(key: str, text: str) -> object:
    if key == "nodes":
        if not text.isdecimal():
            raise StormglassError(f"`nodes` must be a number, not `{text}`")
        return int(text)
    if key in ("keep", "strict"):
        if text.lower() not in ("true", "false"):
            raise StormglassError(f"`{key}` must be true or false, not `{text}`")
        return text.lower() == "true"
    try:
        return shlex.split(text) if key == "args" else text
    except ValueError as error:
        raise StormglassError(f"cannot split `args`: {error}") from None
