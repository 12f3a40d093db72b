"""How long were users not served, and how long did they wait? The independent client has measured both."""

import math
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import pairwise

from oracle.harm import INVALID, NEAR_LIMIT, UNCERTAIN, Harm
from oracle.record import Event, FaultSpan, Record

PACE_SECONDS = 0.05
READS = ("read", "elements")
# A declined order and a `cas` that does not match are answers.
SERVED = (200, 409, 412)
# Two clients that measure well may differ by this share, or by these times.
TOLERANCE = 0.1
OUTAGE_TOLERANCE_SECONDS = 0.2
LATENCY_TOLERANCE_SECONDS = 0.02
# If this share of the requests is slow, even a sample of 60 has a slow p99.
SLOW_SHARE = 0.05
# The service has stopped if it serves nothing for this long, and for most of the fault.
STOP_SECONDS = 1.0


@dataclass(frozen=True)
class Gap:
    """A period without a success. For `stalled_seconds` of it, the machine did not run the independent client."""

    began: float
    ended: float
    stalled_seconds: float

    @property
    def seconds(self) -> float:
        return max(0, self.ended - self.began - PACE_SECONDS)

    def seconds_during(self, fault: FaultSpan) -> float:
        return min(self.ended, fault.ended) - max(self.began, fault.began)


def harms(record: Record) -> Iterator[Harm]:
    if record.plan.max_outage is not None:
        yield from long_outages(record, record.plan.max_outage)
    if record.plan.max_p99 is not None:
        yield from slow_requests(record, record.plan.max_p99)
    for fault in record.timeline.faults:
        if (role := record.plan.serves_without) and fault.nodes and all(role in node for node in fault.nodes):
            yield from stops_during(fault, record)


def is_served(probe: Event) -> bool:
    return probe["status"] in SERVED


def gaps(probes: list[Event], record: Record) -> list[Gap]:
    """Returns the periods from the start of the load in which requests were due and none succeeded."""
    timeline = record.timeline
    successes = [probe["time"] for probe in probes if is_served(probe) and timeline.load < probe["time"] < timeline.end]
    spans = pairwise([timeline.load, *sorted(successes), timeline.end] if probes else [])
    late = [probe for probe in probes if probe["sent"] - probe["due"] > PACE_SECONDS]
    return [Gap(began, ended, stalled_seconds(late, began, ended)) for began, ended in spans]


def stalled_seconds(late: list[Event], began: float, ended: float) -> float:
    if ended - began < 2 * PACE_SECONDS:
        return 0
    total = 0.0
    for probe in sorted(late, key=lambda probe: probe["due"]):
        until = min(probe["sent"], ended)
        total += max(0, until - max(probe["due"], began))
        began = max(began, until)
    return total


def outages(record: Record, node: str | None = None) -> list[Gap]:
    """Returns the periods without a successful change, and those without a read: at this node, or at any."""
    probes = [probe for probe in record.all("probed") if node in (None, probe["node"])]
    reads = [probe for probe in probes if probe["operation"] in READS]
    changes = [probe for probe in probes if probe["operation"] not in READS]
    return gaps(reads, record) + gaps(changes, record)


def longest_outage(record: Record) -> float | None:
    """Returns nothing if the longest one had not ended when the run did."""
    of_load = (gap for gap in outages(record) if gap.began < record.timeline.load_end)
    longest = max(of_load, key=lambda gap: gap.seconds, default=None)
    return longest.seconds if longest and longest.ended < record.timeline.end else None


def tolerance(seconds: float, least: float) -> float:
    return max(TOLERANCE * seconds, least)


def long_outages(record: Record, limit: float) -> Iterator[Harm]:
    margin = tolerance(limit, OUTAGE_TOLERANCE_SECONDS)
    for gap in outages(record):
        if gap.seconds > limit - margin:
            is_certain = gap.seconds - gap.stalled_seconds > limit + margin and gap.began < record.timeline.load_end
            yield Harm(f"users were not served for {gap.seconds:.1f} s", (INVALID,), None if is_certain else NEAR_LIMIT)
    # The users of a broken library, or of a broken share of the API, can wait longer than the independent client.
    has_failed_part = any(event["role"] != "worker" for event in record.all("broken") + record.all("crash"))
    if has_failed_part and longest_wait_of_clients(record) > limit - margin:
        yield Harm("a part failed, and its users had an outage", (INVALID,), UNCERTAIN)


def longest_wait_of_clients(record: Record) -> float:
    """Returns the longest time in which no client of Stormglass had a successful change, or none a read."""
    timeline = record.timeline
    successes = [call for call in record.all("answered") if call["outcome"] == "ok" and call["time"] > timeline.load]
    longest = 0.0
    for is_read in {probe["operation"] in READS for probe in record.all("probed")}:
        times = [call["time"] for call in successes if (call["operation"] in READS) == is_read]
        spans = pairwise([timeline.load, *times, timeline.final_reads])
        longest = max(longest, *(ended - began for began, ended in spans))
    return longest


def probes_of_load(record: Record) -> list[Event]:
    return [probe for probe in record.all("probed") if record.timeline.load <= probe["due"] < record.timeline.load_end]


def percentile(values: list[float], share: float) -> float:
    return sorted(values)[math.ceil(share * len(values)) - 1] if values else 0


def p99(record: Record) -> float:
    """Counts each request of the load from the time at which it was due, whatever its outcome."""
    return percentile([probe["time"] - probe["due"] for probe in probes_of_load(record)], 0.99)


def slow_requests(record: Record, limit: float) -> Iterator[Harm]:
    margin = tolerance(limit, LATENCY_TOLERANCE_SECONDS)
    probes = probes_of_load(record)
    stalls = [probe for probe in probes if probe["sent"] - probe["due"] > PACE_SECONDS]
    waits = [p["time"] - p["sent"] - stalled_seconds(stalls, p["sent"], p["time"]) for p in probes]
    if percentile(waits, 1 - SLOW_SHARE) > limit + margin:
        yield Harm(f"the p99 latency was {p99(record) * 1000:.0f} ms", (INVALID,))
        return
    # In a small sample, the slowest request is the p99.
    calls = [call for call in record.all("answered") if call["operation"] != "watch"]
    calls = [call for call in calls if not record.meets_stall(call["began"], call["time"])]
    latencies = [probe["time"] - probe["due"] for probe in probes] + [call["time"] - call["began"] for call in calls]
    if max(latencies, default=0) > limit - margin:
        yield Harm(f"a few requests took up to {max(latencies) * 1000:.0f} ms", (INVALID,), NEAR_LIMIT)
    elif any(event["role"] != "worker" for event in record.all("broken")):
        yield Harm("a part failed, so some calls may never have returned", (INVALID,), UNCERTAIN)


def stops_during(fault: FaultSpan, record: Record) -> Iterator[Harm]:
    others = [other for other in record.timeline.faults if other is not fault]
    for gap in outages(record):
        seconds = gap.seconds_during(fault)
        if seconds < STOP_SECONDS / 2:
            continue
        has_other_cause = any(other.began < fault.ended and other.ended > gap.began - STOP_SECONDS for other in others)
        is_stop = seconds - gap.stalled_seconds > max(STOP_SECONDS, (fault.ended - fault.began) / 2)
        is_certain = is_stop and not has_other_cause and gap.began > fault.began - STOP_SECONDS / 2
        text = f"users were not served for {seconds:.1f} s without the {record.plan.serves_without}"
        yield Harm(text, (INVALID,), None if is_certain else NEAR_LIMIT)
    # The promise does not say whether each node must serve. A standby refuses changes in any case.
    standbys = {probe["node"] for probe in record.all("probed") if probe.get("is_standby")}
    for node in {probe["node"] for probe in record.all("probed")} - standbys:
        new_gaps = (gap for gap in outages(record, node) if gap.began > fault.began - STOP_SECONDS / 2)
        if any(gap.seconds_during(fault) > STOP_SECONDS for gap in new_gaps):
            yield Harm(f"{node} stopped without the {record.plan.serves_without}", (INVALID,), UNCERTAIN)
