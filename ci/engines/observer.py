"""Faults on `etcd-0`, and measurements of their effects that do not depend on Stormglass."""

import time
from email.utils import parsedate_to_datetime
from pathlib import Path

from controller import on_node
from engine import run
from etcd_pods import Etcd
from nodes import running

DELAY_SECONDS = 0.4
SKEW_SECONDS = 3600

ISOLATION = {
    "class": "partition",
    "kind": "one",
    "grudge": {"etcd-0": ["etcd-1", "etcd-2"], "etcd-1": ["etcd-0"], "etcd-2": ["etcd-0"]},
}
DELAY = on_node("network", "etcd-0") | {
    "kind": "delay",
    "conditions": {"delay": {"distribution": "normal", "jitter-us": 0, "mean-us": int(DELAY_SECONDS * 1e6)}},
}
LOSS = on_node("network", "etcd-0") | {"kind": "loss", "conditions": {"loss": {"burst": 1, "share": 0.3}}}
PAUSE = on_node("pause", "etcd-0")
SKEW = on_node("clock", "etcd-0") | {"clock": {"kind": "offset", "offset_ms": SKEW_SECONDS * 1000}}


class Observer:
    """Measures the faults of `etcd-0` on either node. No pod may restart meanwhile."""

    def __init__(self, etcd: Etcd) -> None:
        pods = etcd.pods()
        tasks = dict(line.split()[:2] for node in running for line in node.ctr("tasks", "list").splitlines())
        containers = [pod["status"]["containerStatuses"][0]["containerID"] for pod in pods]
        self.processes = [Path("/proc", tasks[name.removeprefix("containerd://")]) for name in containers]
        self.url = f"http://{pods[0]['status']['podIP']}:2379/version"

    def seconds_to_connect(self) -> float:
        """Connects from `etcd-1`. Returns 0 if that fails."""
        request = ("curl", "--max-time", "3", "--output", "/dev/null", "--write-out", "%{time_connect}", self.url)
        return float(run("nsenter", f"--net={self.processes[1]}/ns/net", *request, code=None))

    def is_isolated(self) -> bool:
        return self.seconds_to_connect() == 0

    def is_delayed(self) -> bool:
        return self.seconds_to_connect() >= DELAY_SECONDS

    def is_paused(self) -> bool:
        return "(tracing stop)" in (self.processes[0] / "status").read_text()

    def is_skewed(self) -> bool:
        date = run("curl", "--max-time", "10", "--output", "/dev/null", "--write-out", "%header{date}", self.url)
        return abs(parsedate_to_datetime(date).timestamp() - time.time()) > SKEW_SECONDS / 2

    def has_rules_or_tracers(self) -> bool:
        def has_rules(process: Path) -> bool:
            return bool(run("nsenter", f"--net={process}/ns/net", "nft", "list", "ruleset"))

        def is_traced(process: Path) -> bool:
            return "TracerPid:\t0\n" not in (process / "status").read_text()

        return any(has_rules(process) or is_traced(process) for process in self.processes)
