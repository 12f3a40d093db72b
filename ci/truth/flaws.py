"""The flaws that a seed can draw, and what each needs to fire and to be seen. `service/` implements them."""

from dataclasses import dataclass

from case import Fault

AT_LEAST_ONCE, ONE_EFFECT, AT_MOST_ONCE = "at-least-once", "one-effect", "at-most-once"
# The promise of the workload `set`. The others are those of `jobs`.
ACKNOWLEDGED = "acknowledged"
JOBS = (AT_LEAST_ONCE, ONE_EFFECT, AT_MOST_ONCE)
NO_LOSS_OF_JOBS = (AT_LEAST_ONCE, ONE_EFFECT)
NO_LOSS = (*NO_LOSS_OF_JOBS, ACKNOWLEDGED)
ANY = (*JOBS, ACKNOWLEDGED)

QUEUE_STOPS = (Fault("kill", "queue"), Fault("terminate", "queue"), Fault("crash", "queue"))
QUEUE_STAYS_DOWN = (Fault("kill", "queue"),)
API_STOPS = (Fault("kill", "api"), Fault("terminate", "api"), Fault("crash", "api"))
WORKER_DIES = (Fault("kill", "worker"), Fault("crash", "worker"))
WORKER_IS_CUT_OFF = (*QUEUE_STOPS, Fault("reset", "worker"))
WORK_IS_INTERRUPTED = (Fault("kill", "worker"), Fault("reset", "worker"), Fault("kill", "queue"))
CACHE_STOPS = (Fault("kill", "cache"), Fault("pause", "cache"))
UPGRADE = (Fault("upgrade", "worker"),)


@dataclass(frozen=True)
class Flaw:
    name: str
    group: str
    promises: tuple[str, ...] = ANY
    # One of these is the first fault.
    triggers: tuple[Fault, ...] = ()
    fault_seconds: float | None = None
    may_be_rare: bool = True
    may_be_in_one: bool = True
    # The flaw fires only if a fault hits a worker inside a job.
    needs_job: bool = False
    needs_effects: bool = False
    is_local: bool = False
    # How often it is drawn, relative to the others.
    weight: int = 1


FLAWS = (
    # An acknowledged job or element never has its effect.
    Flaw("drops-jobs", "loss", NO_LOSS),
    Flaw("drops-beside-endless-job", "loss", (AT_LEAST_ONCE,), may_be_in_one=False),
    Flaw("accepts-without-queueing", "loss", NO_LOSS),
    Flaw("hides-elements", "loss", (ACKNOWLEDGED,)),
    Flaw("removes-before-work", "loss", NO_LOSS, WORKER_DIES, needs_job=True),
    Flaw("forgets-held-jobs", "loss", NO_LOSS, WORKER_DIES, may_be_rare=False, needs_job=True),
    # The effects differ from the reports or from the submissions.
    Flaw("marks-first", "effects", (ONE_EFFECT,), WORK_IS_INTERRUPTED, needs_effects=True, weight=2),
    Flaw("marks-last", "effects", (ONE_EFFECT,), WORK_IS_INTERRUPTED, needs_effects=True),
    Flaw("shared-marker", "effects", NO_LOSS_OF_JOBS),
    Flaw("no-marker", "effects", (ONE_EFFECT,), needs_effects=True),
    Flaw("applies-twice", "effects", (ONE_EFFECT, AT_MOST_ONCE), needs_effects=True),
    Flaw("reports-without-work", "effects", NO_LOSS, needs_effects=True),
    Flaw("starts-again", "effects", (AT_MOST_ONCE,), WORKER_DIES, may_be_rare=False, needs_job=True),
    Flaw("endless-job", "effects", (AT_LEAST_ONCE,), may_be_rare=False, may_be_in_one=False),
    Flaw("queues-refused", "effects"),
    Flaw("invents-jobs", "effects"),
    # A worker or an API stops for good.
    Flaw("never-reconnects", "worker", ANY, WORKER_IS_CUT_OFF, weight=4),
    Flaw("loses-patience", "worker", ANY, QUEUE_STAYS_DOWN, fault_seconds=3.5, may_be_rare=False, weight=2),
    Flaw("deadlocks-at-restart", "worker", JOBS, WORKER_DIES, may_be_rare=False),
    Flaw("stops-polling", "worker"),
    Flaw("hangs-in-job", "worker", NO_LOSS, may_be_rare=False),
    Flaw("api-never-reconnects", "api", ANY, QUEUE_STOPS, weight=2),
    # A library object stops for good.
    Flaw("client-never-reconnects", "client", ANY, API_STOPS, weight=2),
    Flaw("client-leaks-pool", "client", ANY, API_STOPS),
    Flaw("client-hangs", "client", ANY, API_STOPS),
    # The second of three versions is broken.
    Flaw("new-version-idles", "upgrade", JOBS, UPGRADE, may_be_rare=False),
    Flaw("new-version-exits", "upgrade", JOBS, UPGRADE, may_be_rare=False),
    Flaw("new-version-raises", "upgrade", JOBS, UPGRADE),
    # A restart policy does not excuse these.
    Flaw("raises", "crash"),
    Flaw("segfaults", "crash"),
    Flaw("poison-job", "crash", NO_LOSS_OF_JOBS, may_be_rare=False),
    Flaw("exits-for-good", "crash", ANY, QUEUE_STOPS, may_be_rare=False, is_local=True),
    Flaw("swallows-errors", "crash"),
    # The service breaks a stated limit.
    Flaw("needs-cache", "limit", ANY, CACHE_STOPS, fault_seconds=3, may_be_rare=False, may_be_in_one=False, weight=2),
    Flaw("long-outage", "limit", ANY, QUEUE_STOPS, may_be_rare=False),
    Flaw("slow-requests", "limit"),
    Flaw("late-job", "limit", NO_LOSS_OF_JOBS, may_be_rare=False, may_be_in_one=False),
)
CORRECT = Flaw("", "none", may_be_rare=False, may_be_in_one=False)
