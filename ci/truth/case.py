"""What a seed draws: a service, its faults, its promises and the way it runs."""

from dataclasses import dataclass, field

LOCAL, COMPOSE, CONTAINERS, PODS = "local", "compose", "containers", "pods"
WAYS = (LOCAL, COMPOSE, CONTAINERS, PODS)

JOBS, SET, REGISTER, COUNTER, ORDERS = "jobs", "set", "register", "counter", "orders"
WORKLOADS = (JOBS, SET, REGISTER, COUNTER, ORDERS)
WITH_WORKERS = (JOBS, SET)
# The operations that the load sends all the time.
CHANGES = {
    JOBS: ("submit",),
    SET: ("add",),
    REGISTER: ("write", "cas"),
    COUNTER: ("increment",),
    ORDERS: ("write", "order"),
}
READS = {JOBS: (), SET: ("elements",), REGISTER: ("read",), COUNTER: ("read",), ORDERS: ("read",)}

AT_LEAST_ONCE, ONE_EFFECT, AT_MOST_ONCE = "at-least-once", "one-effect", "at-most-once"
# The promise of `set`.
ACKNOWLEDGED = "acknowledged"
# The faults after which a new process runs.
RESTARTS = ("kill", "crash", "terminate", "replace", "restart", "upgrade")


@dataclass(frozen=True)
class Fault:
    """`kind` is a class of faults, or a variety such as `reset`. A partition cuts `role` off from the queue."""

    kind: str
    role: str

    def __str__(self) -> str:
        return f"{self.kind}@{self.role}"


@dataclass(frozen=True)
class Step:
    """One fault of an explicit schedule. It hits the node `number` of its role."""

    fault: Fault
    number: int
    at_seconds: float
    for_seconds: float


@dataclass(frozen=True)
class Flaw:
    """`part` shows `symptom` in `share` of its requests, jobs or opportunities, from `beginning` on."""

    symptom: str
    role: str
    part: str
    share: float
    beginning: str
    # Otherwise only the first process or object of the role has the flaw.
    is_everywhere: bool = True
    # For the part `operation`.
    operation: str | None = None

    def __str__(self) -> str:
        place = self.role if self.is_everywhere else f"{self.role}-1"
        return f"{self.symptom} {place}/{self.operation or self.part} {self.share:.0%} from {self.beginning}"


@dataclass
class Case:
    seed: int
    way: str
    workload: str = SET
    promise: str | None = None

    flaw: Flaw | None = None
    habits: list[str] = field(default_factory=list)
    wording: int = 0
    failure_status: int = 503
    start_seconds: float = 0
    work_seconds: float = 0
    request_seconds: float = 0
    back_off_seconds: float = 0

    apis: int = 1
    workers: int = 0
    clients: int = 2
    has_cache: bool = False
    restart: str = "always"
    # Otherwise the target file describes the requests, and Stormglass's HTTP client sends them.
    has_client_program: bool = True
    reconnects: bool | None = None
    lists_effects: bool = False

    faults: list[Fault] = field(default_factory=list)
    # Without steps, Stormglass draws the times of `faults`.
    steps: list[Step] = field(default_factory=list)
    fault_seconds: float = 1.5
    faults_overlap: bool = False
    waits_for_job: bool = False

    rate: int | None = 10
    time_limit: float = 6
    recovery_limit: float = 6
    is_exclusive: bool = False
    fails_on_log_errors: bool = False
    deadline: float | None = None
    max_outage: float | None = None
    max_p99: float | None = None
    serves_without: str | None = None

    def counts(self) -> dict[str, int]:
        counts = {"queue": 1, "cache": int(self.has_cache), "api": self.apis, "worker": self.workers}
        return {role: count for role, count in counts.items() if count}

    def has_upgrade(self) -> bool:
        return any(fault.kind == "upgrade" for fault in self.faults)

    def summary(self) -> str:
        faults = ",".join(map(str, self.faults)) or "no faults"
        if self.steps:
            faults += " by schedule"
        service = [self.way, self.workload, self.promise, None if self.has_client_program else "http"]
        return "; ".join([" ".join(filter(None, service)), str(self.flaw or "no flaw"), faults, *self.habits])
