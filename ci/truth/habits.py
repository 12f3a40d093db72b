"""The habits of a correct service: awkward for a tester, and harmless for its users."""

from random import Random

from case import (
    AT_LEAST_ONCE,
    AT_MOST_ONCE,
    JOBS,
    LOCAL,
    ORDERS,
    REGISTER,
    WITH_WORKERS,
    Case,
    Fault,
)

OF_WORKERS = (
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
    "endless-job",
)
OF_API = ("standby-api", "steady-errors", "rate-limit", "stale-pool", "sessions")
OF_ORDERS = ("sells-out", "refuses-orders", "rare-operations", "waiting-watch")
OF_CLIENTS = ("client-back-off", "client-exits", "no-timeout")
OF_HARNESS = ("few-clients", "unlimited-rate", "stalled-harness")
HABITS = (*OF_WORKERS, *OF_API, *OF_ORDERS, *OF_CLIENTS, *OF_HARNESS)
USUAL_SHARE = 0.15
# Few cases can have these habits, so more of those cases do.
SHARES = {"sessions": 0.7, "standby-api": 0.3, **dict.fromkeys((*OF_ORDERS, *OF_HARNESS), 0.3)}
# A case with the habit gets the fault that shows it.
SHOWN_BY = {
    "standby-api": Fault("kill", "api"),
    "stale-pool": Fault("kill", "queue"),
    "sessions": Fault("kill", "api"),
    "client-exits": Fault("kill", "api"),
    "no-timeout": Fault("half-open", "clients"),
    "exits-without-queue": Fault("kill", "queue"),
}
# How long the service may need after a fault because of the habit.
DELAY_SECONDS = {"standby": 1.5, "exits-without-queue": 2.0, "standby-api": 1.0, "stale-pool": 2.0}


def draw_habits(random: Random, case: Case) -> None:
    for habit in HABITS:
        if random.random() < SHARES.get(habit, USUAL_SHARE) and fits(habit, case):
            case.habits.append(habit)
    case.rate = random.choice((8, 10, 12) if case.workload in WITH_WORKERS else (15, 20, 30))
    if "slow-start" in case.habits:
        case.start_seconds = random.choice((1.5, 3.0, 4.0))
    if "long-back-off" in case.habits:
        case.back_off_seconds = random.choice((1.5, 2.5))
    active_workers = 1 if "standby" in case.habits else case.workers
    if case.flaw and case.flaw.beginning == "interruption" and case.workload != JOBS:
        # `--when job` needs `jobs`. A worker that is mostly busy is hit inside a job anyway.
        case.work_seconds = round(0.9 * active_workers / case.rate, 3)
    if "backlog" in case.habits:
        case.work_seconds = round(1.2 * active_workers / case.rate, 3)
    if "few-clients" in case.habits or "unlimited-rate" in case.habits:
        case.request_seconds = 0.03
        case.rate = 400 if "few-clients" in case.habits else 0
    # Without a rate, Stormglass must find one that the workers can follow.
    if not case.flaw and case.workload == JOBS and not case.habits and random.random() < 0.4:
        case.rate = None


def fits(habit: str, case: Case) -> bool:
    """Returns whether the habit is harmless in this case, and leaves its flaw as it is."""
    if habit in OF_WORKERS:
        return case.workload in WITH_WORKERS and fits_workers(habit, case)
    if habit in OF_ORDERS:
        # An order that is sold out has no price to garble. A standby could refuse every rare operation.
        is_excluded = {"sells-out": case.flaw is not None, "rare-operations": "standby-api" in case.habits}
        return case.workload == ORDERS and not is_excluded.get(habit)
    if habit in OF_CLIENTS:
        has_sound_client = case.has_client_program and not (case.flaw and case.flaw.role == "client")
        # The API's hangs would stop a client without a timeout. Faults on its connections need local nodes.
        return has_sound_client and (habit != "no-timeout" or (case.way == LOCAL and not case.flaw))
    if habit in OF_HARNESS:
        is_alone = not set(case.habits) & {*OF_HARNESS, "rate-limit", *SHOWN_BY} and not case.has_cache
        return is_alone and not case.flaw and case.workload not in WITH_WORKERS and case.way == LOCAL
    match habit:
        case "standby-api":
            # A client at the standby is still served its reads.
            return case.apis > 1 and case.workload in (REGISTER, ORDERS) and not case.flaw
        case "sessions":
            return not case.has_client_program and case.apis == 1
    return True


def fits_workers(habit: str, case: Case) -> bool:
    """Docker and the kubelet delay frequent restarts by minutes, so only local workers exit by habit."""
    has_flawed_worker = case.flaw is not None and case.flaw.role == "worker"
    may_exit = case.way == LOCAL and not has_flawed_worker
    match habit:
        case "standby":
            return case.workers > 1
        case "recycling":
            return may_exit and case.restart in ("always", "unless-stopped")
        case "exits-without-queue":
            return may_exit and case.restart != "no"
        case "flaky-jobs":
            return case.promise != AT_MOST_ONCE
        case "repeats-effects" | "endless-job":
            return case.promise == AT_LEAST_ONCE
    return True
