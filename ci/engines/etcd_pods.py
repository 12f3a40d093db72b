"""Starts manifests/etcd.yaml, and looks at its pods without Stormglass."""

import json
import secrets
import subprocess
from typing import ClassVar

from cluster import AGENT_IMAGE, ON_LAPTOP, Object, add_namespace, add_volumes
from engine import REPOSITORY, run, wait_for
from nodes import FIRST, node_of, schedule_on

MEMBERS = ("etcd-0", "etcd-1", "etcd-2")
MANIFESTS = REPOSITORY / "ci/engines/manifests"


class Etcd:
    """manifests/etcd.yaml in a new namespace, on the first node."""

    earlier: ClassVar[list[str]] = []

    def __init__(self) -> None:
        while self.earlier:
            run("kubectl", "delete", "namespace", self.earlier.pop(), "--wait=false")
        self.namespace = f"test-{secrets.token_hex(4)}"
        add_namespace(self.namespace)
        self.earlier.append(self.namespace)
        schedule_on(FIRST)
        add_volumes(len(MEMBERS))
        self.kubectl("apply", f"--filename={MANIFESTS}/etcd.yaml")
        self.wait_until_ready()

    def kubectl(self, *words: str) -> str:
        return run("kubectl", f"--namespace={self.namespace}", *words)

    def field(self, name: str, path: str) -> str:
        return self.kubectl("get", name, "--ignore-not-found", f"--output=jsonpath={{{path}}}")

    def pods(self, selector: str = "app=etcd") -> list[Object]:
        return list(json.loads(self.kubectl("get", "pods", f"--selector={selector}", "--output=json"))["items"])

    def keys(self) -> list[str]:
        return self.etcdctl("etcd-1", "--command-timeout=30s", "get", "", "--prefix", "--keys-only").split()

    def is_leader(self, member: str) -> bool:
        [endpoint] = json.loads(self.etcdctl(member, "endpoint", "status", "--write-out=json"))
        return bool(endpoint["Status"]["leader"] == endpoint["Status"]["header"]["member_id"])

    def etcdctl(self, member: str, *words: str) -> str:
        return self.kubectl("exec", member, "--container=etcd", "--", "etcdctl", *words)

    def wait_until_ready(self, restarts: int = 0) -> None:
        def is_ready() -> bool:
            states = [state for pod in self.pods() for state in pod["status"].get("containerStatuses", [])]
            return sum(state["ready"] and state["restartCount"] >= restarts for state in states) == len(MEMBERS)

        wait_for("three ready members", is_ready)

    def crash(self, member: str) -> None:
        container = self.field(f"pod/{member}", ".status.containerStatuses[0].containerID")
        node = node_of(self.namespace, member)
        assert node, f"{member} has no node"
        node.ctr("tasks", "kill", "--signal=SIGKILL", container.removeprefix("containerd://"))

    def request_sidecar(self, name: str, *flags: str, target: str | None = None) -> str:
        """Adds an ephemeral container with the agent's privileges to `etcd-0`. Returns the refusal, if any."""
        container: Object = {
            "name": name,
            "image": AGENT_IMAGE,
            "command": ["sleep", "600"],
            "securityContext": {
                "runAsUser": 0,
                "runAsNonRoot": False,
                "capabilities": {"add": ["NET_ADMIN", "SYS_PTRACE"]},
            },
        }
        if target:
            container["targetContainerName"] = target
        patch = json.dumps({"spec": {"ephemeralContainers": [container]}})
        words = ("patch", "pod/etcd-0", "--subresource=ephemeralcontainers", f"--patch={patch}", *flags)
        command = ("kubectl", f"--namespace={self.namespace}", *words)
        done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
        return done.stderr if done.returncode else ""

    def add_sidecar(self, name: str, target: str | None) -> None:
        refusal = self.request_sidecar(name, target=target)
        assert not refusal, refusal
        running = f'.status.ephemeralContainerStatuses[?(@.name=="{name}")].state.running'
        wait_for(f"the sidecar {name}", lambda: self.field("pod/etcd-0", running))

    def shell(self, sidecar: str, script: str) -> str:
        """Runs `script` in a sidecar, from the laptop."""
        words = ("exec", "--stdin", "etcd-0", f"--container={sidecar}", "--", "sh", "-e")
        return run(*ON_LAPTOP, "kubectl", f"--namespace={self.namespace}", *words, stdin=script)
