"""Compares the longest outage and the p99 latency of Stormglass with those of the independent client."""

from dataclasses import dataclass
from typing import Any

from case import Case
from habits import OF_CLIENTS
from oracle import availability
from oracle.record import Record

OUTAGE, P99 = "longest outage", "p99 latency"
LEAST_TOLERANCES = {OUTAGE: availability.OUTAGE_TOLERANCE_SECONDS, P99: availability.LATENCY_TOLERANCE_SECONDS}
# With these habits, the clients of Stormglass get another service than the independent client.
PRIVATE_HABITS = {*OF_CLIENTS, "rate-limit", "sessions", "stalled-harness", "waiting-watch"}


@dataclass(frozen=True)
class Figure:
    name: str
    reported_seconds: float
    measured_seconds: float

    @property
    def agrees(self) -> bool:
        tolerance = availability.tolerance(self.measured_seconds, LEAST_TOLERANCES[self.name])
        return abs(self.reported_seconds - self.measured_seconds) <= tolerance

    def __str__(self) -> str:
        return f"{self.name} {self.reported_seconds * 1000:.0f} ms, independently {self.measured_seconds * 1000:.0f} ms"


def reported_ms(results: dict[str, Any]) -> dict[str, float]:
    """The only place that reads figures from `results.json`. Every case declares `--max-outage` to get that figure."""
    limits = results.get("checkers", {}).get("limits", {}).get("details", {}).get("limits", [])
    measured = {entry["limit"]["kind"]: entry.get("due_ms") or entry["measured_ms"] for entry in limits}
    latency = results.get("stats", {}).get("all", {}).get("ok", {}).get("latency") or {}
    figures = {}
    if "max-outage" in measured:
        figures[OUTAGE] = measured["max-outage"] or 0
    if p99_ms := measured.get("max-latency") or results.get("due_p99_ms") or latency.get("p99_ms"):
        figures[P99] = p99_ms
    return figures


def compare(case: Case, results: dict[str, Any], record: Record) -> list[Figure]:
    """Returns nothing if the two sides had different connections or libraries to suffer from."""
    has_flawed_client = case.flaw is not None and case.flaw.role == "client"
    has_resets = any(fault.kind == "reset" and fault.role == "api" for fault in case.faults)
    if has_flawed_client or has_resets or PRIVATE_HABITS & set(case.habits):
        return []
    measured = {OUTAGE: availability.longest_outage(record), P99: availability.p99(record)}
    reported = reported_ms(results).items()
    return [Figure(name, ms / 1000, seconds) for name, ms in reported if (seconds := measured[name]) is not None]
