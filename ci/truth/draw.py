"""Draws a case from a seed. Without a flaw, the service is correct under everything that is drawn for it."""

from random import Random

import flaws
import habits
from case import (
    ACKNOWLEDGED,
    AT_LEAST_ONCE,
    AT_MOST_ONCE,
    COMPOSE,
    CONTAINERS,
    JOBS,
    LOCAL,
    ONE_EFFECT,
    PODS,
    REGISTER,
    RESTARTS,
    SET,
    WITH_WORKERS,
    WORKLOADS,
    Case,
    Fault,
    Step,
)

CORRECT_SHARE = 0.45
# One seed in so many runs in containers.
CONTAINER_PERIOD = 5
# In the order of `WORKLOADS`.
WORKLOAD_WEIGHTS = (8, 3, 4, 2, 3)
GENEROUS_OUTAGE_SECONDS = 60
HIGH_RATE = 300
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
    draw_service(random, case)
    if not is_correct:
        add_flaw(random, case)
    habits.draw_habits(random, case)
    draw_faults(random, case)
    draw_limits(random, case, may_be_tight=not only_correct)
    draw_times(random, case)
    return case


def draw_service(random: Random, case: Case) -> None:
    case.workload = random.choices(WORKLOADS, WORKLOAD_WEIGHTS)[0]
    # Workers in containers cannot report their attempts.
    if case.workload == JOBS and case.way != LOCAL:
        case.workload = SET
    if case.workload in WITH_WORKERS:
        promise = random.choice((AT_LEAST_ONCE, AT_LEAST_ONCE, ONE_EFFECT, ONE_EFFECT, AT_MOST_ONCE))
        case.promise = promise if case.workload == JOBS else ACKNOWLEDGED
        case.workers = random.choice((1, 2, 2, 2, 3) if case.way == LOCAL else (1, 2))
    case.apis = random.choice((1, 1, 2) if case.workers else (1, 2, 2, 3))
    case.clients = max(case.apis, random.choice((2, 3, 4)))
    case.has_cache = random.random() < 0.1
    case.has_client_program = case.workload != REGISTER or random.random() < 0.65
    case.reconnects = random.choice((True, True, False, None)) if case.has_client_program else None
    case.lists_effects = case.workload == JOBS and random.random() < 0.85
    case.wording = random.randrange(420)
    case.failure_status = random.choice((503, 503, 500, 502))
    case.restart = random.choice(("always", "always", "unless-stopped", "on-failure", "no"))
    if case.way == PODS or (case.way != LOCAL and case.restart == "no"):
        case.restart = "always"


def add_flaw(random: Random, case: Case) -> None:
    """Also declares what the flaw breaks."""
    flaw = case.flaw = flaws.draw_flaw(random, case)
    if flaw.role == "client":
        case.reconnects = True
    if flaw.beginning == "cache-outage":
        case.has_cache = True
    if case.restart == "no" and (flaw.symptom == "crashes" or flaw.beginning == "upgrade"):
        case.restart = "always"
    if flaw.part == "worker" and flaw.symptom == "fails":
        case.restart = "on-failure"


def is_usable(fault: Fault, case: Case) -> bool:
    if fault.kind == "half-open":
        return case.way == LOCAL
    # A local Redis has no restart policy.
    has_policy = case.restart != "no" and (fault.role != "queue" or case.way != LOCAL)
    return fault.kind in KINDS[case.way] and fault.role in case.counts() and (fault.kind != "crash" or has_policy)


def draw_faults(random: Random, case: Case) -> None:
    if set(case.habits) & set(habits.OF_HARNESS):
        return
    flaw = case.flaw
    triggers = flaws.triggers(flaw) if flaw else ()
    if case.has_cache and not triggers:
        triggers = flaws.CACHE_STOPS
    usable = [fault for fault in triggers if is_usable(fault, case)]
    case.faults = [random.choice(usable)] if usable else []
    case.waits_for_job = flaw is not None and flaw.beginning == "interruption" and case.workload == JOBS
    if case.waits_for_job:
        return
    further = [habits.SHOWN_BY[habit] for habit in case.habits if habit in habits.SHOWN_BY]
    count = random.choice((0, 0, 1) if usable or further else (0, 1, 1, 1, 2, 2, 3))
    for kind in random.sample(KINDS[case.way], count):
        roles = [role for role in ROLES[kind] if role in case.counts()]
        further += [Fault(kind, random.choice(roles))] if roles else []
    for fault in further:
        # An assertion that a restart ends looks like a request that failed.
        ends_assertion = flaw and flaw.symptom == "garbles" and fault.role == "api" and fault.kind in RESTARTS
        if is_usable(fault, case) and not ends_assertion:
            add_fault(case, fault)


def add_fault(case: Case, fault: Fault) -> None:
    rolling = ("restart", "upgrade")
    rolls_twice = fault.kind in rolling and any(other.kind in rolling for other in case.faults)
    if fault not in case.faults and not rolls_twice:
        case.faults.append(fault)


def draw_limits(random: Random, case: Case, *, may_be_tight: bool) -> None:
    """A tight limit is one that the faults may break even in a service without a flaw."""
    symptom = case.flaw.symptom if case.flaw else None
    spares_clients = all(fault.role in ("worker", "cache") for fault in case.faults)
    # The independent client does not share what happens to the clients of Stormglass.
    is_comparable = not set(case.habits) & {"no-timeout", "sessions"}
    is_tight = random.random() < 0.2 and may_be_tight and is_comparable
    case.is_exclusive = case.promise == ONE_EFFECT and random.random() < 0.3
    case.fails_on_log_errors = symptom == "logs" or random.random() < 0.2
    case.serves_without = "cache" if case.has_cache else None
    case.max_outage = 3 if spares_clients and random.random() < 0.4 else GENEROUS_OUTAGE_SECONDS
    if random.random() < 0.3 and spares_clients:
        case.max_p99 = 1.5
    if is_tight and random.random() < 0.5:
        case.max_outage = random.choice((1, 2))
    elif is_tight or set(case.habits) & set(habits.OF_HARNESS):
        case.max_p99 = 0.5
    if symptom == "recovers-late":
        case.max_outage = random.choice((3, 5))
    if case.flaw and case.flaw.part == "job" and symptom == "slows":
        case.deadline = 2.5
    elif symptom in ("slows", "freezes"):
        case.max_p99 = 0.2
    if symptom == "freezes" and not case.workers:
        # At this rate, the requests that wait during a freeze are under 1 % of those that are sent.
        case.rate = HIGH_RATE


def draw_times(random: Random, case: Case) -> None:
    needs_long_fault = case.flaw is not None and case.flaw.beginning in ("long-outage", "cache-outage")
    case.fault_seconds = 3.5 if needs_long_fault else random.choice((1.0, 1.5, 2.0))
    may_be_explicit = bool(case.faults) and not case.waits_for_job and "no-timeout" not in case.habits
    is_explicit = may_be_explicit and random.random() < 0.35
    case.faults_overlap = case.way == LOCAL and not is_explicit and len(case.faults) > 1 and random.random() < 0.3
    if is_explicit:
        case.steps = draw_steps(random, case)
        last = case.steps[-1]
        case.time_limit = round(last.at_seconds + last.for_seconds + 2, 1)
    else:
        # Each fault needs its duration and a pause. An upgrade has its rollback too.
        turns = len(case.faults) + case.has_upgrade()
        # Few requests succeed while the API or the queue is unavailable.
        stops_clients = any(fault.role in ("api", "queue", "clients") for fault in case.faults)
        case.time_limit = max(10 if stops_clients else 6, 2 + 2 * turns * case.fault_seconds)
    # The limit is at least twice as long as the service needs after a fault.
    delay = case.start_seconds + case.back_off_seconds
    delay += sum(habits.DELAY_SECONDS.get(habit, 0) for habit in case.habits)
    if case.deadline or (case.flaw and case.flaw.symptom in ("recovers-late", "freezes")):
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
