"""Draws a flaw as a symptom, a part, a share and a beginning. `service/` implements them."""

from dataclasses import dataclass
from random import Random

from case import (
    AT_MOST_ONCE,
    CHANGES,
    COUNTER,
    JOBS,
    LOCAL,
    ONE_EFFECT,
    ORDERS,
    REGISTER,
    WITH_WORKERS,
    Case,
    Fault,
    Flaw,
)

# How often each is drawn, relative to the others.
SYMPTOMS = {
    "loses": 4,
    "doubles": 3,
    "invents": 1,
    "denies": 1,
    "garbles": 2,
    "fails": 6,
    "hangs": 5,
    "crashes": 4,
    "logs": 1,
    "slows": 1,
    "freezes": 1,
    "recovers-late": 1,
}
SHARES = (1.0, 1.0, 0.8, 0.5, 0.25, 0.06)
# Few parts fit the last three.
BEGINNINGS = {
    "start": 2,
    "later": 2,
    "outage": 3,
    "long-outage": 2,
    "restart": 2,
    "cache-outage": 5,
    "interruption": 5,
    "upgrade": 12,
}
DRAWS_PER_SYMPTOM = 100
MOST_DRAWS = 20_000


@dataclass(frozen=True)
class Part:
    role: str
    symptoms: tuple[str, ...]
    beginnings: tuple[str, ...]


IN_API = ("start", "later", "outage", "long-outage", "cache-outage", "restart")
IN_WORKER = ("later", "outage", "long-outage", "restart", "upgrade")
IN_JOB = ("start", "later", "outage", "restart", "interruption")
UNSERVED = ("fails", "hangs", "slows")
PARTS = {
    "node": Part("api", (*UNSERVED, "crashes", "logs", "freezes", "recovers-late"), IN_API),
    "pool": Part("api", UNSERVED, IN_API),
    "changes": Part("api", (*UNSERVED, "loses", "doubles", "invents", "denies"), IN_API),
    "reads": Part("api", (*UNSERVED, "garbles"), IN_API),
    "operation": Part("api", (*UNSERVED, "loses", "denies", "garbles"), IN_API),
    "key": Part("api", ("loses",), IN_API),
    "worker": Part("worker", ("fails", "hangs", "crashes", "logs"), IN_WORKER),
    "job": Part("worker", (*UNSERVED, "loses", "doubles", "crashes"), IN_JOB),
    "effect": Part("worker", ("loses", "doubles"), IN_JOB),
    "library": Part("client", ("fails", "hangs", "crashes"), ("later", "outage")),
    "calls": Part("client", ("fails", "hangs"), ("outage",)),
}

QUEUE_STOPS = (Fault("kill", "queue"), Fault("terminate", "queue"), Fault("crash", "queue"))
API_STOPS = (Fault("kill", "api"), Fault("terminate", "api"), Fault("crash", "api"))
CACHE_STOPS = (Fault("kill", "cache"), Fault("pause", "cache"))


def triggers(flaw: Flaw) -> tuple[Fault, ...]:
    """Returns the faults that can begin the flaw."""
    match flaw.beginning, flaw.role:
        case "outage", "client":
            return API_STOPS
        case "outage", "worker":
            return (*QUEUE_STOPS, Fault("reset", "worker"))
        case "outage", _:
            return QUEUE_STOPS
        case "long-outage", _:
            return (Fault("kill", "queue"), Fault("partition", flaw.role))
        case "cache-outage", _:
            return CACHE_STOPS
        case (("restart" | "interruption"), _):
            return (Fault("kill", flaw.role), Fault("crash", flaw.role))
        case "upgrade", _:
            return (Fault("upgrade", "worker"),)
    return ()


def draw_flaw(random: Random, case: Case) -> Flaw:
    """Draws the symptom first, and the rest until they fit it. If nothing fits, it draws another symptom."""
    symptom = ""
    for attempt in range(MOST_DRAWS):
        if attempt % DRAWS_PER_SYMPTOM == 0:
            symptom = random.choices(list(SYMPTOMS), list(SYMPTOMS.values()))[0]
        part = random.choice([name for name, part in PARTS.items() if symptom in part.symptoms])
        operation = random.choice(CHANGES[case.workload]) if part == "operation" else None
        share = random.choice(SHARES)
        beginning = random.choices(list(BEGINNINGS), list(BEGINNINGS.values()))[0]
        flaw = Flaw(symptom, PARTS[part].role, part, share, beginning, random.random() < 0.6, operation)
        if exists(flaw, case) and has_meaning(flaw, case) and can_run(flaw, case):
            return flaw
    raise ValueError(f"no flaw fits the seed {case.seed}")


def exists(flaw: Flaw, case: Case) -> bool:
    """Returns whether this service has the part, and the part can show the symptom."""
    if flaw.beginning not in PARTS[flaw.part].beginnings:
        return False
    if flaw.role == "worker":
        return case.workload in WITH_WORKERS
    if not case.has_client_program:
        # The log lacks the answers that Stormglass's own client got, so it cannot show wrong data.
        return flaw.role == "api" and flaw.symptom in PARTS["node"].symptoms
    match flaw.part, flaw.symptom:
        case "operation", "garbles":
            return flaw.operation == "order"
        case "operation", "loses" | "denies":
            return case.workload == REGISTER
        case "operation", _:
            return case.workload in (REGISTER, ORDERS)
        case "reads", _:
            return case.workload != JOBS
        case "key", _:
            return case.workload not in WITH_WORKERS
        case _, "doubles":
            return case.workload == COUNTER
        case _, "invents":
            return case.workload in WITH_WORKERS
    return True


def has_meaning(flaw: Flaw, case: Case) -> bool:
    """Leaves out what breaks no promise, and what differs from a habit only in its name."""
    if flaw.beginning == "start" and flaw.share == 1 and case.workload in WITH_WORKERS:
        # Such a service has never worked, as if it were set up wrongly.
        return False
    if flaw.beginning == "cache-outage":
        return flaw.symptom in ("fails", "hangs") and flaw.part in ("node", "changes") and flaw.share == 1
    if flaw.part in ("job", "effect"):
        if flaw.symptom == "doubles":
            return case.promise == AT_MOST_ONCE or (case.promise == ONE_EFFECT and flaw.part == "effect")
        needs_reports = flaw.symptom in ("slows", "crashes")
        return case.promise != AT_MOST_ONCE and (case.workload == JOBS or not needs_reports)
    match flaw.symptom:
        case "fails" | "hangs":
            # A share of errors from the start, or a small one, is a steady share of errors.
            return flaw.beginning != "start" and flaw.share >= 0.5
        case "crashes" | "logs":
            return flaw.beginning in ("later", "outage", "upgrade") and flaw.share >= 0.5
        case "recovers-late":
            return flaw.beginning == "outage" and flaw.share == 1
        case "freezes":
            return flaw.share < 1
        case "garbles":
            return flaw.operation != "order" or flaw.share >= 0.5
    return True


def can_run(flaw: Flaw, case: Case) -> bool:
    if flaw.part == "worker" and flaw.symptom == "fails" and case.way != LOCAL:
        return False
    # A process that is broken at each start needs no luck, and `jobs` alone shows that a new version is idle.
    if flaw.part == "worker" and flaw.beginning in ("restart", "upgrade"):
        return case.workload == JOBS and flaw.share == 1
    return True
