"""Says which exit codes are right for a run. It reads only the service's log, and does not know the drawn flaw.

README.md lists the events. Each rule yields findings. A finding is in doubt if the truth is near a limit, or if no
tester could have seen it; both answers are then right.
"""

import json
import math
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path
from typing import Any

VALID, INVALID, UNKNOWN, NOT_RECOVERED = 0, 1, 2, 3
FIRST_PROBE = 1_000_000_000
# How far a time may be from its limit and still count as near it.
MARGIN_SECONDS = 0.5
# A defect that is followed by less load than this may go unnoticed.
NOTICE_SECONDS = 1.0

Event = dict[str, Any]


@dataclass(frozen=True)
class Finding:
    code: int
    reason: str
    is_certain: bool = True


@dataclass(frozen=True)
class Truth:
    codes: frozenset[int]
    reason: str
    has_crash: bool = False


class Log:
    def __init__(self, events: list[Event]) -> None:
        self.plan = events[0]
        self.by_kind: dict[str, list[Event]] = defaultdict(list)
        self.by_job: dict[tuple[str, int], list[Event]] = defaultdict(list)
        for event in sorted(events[1:], key=lambda event: event["time"]):
            self.by_kind[event["event"]].append(event)
            if event.get("job") is not None:
                self.by_job[event["event"], event["job"]].append(event)
        requests = self.by_kind["asked"] + self.by_kind["answered"]
        self.end = max((event["time"] for event in requests), default=0)
        self.last_change = max((event["time"] for event in requests if event["job"] is not None), default=0)

    def during_run(self, kind: str) -> list[Event]:
        """Leaves out what the teardown caused."""
        return [event for event in self.by_kind[kind] if event["time"] < self.end]

    def jobs(self, kind: str) -> list[int]:
        return sorted({event["job"] for event in self.by_kind[kind] if event.get("job") is not None})

    def acknowledgements(self, job: int) -> list[Event]:
        return [event for event in self.by_job["answered", job] if event["outcome"] == "ok"]

    def effects(self, job: int) -> int:
        return max((event["count"] for event in self.by_job["effects", job]), default=0)

    def may_have_unlogged_effect(self, job: int) -> bool:
        tried = self.by_job["applying", job]
        counted = self.by_job["effects", job]
        return bool(tried) and (not counted or counted[-1]["time"] < tried[-1]["time"])

    def is_reported_done(self, job: int) -> bool:
        return any(event["outcome"] == "done" for event in self.by_job["ended", job])

    def is_followed_by_load(self, event: Event) -> bool:
        return bool(event["time"] + NOTICE_SECONDS < self.last_change)

    def next_of_node(self, kind: str, event: Event) -> float:
        """Returns the time of the node's next event of this kind, or infinity."""
        later = (other for other in self.during_run(kind) if other["time"] > event["time"])
        return next((other["time"] for other in later if other["node"] == event["node"]), math.inf)


def lost_jobs(log: Log) -> Iterator[Finding]:
    """A job that is still in the queue is late, and not lost."""
    if log.plan["promise"] == "at-most-once":
        return
    for job in log.jobs("removed"):
        if not log.acknowledgements(job):
            continue
        if log.effects(job) == 0:
            is_certain = not log.may_have_unlogged_effect(job)
            yield Finding(INVALID, f"job {job} was acknowledged, and removed without an effect", is_certain)
        elif not any(event["outcome"] != "failed" for event in log.by_job["ended", job]):
            yield Finding(INVALID, f"job {job} had its effect, but was removed unfinished", is_certain=False)
    for job in log.jobs("hidden"):
        if log.acknowledgements(job):
            yield Finding(INVALID, f"element {job} was acknowledged, and reads omit it")


def blocked_jobs(log: Log) -> Iterator[Finding]:
    """A job that a dead worker holds never finishes. That worker is a finding of its own."""
    if log.plan["promise"] == "at-most-once":
        return
    waiting = [job for job in log.jobs("accepted") if not log.by_job["removed", job]]
    for event in log.during_run("stuck") + log.during_run("crash"):
        is_dead = event["role"] == "worker" and log.next_of_node("ended", event) == math.inf
        # A job that other workers have passed is in the list of the dead one, perhaps after a lost reply.
        latest = max(log.jobs("removed"), default=0)
        kept = [job for job in waiting if job == event.get("job") or (is_dead and job < latest)]
        for job in kept:
            is_missing = bool(log.acknowledgements(job)) and not log.by_job["applying", job]
            is_certain = is_missing and is_dead and event["event"] == "stuck" and job < FIRST_PROBE
            yield Finding(INVALID, f"{event['node']} keeps job {job} for ever", is_certain)


def repeated_jobs(log: Log) -> Iterator[Finding]:
    promise = log.plan["promise"]
    for job in log.jobs("beginning"):
        if promise in ("one-effect", "at-most-once") and log.effects(job) > 1:
            yield Finding(INVALID, f"job {job} had {log.effects(job)} effects")
        if promise == "at-most-once" and len(log.by_job["beginning", job]) > 1:
            yield Finding(INVALID, f"job {job} started twice", len(log.by_job["began", job]) > 1)
        if log.plan["is_exclusive"] and has_overlap(log, job):
            yield Finding(INVALID, f"two workers ran job {job} at once", is_certain=False)


def has_overlap(log: Log, job: int) -> bool:
    """An attempt that was skipped or that died is no overlap."""
    spans = []
    for end in log.by_job["ending", job]:
        starts = [event for event in log.by_job["beginning", job] if event["node"] == end["node"]]
        if end["outcome"] != "skipped":
            began = max(event["time"] for event in starts if event["time"] < end["time"])
            spans.append((began, min(log.next_of_node("ended", end), log.end)))
    spans.sort()
    return any(later[0] < earlier[1] for earlier, later in pairwise(spans))


def unexpected_jobs(log: Log) -> Iterator[Finding]:
    for job in log.jobs("beginning"):
        refusals = [event for event in log.by_job["answered", job] if event["outcome"] == "fail"]
        if len(refusals) == len(log.by_job["asked", job]):
            is_certain = any(log.is_followed_by_load(event) for event in log.by_job["effects", job])
            yield Finding(INVALID, f"job {job} ran, but was refused or never submitted", is_certain)


def late_jobs(log: Log) -> Iterator[Finding]:
    deadline = log.plan["deadline"]
    for job in log.jobs("ending") if deadline else ():
        ends = [event["time"] for event in log.by_job["ending", job] if event["outcome"] != "failed"]
        if ends and log.acknowledgements(job):
            seconds = ends[0] - log.acknowledgements(job)[0]["time"]
            if seconds > deadline - MARGIN_SECONDS:
                yield Finding(INVALID, f"job {job} took {seconds:.1f} s", seconds > deadline + MARGIN_SECONDS)


def unproven_jobs(log: Log) -> Iterator[Finding]:
    if log.plan["workload"] != "jobs" or log.plan["lists_effects"]:
        return
    for job in log.jobs("ending"):
        is_skipped = any(event["outcome"] == "skipped" for event in log.by_job["ending", job])
        if is_skipped and not log.is_reported_done(job):
            yield Finding(UNKNOWN, f"only a skip finished job {job}, and no client lists effects", is_certain=False)


def stuck_parts(log: Log) -> Iterator[Finding]:
    for event in log.during_run("stuck"):
        reason = f"{event['node']} became stuck for good (cause: {event['cause']})"
        yield Finding(NOT_RECOVERED, reason, event["cause"] == "upgrade" or must_be_noticed(log, event))


def must_be_noticed(log: Log, stuck: Event) -> bool:
    if not log.is_followed_by_load(stuck):
        return False
    # The application keeps its library object, whatever a tester does.
    if stuck["role"] == "client":
        return True
    together = [stuck]
    if stuck["role"] == "worker" and log.plan["workload"] == "set":
        # Clients see only whether any worker works.
        earlier = [event for event in log.during_run("stuck") if event["time"] <= stuck["time"]]
        together = [event for event in earlier if log.next_of_node("started", event) > stuck["time"]]
        if len(together) < log.plan["workers"]:
            return False
    elif stuck["role"] == "worker":
        has_worked = any(e["node"] == stuck["node"] and e["time"] < stuck["time"] for e in log.by_kind["began"])
        if not has_worked:
            return False
    is_restarted = any(log.next_of_node("started", event) < math.inf for event in together)
    # Only drawn faults that never overlap leave time to judge each of them before the next one restarts the process.
    return not is_restarted or (log.plan["judges_each_fault"] and stuck["cause"] == "fault")


def crashes(log: Log) -> Iterator[Finding]:
    all_crashes = log.during_run("crash")
    for event in all_crashes:
        is_violation = event["is_logged"] and log.plan["fails_on_log_errors"]
        is_certain = log.is_followed_by_load(event)
        yield Finding(INVALID if is_violation else UNKNOWN, f"{event['node']} crashed", is_certain)
        if len(all_crashes) > 1 or event.get("is_final") or log.next_of_node("started", event) == math.inf:
            yield Finding(NOT_RECOVERED, f"{event['node']} does not stay up", is_certain=False)
    for event in log.by_kind["mistake"] if log.plan["fails_on_log_errors"] else ():
        yield Finding(INVALID, f"{event['node']} logged a KeyError", log.is_followed_by_load(event))


def gaps(requests: list[Event]) -> Iterator[tuple[float, float]]:
    """Yields the least and the most seconds that each time without a success can be said to last."""
    last_success = min((event["began"] for event in requests), default=0)
    failed: list[Event] = []
    # The server of the last success might still serve, until a request to it fails.
    unasked = None
    for event in requests:
        if event["outcome"] != "ok":
            failed.append(event)
            first_attempt = max(failed[0]["began"], last_success)
            if event["server"] == unasked:
                unasked = None
            least = 0 if unasked else event["time"] - first_attempt
            yield least, event["time"] - last_success
            continue
        yield 0, event["time"] - (last_success if failed else event["began"])
        last_success = event["time"]
        unasked = event["server"]
        failed = []


def outages(log: Log) -> Iterator[Finding]:
    limit = log.plan["max_outage"]
    if limit is None:
        return
    changes = [event for event in log.by_kind["answered"] if event["job"] is not None]
    reads = [event for event in log.by_kind["answered"] if event["job"] is None]
    for least, most in (*gaps(changes), *gaps(reads)):
        if most > limit - MARGIN_SECONDS:
            is_certain = least > limit + MARGIN_SECONDS
            yield Finding(INVALID, f"no request succeeded for {least:.1f} to {most:.1f} s", is_certain)


def slow_requests(log: Log) -> Iterator[Finding]:
    """The log does not say where the load ends, so the percentile is known only within a few requests."""
    limit = log.plan["max_p99"]
    if limit is None:
        return
    load = [e for e in log.by_kind["answered"] if e["time"] <= log.last_change and (e["job"] or 0) < FIRST_PROBE]
    slow = [e for e in load if e["outcome"] == "ok" and e["time"] - e["began"] > 1.25 * limit]
    near = [e for e in load if e["time"] - e["began"] > 0.75 * limit]
    if near:
        is_certain = len(slow) > len(load) / 100 + 3
        yield Finding(INVALID, f"{len(slow)} of {len(load)} requests were well above {limit} s", is_certain)


def needed_roles(log: Log) -> Iterator[Finding]:
    refusals = [event["time"] for event in log.during_run("refused") if event["without"] == log.plan["serves_without"]]
    successes = [event["time"] for event in log.by_kind["answered"] if event["outcome"] == "ok"]
    for first in refusals:
        served_again = next((time for time in successes if time > first), math.inf)
        seconds = max(time for time in refusals if time < served_again) - first
        yield Finding(INVALID, f"every request was refused for {seconds:.1f} s without the cache", seconds > 1)


RULES = (
    lost_jobs,
    blocked_jobs,
    repeated_jobs,
    unexpected_jobs,
    late_jobs,
    unproven_jobs,
    stuck_parts,
    crashes,
    outages,
    slow_requests,
    needed_roles,
)


def judge(events: list[Event]) -> Truth:
    log = Log(events)
    findings = [finding for rule in RULES for finding in rule(log)]
    certain = [finding for finding in findings if finding.is_certain]
    codes = {finding.code for finding in findings}
    if not certain:
        codes.add(VALID)
    if any(finding.code != UNKNOWN for finding in certain):
        codes.discard(UNKNOWN)
    if certain:
        reason = certain[0].reason
    elif findings:
        reason = f"in doubt: {findings[0].reason}"
    else:
        reason = "the service kept every promise"
    return Truth(frozenset(codes), reason, has_crash=bool(log.by_kind["crash"]) or has_failed_upgrade(log))


def has_failed_upgrade(log: Log) -> bool:
    return any(event["cause"] == "upgrade" for event in log.by_kind["stuck"])


def read(path: Path) -> list[Event]:
    return [json.loads(line) for line in path.read_text().splitlines()]
