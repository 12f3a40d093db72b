"""What the oracle reads: the plan, the log, and the times of the run's phases and faults."""

import json
import math
from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

Event = dict[str, Any]
# The helper stops waiting after 2.7 s, so Stormglass may not have seen a later answer.
HEARD_SECONDS = 2.5


@dataclass(frozen=True)
class Plan:
    """The first line of the log: what the user declared. It says nothing about flaws or habits."""

    workload: str
    promise: str | None = None
    workers: int = 0
    lists_effects: bool = False
    reconnects: bool = False
    is_exclusive: bool = False
    fails_on_log_errors: bool = False
    recovery_limit: float = 5
    deadline: float | None = None
    max_outage: float | None = None
    max_p99: float | None = None
    serves_without: str | None = None
    # The roles whose processes the requested faults restart.
    restarted_roles: Sequence[str] = ()
    # The Unix time at time 0 of the log.
    unix_offset: float = 0


@dataclass(frozen=True)
class FaultSpan:
    began: float
    ended: float
    nodes: Sequence[str]


@dataclass(frozen=True)
class Timeline:
    """When Stormglass did what, on the clock of the log. After `end`, it takes the service down."""

    load: float
    load_end: float
    final_reads: float
    end: float
    faults: Sequence[FaultSpan] = ()

    def longest_calm(self, began: float, ended: float) -> float:
        """Returns the length of the longest part of this period without a fault."""
        longest = 0.0
        for fault in sorted(self.faults, key=lambda fault: fault.began):
            longest = max(longest, min(fault.began, ended) - began)
            began = max(began, fault.ended)
        return max(longest, ended - began)


@dataclass(frozen=True)
class Call:
    """A call of one of Stormglass's clients. If its outcome is unknown, it can take effect at any later time."""

    operation: str
    arguments: list[Any]
    outcome: str
    value: Any
    server: str
    began: float
    ended: float


@dataclass
class Record:
    plan: Plan
    timeline: Timeline
    events: list[Event]
    by_name: dict[str, list[Event]] = field(init=False)

    def __post_init__(self) -> None:
        self.by_name = defaultdict(list)
        for event in sorted(self.events, key=lambda event: event["time"]):
            self.by_name[event["event"]].append(event)
        self.by_name["probed"] = [self.without_stall(probe) for probe in self.all("probed")]

    def without_stall(self, probe: Event) -> Event:
        """A request that the tester's own stall delayed says nothing against the service."""
        if not self.meets_stall(probe["due"], probe["time"]):
            return probe
        return probe | {"time": probe["due"], "sent": probe["due"], "status": 200}

    def meets_stall(self, began: float, ended: float) -> bool:
        return any(began < stall["time"] and stall["began"] < ended for stall in self.all("stalled"))

    def all(self, name: str) -> list[Event]:
        return self.by_name[name]

    def calls(self, *operations: str) -> list[Call]:
        # The answer replaces the request.
        latest = {(event["node"], event["began"]): event for event in self.all("asked") + self.all("answered")}
        return [as_call(event) for event in latest.values() if event["operation"] in operations]


def as_call(event: Event) -> Call:
    outcome = event.get("outcome", "info") if event["time"] - event["began"] < HEARD_SECONDS else "info"
    ended = math.inf if outcome == "info" else event["time"]
    value = event.get("value")
    return Call(event["operation"], event["arguments"], outcome, value, event["server"], event["began"], ended)


def read(log: Path, history: Path) -> Record:
    first, *events = lines_of(log)
    del first["event"]
    plan = Plan(**first)
    return Record(plan, timeline(lines_of(history) if history.exists() else [], plan.unix_offset), events)


def lines_of(path: Path) -> list[Event]:
    """Leaves out a last line that is incomplete."""
    return [json.loads(line) for line in path.read_text().split("\n")[:-1]]


def timeline(history: Iterable[Event], unix_offset: float) -> Timeline:
    """Takes only the times of phases and faults from the history, and none of its operations or conclusions."""
    zero = now = 0.0
    phases: dict[str, float] = {}
    installed: dict[int, tuple[float, list[str]]] = {}
    faults = []
    for event in history:
        if event["process"] != "nemesis" or not isinstance(value := event.get("value"), dict):
            continue
        if event["f"] == "wall-clock":
            zero = value["unix_ms"] / 1000 - unix_offset
        now = zero + event["time"] / 1e9
        if event["f"] == "phase":
            phases.setdefault(value["phase"], now)
        elif event["f"] == "proof":
            # The run ends early, and may pause the servers first.
            phases.setdefault("done", now)
        elif value.get("action") == "install" and event.get("outcome") != "skipped":
            began = zero + value["began"] / 1e9 if "began" in value else now
            installed[value["id"]] = (began, value.get("nodes", []))
        elif value.get("action") == "heal" and value.get("id") in installed:
            began, nodes = installed.pop(value["id"])
            faults.append(FaultSpan(began, now, nodes))
    end = phases.get("done", now)
    final_reads = min(end, phases.get("final-reads", end))
    load_end = min(final_reads, phases.get("heal", end))
    healed = phases.get("recovery", end)
    faults += [FaultSpan(began, max(began, healed), nodes) for began, nodes in installed.values()]
    return Timeline(phases.get("load", end), load_end, final_reads, end, faults)
