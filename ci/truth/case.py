"""What a seed draws: a service, its faults, its promises and the way it runs."""

from dataclasses import dataclass, field

LOCAL, COMPOSE, CONTAINERS, PODS = "local", "compose", "containers", "pods"
WAYS = (LOCAL, COMPOSE, CONTAINERS, PODS)


@dataclass(frozen=True)
class Fault:
    """`kind` is a class of faults, `reset`, `restart` or `upgrade`. A partition cuts `role` off from the queue."""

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


@dataclass
class Case:
    seed: int
    way: str
    workload: str = "set"
    promise: str = "acknowledged"

    flaw: str | None = None
    is_everywhere: bool = True
    is_rare: bool = False
    habits: list[str] = field(default_factory=list)
    start_seconds: float = 0
    work_seconds: float = 0
    back_off_seconds: float = 0

    apis: int = 1
    workers: int = 1
    clients: int = 2
    has_cache: bool = False
    restart: str = "always"
    reconnects: bool = False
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
        counts = {"queue": 1, "api": self.apis, "worker": self.workers}
        if self.has_cache:
            counts["cache"] = 1
        return counts

    def has_upgrade(self) -> bool:
        return any(fault.kind == "upgrade" for fault in self.faults)

    def summary(self) -> str:
        flaw = self.flaw or "no flaw"
        if not self.is_everywhere:
            flaw += " in one"
        if self.is_rare:
            flaw += ", rarely"
        faults = ",".join(map(str, self.faults)) or "no faults"
        if self.steps:
            faults += " by schedule"
        return "; ".join([f"{self.way} {self.workload} {self.promise}", flaw, faults, *self.habits])
