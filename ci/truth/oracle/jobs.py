"""Was a job lost, doubled, invented or late? An element of a set is a job that has had its effect."""

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import combinations

from oracle import recovery
from oracle.harm import (
    INVALID,
    NEAR_LIMIT,
    NOT_RECOVERED,
    OUT_OF_REACH,
    UNCERTAIN,
    Harm,
)
from oracle.record import Call, Event, Record

DEADLINE_MARGIN_SECONDS = 0.3
# So many of the last jobs show whether the service still does jobs.
LAST_JOBS = 10
# A job that the service holds and never finishes is lost to its user, and also shows a part that does not work.
STUCK = (INVALID, NOT_RECOVERED)


@dataclass
class Job:
    number: int = 0
    submissions: list[Call] = field(default_factory=list)
    events: list[Event] = field(default_factory=list)

    def all(self, name: str) -> list[Event]:
        return [event for event in self.events if event["event"] == name]

    @property
    def acknowledged_at(self) -> float | None:
        return min((call.ended for call in self.submissions if call.outcome == "ok"), default=None)

    @property
    def effects(self) -> int:
        return max((event["count"] for event in self.all("effects")), default=0)

    @property
    def may_have_unlogged_effect(self) -> bool:
        """A kill or a lost reply can fall between an effect and its line."""
        steps = [event["event"] for event in self.events if event["event"] in ("applying", "effects")]
        return steps[-1:] == ["applying"]

    @property
    def is_reported_done(self) -> bool:
        return any(event["outcome"] != "failed" for event in self.all("ending"))


def harms(record: Record) -> Iterator[Harm]:
    jobs: dict[int, Job] = defaultdict(Job)
    for call in record.calls("submit", "add"):
        jobs[call.arguments[0]].submissions.append(call)
    for event in sorted(record.events, key=lambda event: event["time"]):
        if event.get("job") is not None:
            jobs[event["job"]].events.append(event)
    for number, job in jobs.items():
        job.number = number
        for question in (unexpected, unfinished, doubled, late, concurrent):
            yield from question(job, record)
    yield from hidden_elements(jobs, record)
    yield from stopped_delivery(jobs, record)
    yield from idle_workers(record)


def sees_effects(record: Record) -> bool:
    return record.plan.workload == "set" or record.plan.lists_effects


def unexpected(job: Job, record: Record) -> Iterator[Harm]:
    if any(call.outcome != "fail" for call in job.submissions) or not job.events:
        return
    signs = job.all("effects" if record.plan.workload == "set" else "began")
    is_in_reach = any(event["time"] < record.timeline.final_reads for event in signs)
    text = f"job {job.number} was queued, although it was refused or never submitted"
    yield Harm(text, (INVALID,), None if is_in_reach else OUT_OF_REACH)


def unfinished(job: Job, record: Record) -> Iterator[Harm]:
    """A job that waits in the queue of working workers has suffered no harm."""
    if job.acknowledged_at is None or record.plan.promise == "at-most-once":
        return
    stranded = job.all("stranded")
    if stranded and not any(event["time"] < stranded[0]["time"] for event in job.all("effects")):
        # Another submission of the job can still finish it.
        doubt = UNCERTAIN if len(job.all("accepted")) > 1 else recovery.doubt_of(stranded[-1], record)
        yield Harm(f"job {job.number} waited for a restart", STUCK, doubt)
    if job.effects:
        return
    doubt = UNCERTAIN if job.may_have_unlogged_effect else None
    if len(job.all("removed")) >= max(1, len(job.all("accepted"))):
        if job.is_reported_done and not sees_effects(record):
            doubt = OUT_OF_REACH
        yield Harm(f"job {job.number} was acknowledged, and left the queue without an effect", (INVALID,), doubt)
    elif job.all("removed"):
        yield Harm(f"job {job.number} left the queue without an effect, but was queued twice", (INVALID,), UNCERTAIN)
    elif stopped := recovery.stopped_workers(record, record.timeline.end):
        is_held = any(event["node"] in stopped for event in job.all("took")[-1:])
        is_stuck = is_held or len(stopped) == record.plan.workers
        yield Harm(f"job {job.number} waits for a worker that has stopped", STUCK, doubt if is_stuck else UNCERTAIN)
    elif any(event.get("job") is not None for event in record.all("crash")):
        yield Harm(f"job {job.number} waits for a worker that a job crashes", STUCK, UNCERTAIN)
    elif has_no_progress(record):
        yield Harm(f"job {job.number} waits, and no worker has taken a job for the recovery limit", STUCK, UNCERTAIN)


def has_no_progress(record: Record) -> bool:
    last = max((event["time"] for event in record.all("took")), default=record.timeline.load)
    return record.timeline.longest_calm(last, record.timeline.end) > record.plan.recovery_limit


def doubled(job: Job, record: Record) -> Iterator[Harm]:
    if record.plan.promise not in ("one-effect", "at-most-once"):
        return
    if job.effects > 1:
        reports = sum(event["outcome"] == "done" for event in job.all("ended"))
        doubt = None if sees_effects(record) or reports > 1 else OUT_OF_REACH
        yield Harm(f"job {job.number} had {job.effects} effects", (INVALID,), doubt)
    if record.plan.promise == "at-most-once" and len(job.all("beginning")) > 1:
        yield Harm(f"job {job.number} started twice", (INVALID,), None if len(job.all("began")) > 1 else UNCERTAIN)


def late(job: Job, record: Record) -> Iterator[Harm]:
    finished = [event["time"] for event in job.all("effects") if event["count"]]
    if record.plan.deadline is None or job.acknowledged_at is None or not finished:
        return
    seconds = finished[0] - job.acknowledged_at
    excess = seconds - record.plan.deadline
    if excess > -DEADLINE_MARGIN_SECONDS:
        is_certain = excess > DEADLINE_MARGIN_SECONDS and finished[0] < record.timeline.end
        yield Harm(f"job {job.number} took {seconds:.1f} s", (INVALID,), None if is_certain else NEAR_LIMIT)


def concurrent(job: Job, record: Record) -> Iterator[Harm]:
    """Two attempts harm each other only if both do the work."""
    if not record.plan.is_exclusive:
        return
    began: dict[str, float] = {}
    spans = []
    for event in job.events:
        if event["event"] == "began":
            began[event["node"]] = event["time"]
        elif event["event"] == "ending" and event["outcome"] == "done":
            spans.append((began[event["node"]], event["time"]))
    if any(first[0] < second[1] and second[0] < first[1] for first, second in combinations(spans, 2)):
        yield Harm(f"two workers did job {job.number} at once", (INVALID,))


def hidden_elements(jobs: dict[int, Job], record: Record) -> Iterator[Harm]:
    """A node that still hides an element after the load shows it to no user."""
    for event in record.all("misread"):
        hidden = [number for number in event["missing"] if number in jobs and jobs[number].acknowledged_at]
        if hidden and event["time"] > record.timeline.final_reads:
            yield Harm(f"{event['node']} hides the element {hidden[0]}", (INVALID,))


def stopped_delivery(jobs: dict[int, Job], record: Record) -> Iterator[Harm]:
    """Even a service that may lose a job does not work if it loses them all."""
    acknowledged = [job for job in jobs.values() if job.acknowledged_at]
    last = sorted(acknowledged, key=lambda job: job.acknowledged_at or 0)[-LAST_JOBS:]
    lost = sum(bool(job.all("removed")) and not job.effects for job in last)
    if lost == LAST_JOBS and not any(job.all("beginning") for job in last):
        yield Harm(f"the service dropped each of its last {LAST_JOBS} jobs", (NOT_RECOVERED,))
    if record.plan.promise == "at-most-once" and lost >= LAST_JOBS / 2:
        is_seen = record.plan.lists_effects or not any(job.is_reported_done for job in last)
        doubt = None if lost == LAST_JOBS and is_seen else UNCERTAIN
        yield Harm(f"{lost} of the last {len(last)} jobs were never done", (NOT_RECOVERED,), doubt)


def idle_workers(record: Record) -> Iterator[Harm]:
    """A worker that drops each job without beginning it has lost those jobs, and no longer works either."""
    for node in sorted({event["node"] for event in record.all("removed")}):
        last_begun = max((event["time"] for event in record.all("beginning") if event["node"] == node), default=0)
        dropped = sum(event["node"] == node and event["time"] > last_begun for event in record.all("removed"))
        if last_begun and dropped >= LAST_JOBS:
            yield Harm(f"{node} began none of its last {dropped} jobs", (NOT_RECOVERED,))
