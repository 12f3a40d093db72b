"""The values that calls return."""

from __future__ import annotations

from dataclasses import dataclass, field
from pathlib import Path

from .link import Json


@dataclass(frozen=True)
class Sentinel:
    """How to ask the Sentinels of Redis for the primary."""

    name: str
    addresses: list[str]
    user: str | None
    password: str | None = field(repr=False)


@dataclass(frozen=True)
class Endpoint:
    """Where the test's process reaches a node. It stays valid when the node restarts."""

    node: str
    address: str
    host: str
    port: int
    # It can have a password, and pytest prints the values of a failed assertion.
    url: str = field(repr=False)
    sentinel: Sentinel | None


@dataclass(frozen=True)
class Verdict:
    """The result of the background workload. It is true if it is valid."""

    valid: bool
    #: `valid`, `invalid`, `unknown` or `not recovered`.
    verdict: str
    anomaly: str | None
    text: str = field(repr=False)
    report: Path | None = field(repr=False)

    def __bool__(self) -> bool:
        return self.valid


def read_endpoint(result: Json) -> Endpoint:
    sentinel = None
    if found := result["sentinel"]:
        sentinel = Sentinel(found["name"], found["addresses"], found.get("user"), found.get("password"))
    return Endpoint(result["node"], result["address"], result["host"], result["port"], result["url"], sentinel)


def read_verdict(outcome: Json) -> Verdict:
    return Verdict(
        valid=outcome["verdict"] == "valid",
        verdict=outcome["verdict"],
        anomaly=outcome["anomaly"],
        text=outcome["text"],
        report=Path(outcome["report"]) if outcome["report"] else None,
    )
