"""Draws a case from a seed. Without a flaw, the service is correct under everything that is drawn for it."""

from random import Random

from case import COMPOSE, CONTAINERS, LOCAL, PODS, Case, Fault, Step
from flaws import (
    ACKNOWLEDGED,
    AT_LEAST_ONCE,
    AT_MOST_ONCE,
    CACHE_STOPS,
    CORRECT,
    FLAWS,
    ONE_EFFECT,
    Flaw,
)

CORRECT_SHARE = 0.45
# One seed in so many runs in containers.
CONTAINER_PERIOD = 5
HABIT_SHARE = 0.18
HABITS = (
    "slow-start",
    "standby",
    "recycling",
    "long-back-off",
    "backlog",
    "noisy-logs",
    "prefetch",
    "graceful-stop",
    "exits-without-queue",
    "flaky-jobs",
    "repeats-effects",
    "client-back-off",
)
KINDS = {
    LOCAL: ("kill", "crash", "terminate", "pause", "partition", "reset", "restart", "upgrade"),
    COMPOSE: ("kill", "crash", "terminate", "pause", "partition", "replace"),
    CONTAINERS: ("kill", "crash", "terminate", "pause", "partition"),
    PODS: ("crash", "pause", "partition", "replace"),
}
ROLES = {
    "kill": ("queue", "worker", "worker", "api"),
    "crash": ("worker", "api"),
    "terminate": ("queue", "worker", "api"),
    "pause": ("queue", "worker", "api"),
    "partition": ("worker", "api"),
    "reset": ("worker", "api"),
    "replace": ("worker", "api"),
    "restart": ("worker",),
    "upgrade": ("worker",),
}
ROLLING_SECONDS = 3.0


def draw(seed: int, way: str | None = None, *, only_correct: bool = False) -> Case:
    random = Random(seed)
    in_containers = random.choice((COMPOSE, CONTAINERS))
    natural_way = in_containers if seed % CONTAINER_PERIOD == 0 else LOCAL
    case = Case(seed, way or natural_way)
    is_correct = random.random() < CORRECT_SHARE or only_correct
    flaw = CORRECT if is_correct else draw_flaw(random, case.way)
    draw_service(random, case, flaw)
    draw_habits(random, case, flaw)
    draw_faults(random, case, flaw)
    draw_limits(random, case, flaw)
    draw_times(random, case, flaw)
    return case


def draw_flaw(random: Random, way: str) -> Flaw:
    flaws = [flaw for flaw in FLAWS if way == LOCAL or fits_containers(flaw, way)]
    return random.choices(flaws, [flaw.weight for flaw in flaws])[0]


def fits_containers(flaw: Flaw, way: str) -> bool:
    has_trigger = not flaw.triggers or any(is_possible(fault, way) for fault in flaw.triggers)
    return ACKNOWLEDGED in flaw.promises and has_trigger and not flaw.is_local


def is_possible(fault: Fault, way: str) -> bool:
    # A local Redis has no restart policy.
    if way == LOCAL and fault == Fault("crash", "queue"):
        return False
    return fault.kind in KINDS[way]


def draw_service(random: Random, case: Case, flaw: Flaw) -> None:
    case.promise = random.choice(flaw.promises) if case.way == LOCAL else ACKNOWLEDGED
    case.workload = "set" if case.promise == ACKNOWLEDGED else "jobs"
    case.flaw = flaw.name or None
    case.is_rare = flaw.may_be_rare and random.random() < 0.3
    # With `set`, no client can see one dead worker among live ones.
    needs_all = case.workload == "set" and flaw.group == "worker"
    case.is_everywhere = not flaw.may_be_in_one or needs_all or random.random() < 0.5
    case.apis = random.choice((1, 1, 2))
    case.workers = random.choice((1, 2, 2, 2, 3) if case.way == LOCAL else (1, 2))
    case.clients = random.choice((2, 3))
    case.has_cache = flaw.name == "needs-cache" or random.random() < 0.1
    case.reconnects = flaw.group == "client" or random.random() < 0.5
    case.lists_effects = case.workload == "jobs" and (flaw.needs_effects or random.random() < 0.8)
    case.restart = random.choice(("always", "always", "unless-stopped", "on-failure", "no"))
    needs_policy = flaw.group in ("crash", "upgrade") or case.way != LOCAL
    if case.way == PODS or (needs_policy and case.restart == "no"):
        case.restart = "always"
    if flaw.name == "exits-for-good":
        case.restart = "on-failure"


def draw_habits(random: Random, case: Case, flaw: Flaw) -> None:
    case.habits = [habit for habit in HABITS if random.random() < HABIT_SHARE and is_harmless(habit, case, flaw)]
    case.rate = random.choice((8, 10, 12))
    if "slow-start" in case.habits:
        case.start_seconds = random.choice((1.5, 3.0, 4.0))
    if "long-back-off" in case.habits:
        case.back_off_seconds = random.choice((1.5, 2.5))
    active_workers = 1 if "standby" in case.habits else case.workers
    if flaw.needs_job and case.workload == "set":
        # `--when job` needs `jobs`. A worker that is mostly busy is hit inside a job anyway.
        case.work_seconds = round(0.9 * active_workers / case.rate, 3)
    if "backlog" in case.habits:
        case.work_seconds = round(1.2 * active_workers / case.rate, 3)
    # Without a rate, Stormglass must find one that the workers can follow.
    if flaw is CORRECT and case.workload == "jobs" and not case.habits and random.random() < 0.4:
        case.rate = None


def is_harmless(habit: str, case: Case, flaw: Flaw) -> bool:
    """Docker and the kubelet delay frequent restarts by minutes, so only local workers exit by habit."""
    match habit:
        case "standby":
            return case.workers > 1
        case "recycling":
            # A worker that cannot start again would become stuck without a fault.
            restarts_well = flaw.name != "deadlocks-at-restart"
            return case.way == LOCAL and case.restart in ("always", "unless-stopped") and restarts_well
        case "exits-without-queue":
            return case.way == LOCAL and case.restart != "no" and flaw.group != "worker"
        case "flaky-jobs":
            return case.promise != AT_MOST_ONCE and flaw.name != "removes-before-work"
        case "repeats-effects":
            return case.promise == AT_LEAST_ONCE and flaw.group != "effects"
    return True


def draw_faults(random: Random, case: Case, flaw: Flaw) -> None:
    def is_usable(fault: Fault) -> bool:
        return is_possible(fault, case.way) and (fault.kind != "crash" or case.restart != "no")

    triggers = [fault for fault in flaw.triggers if is_usable(fault)]
    if case.has_cache and not triggers:
        triggers = [fault for fault in CACHE_STOPS if is_usable(fault)]
    case.faults = [random.choice(triggers)] if triggers else []
    case.waits_for_job = flaw.needs_job and case.workload == "jobs"
    if case.waits_for_job:
        return
    further = random.choice((0, 1, 1) if triggers else (0, 1, 1, 1, 2, 2, 2, 3))
    # The restart of a worker is the fault that can hide a stuck one.
    if flaw.group == "worker" and further and case.way != PODS:
        add_fault(case, Fault("kill", "worker"))
        return
    for kind in random.sample(KINDS[case.way], further):
        fault = Fault(kind, random.choice(ROLES[kind]))
        if is_usable(fault):
            add_fault(case, fault)


def add_fault(case: Case, fault: Fault) -> None:
    rolling = ("restart", "upgrade")
    rolls_twice = fault.kind in rolling and any(other.kind in rolling for other in case.faults)
    if fault not in case.faults and not rolls_twice:
        case.faults.append(fault)


def draw_limits(random: Random, case: Case, flaw: Flaw) -> None:
    spares_clients = all(fault.role in ("worker", "cache") for fault in case.faults)
    case.is_exclusive = case.promise == ONE_EFFECT and random.random() < 0.3
    case.fails_on_log_errors = flaw.name == "swallows-errors" or random.random() < 0.2
    case.serves_without = "cache" if case.has_cache else None
    if random.random() < 0.2:
        case.max_outage = 3 if spares_clients else 30
    if random.random() < 0.3 and spares_clients:
        case.max_p99 = 1.5
    if flaw.name == "long-outage":
        case.max_outage = 3
    if flaw.name == "slow-requests":
        case.max_p99 = 0.2
    if flaw.name == "late-job":
        case.deadline = 2.5


def draw_times(random: Random, case: Case, flaw: Flaw) -> None:
    case.fault_seconds = flaw.fault_seconds or random.choice((1.0, 1.5, 2.0))
    is_explicit = bool(case.faults) and not case.waits_for_job and random.random() < 0.35
    case.faults_overlap = case.way == LOCAL and not is_explicit and len(case.faults) > 1 and random.random() < 0.3
    if is_explicit:
        case.steps = draw_steps(random, case)
        last = case.steps[-1]
        case.time_limit = round(last.at_seconds + last.for_seconds + 2, 1)
    else:
        # Each fault needs its duration and a pause. An upgrade has its rollback too.
        turns = len(case.faults) + case.has_upgrade()
        # A valid run needs 20 successes, and there are none while the API or the queue is unavailable.
        stops_clients = any(fault.role in ("api", "queue") for fault in case.faults)
        case.time_limit = max(10 if stops_clients else 6, 2 + 2 * turns * case.fault_seconds)
    # The limit is at least twice as long as the service needs after a fault.
    delay = case.start_seconds + case.back_off_seconds
    if "standby" in case.habits:
        delay += 1.5
    if "exits-without-queue" in case.habits:
        delay += 2
    if flaw.name in ("long-outage", "late-job"):
        delay += 4
    case.recovery_limit = (5 if case.way == LOCAL else 8) + 2 * delay


def draw_steps(random: Random, case: Case) -> list[Step]:
    steps: list[Step] = []
    at_seconds = 2.0
    for fault in case.faults:
        is_rolling = fault.kind in ("restart", "upgrade")
        for_seconds = ROLLING_SECONDS if is_rolling else case.fault_seconds
        # An upgrade is followed by its rollback.
        for _ in range(2 if fault.kind == "upgrade" else 1):
            number = random.randint(1, case.counts()[fault.role]) if steps else 1
            steps.append(Step(fault, number, at_seconds, for_seconds))
            at_seconds += for_seconds + random.choice((0.5, 1.0, 2.0))
    return steps
