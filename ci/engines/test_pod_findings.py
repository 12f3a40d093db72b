"""Tests that the commands of a finding on pods work as its ISSUE.md has them."""

import os
import pty
import re
import subprocess
from pathlib import Path

from cluster import add_namespace
from controller import INVALID, PROGRAM, Controller, on_node, pods_of, schedule
from engine import SCRATCH, run
from etcd_pods import Etcd

CACHE = """
apiVersion: apps/v1
kind: Deployment
metadata: { name: cache }
spec:
  selector: { matchLabels: { app: cache } }
  template:
    metadata: { labels: { app: cache, helm.sh/chart: cache-1.2.3 } }
    spec:
      terminationGracePeriodSeconds: 2
      containers:
        - name: server
          image: localhost/redis:test
          args: [--appendonly, "yes"]
          ports: [{ containerPort: 6379 }]
          volumeMounts: [{ name: data, mountPath: /data }]
      volumes: [{ name: data, emptyDir: {} }]
"""


def install(namespace: str) -> None:
    run("kubectl", f"--namespace={namespace}", "apply", "--filename=-", stdin=CACHE)
    run("kubectl", f"--namespace={namespace}", "rollout", "status", "deployment/cache", "--timeout=4m")


def follow(script: str, folder: Path, **variables: str) -> subprocess.CompletedProcess[str]:
    """Runs printed commands in a terminal, whose user answers `yes`. The shell stops at the first failure."""
    programs = SCRATCH / "bin"
    programs.mkdir(exist_ok=True)
    (programs / "stormglass").unlink(missing_ok=True)
    (programs / "stormglass").symlink_to(PROGRAM)
    environment = os.environ | {"PATH": f"{programs}:{os.environ['PATH']}"} | variables
    keyboard, terminal = pty.openpty()
    try:
        os.write(keyboard, b"yes\n")
        command = ("sh", "-ec", script)
        return subprocess.run(
            command, cwd=folder, env=environment, stdin=terminal, capture_output=True, text=True, timeout=900, check=False
        )
    finally:
        os.close(keyboard)
        os.close(terminal)


def test_a_finding_has_the_chart_and_commands_that_work(etcd: Etcd) -> None:
    etcd.kubectl("delete", "statefulset", "etcd", "--wait=false")
    install(etcd.namespace)
    search = ("--workload=set", "--first", "--budget=10m", "--yes", *schedule(on_node("replace", "cache-1")))
    hunt = Controller("hunt", "redis", *pods_of(etcd.namespace, "app=cache"), *search).finish(INVALID)
    [issue] = hunt.home.glob("runs/hunt-*/findings/lost*/ISSUE.md")
    text = issue.read_text()
    for part in ("the chart cache-1.2.3", "Kubernetes 1.", "/data (emptyDir)", "appendonly=yes", "it has none that"):
        assert part in text, f"{part!r} is not in:\n{text}"
    confirm, again, steps = re.findall(r"```sh\n(.*?)```", text, re.DOTALL)
    for script in (confirm, again):
        done = follow(script, issue.parent)
        assert done.returncode == INVALID, done

    pods = [pod["metadata"]["uid"] for pod in etcd.pods("app=cache")]
    refused = follow(steps, issue.parent)
    assert refused.returncode and "STEPS_NAMESPACE" in refused.stderr, refused
    other = f"{etcd.namespace}-steps"
    add_namespace(other)
    etcd.earlier.append(other)
    install(other)
    done = follow(steps, issue.parent, STEPS_NAMESPACE=other)
    assert [line for line in done.stdout.splitlines() if line in ("0", "1")] == ["1", "0"], done
    assert [pod["metadata"]["uid"] for pod in etcd.pods("app=cache")] == pods
