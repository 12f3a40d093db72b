"""Does everything work again?

A part logs `broken` when it knows that only a restart can repair it. The independent client shows what users met.
"""

import math
from collections import defaultdict
from collections.abc import Iterator

from oracle.availability import Gap, gaps, is_served
from oracle.harm import NEAR_LIMIT, NOT_RECOVERED, OUT_OF_REACH, UNKNOWN, Harm
from oracle.record import Event, Record

MARGIN_SECONDS = 1.0
# So many failures of the independent client show that requests meet a broken part.
FAILURES = 3


def harms(record: Record) -> Iterator[Harm]:
    for broken in record.all("broken"):
        codes = (NOT_RECOVERED, UNKNOWN) if broken.get("has_exited") else (NOT_RECOVERED,)
        doubt = doubt_of(broken, record) if is_in_reach(broken, record) else OUT_OF_REACH
        yield Harm(f"{broken['node']} stopped working for good", codes, doubt)
    yield from unserved_operations(record)


def is_in_reach(broken: Event, record: Record) -> bool:
    match broken["role"]:
        case "client":
            return record.plan.reconnects
        case "worker":
            # In a set, no request shows which worker is idle, unless all are.
            return record.plan.workload == "jobs" or is_last_worker(broken, record)
    probes = [probe for probe in record.all("probed") if probe["node"] == broken["node"]]
    since = [probe for probe in probes if broken["time"] < probe["sent"] and probe["time"] < record.timeline.end]
    return sum(not is_served(probe) for probe in since) >= FAILURES


def is_last_worker(broken: Event, record: Record) -> bool:
    """Returns whether an element was added while this worker and all others had stopped."""
    restart = restart_after(broken, record) or math.inf
    added = [call.began for call in record.calls("add") if call.outcome == "ok"]
    since = [time for time in added if broken["time"] < time < restart]
    return bool(since) and len(stopped_workers(record, max(since))) == record.plan.workers


def restart_after(event: Event, record: Record) -> float | None:
    starts = (start for start in record.all("started") if start["node"] == event["node"])
    return next((start["time"] for start in starts if start["time"] > event["time"]), None)


def doubt_of(broken: Event, record: Record) -> str | None:
    """Only a restart that the user requested can hide a broken part. Any other one is help from the tester."""
    if broken["time"] > record.timeline.final_reads:
        return OUT_OF_REACH
    restart = restart_after(broken, record)
    # A rollback does not make an upgrade work.
    if restart is None or broken.get("is_new_version") or broken["role"] not in record.plan.restarted_roles:
        return None
    calm_seconds = record.timeline.longest_calm(broken["time"], restart)
    return None if calm_seconds > record.plan.recovery_limit + MARGIN_SECONDS else OUT_OF_REACH


def stopped_workers(record: Record, time: float) -> set[str]:
    broken = (event for event in record.all("broken") if event["role"] == "worker" and event["time"] < time)
    return {event["node"] for event in broken if time < (restart_after(event, record) or math.inf)}


def unserved_operations(record: Record) -> Iterator[Harm]:
    """Finds a node that fails one operation for the recovery limit, whether or not the node knows it."""
    series: dict[tuple[str, str], list[Event]] = defaultdict(list)
    for probe in record.all("probed"):
        # A standby's refusal sends the user to its successor. If there is none, all nodes together show that.
        series[probe["node"], probe["operation"]].append(probe | {"status": 200} if probe.get("is_standby") else probe)
        series["the service", probe["operation"]].append(probe)
    for (node, operation), probes in series.items():
        for gap in gaps(probes, record):
            yield from judge_gap(f"{node} served no {operation}", gap, record)
        if fails_past_the_limit(probes, record):
            yield Harm(f"{node} still failed most {operation}s after the limit", (NOT_RECOVERED,), NEAR_LIMIT)


def fails_past_the_limit(probes: list[Event], record: Record) -> bool:
    """A success now and then ends a gap, but does not serve the users."""
    healed = max((fault.ended for fault in record.timeline.faults), default=record.timeline.load)
    late = [probe for probe in probes if healed + record.plan.recovery_limit < probe["due"] < record.timeline.final_reads]
    return len(late) >= FAILURES and 2 * sum(map(is_served, late)) < len(late)


def judge_gap(text: str, gap: Gap, record: Record) -> Iterator[Harm]:
    seconds = record.timeline.longest_calm(gap.began, gap.ended)
    limit = record.plan.recovery_limit
    if seconds > limit - MARGIN_SECONDS:
        is_certain = seconds - gap.stalled_seconds > limit + MARGIN_SECONDS
        yield Harm(f"{text} for {seconds:.1f} s without a fault", (NOT_RECOVERED,), None if is_certain else NEAR_LIMIT)
