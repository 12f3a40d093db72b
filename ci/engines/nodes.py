"""The nodes of the cluster in cluster.py, and the placement of pods on them.

The tests run in the namespaces of FIRST. Only a cluster for applications has SECOND, which has its own network,
mounts, containerd, kubelet and kube-proxy. Both nodes see every volume, as with network storage.

New pods start on FIRST, because SECOND is cordoned:

    move(etcd.namespace, "etcd-0", SECOND)  # one pod of a StatefulSet
    drain(FIRST, "app=etcd")                # all selected pods
    schedule_on(FIRST, SECOND)              # the scheduler decides
"""

from dataclasses import dataclass
from pathlib import Path

from engine import SCRATCH, run, wait_for


@dataclass(frozen=True)
class Node:
    name: str
    address: str
    pods: str

    @property
    def folder(self) -> Path:
        return SCRATCH / self.name

    def command(self, *words: str | Path) -> tuple[str | Path, ...]:
        """Returns a command that runs on this node."""
        return (*running[self], *words)

    def ctr(self, *words: str | Path) -> str:
        return run(*self.command("ctr", "--namespace=k8s.io", *words))


# A node's address must be outside 127.0.0.0/8.
FIRST = Node("first", "10.2.0.1", "10.1.0.0/24")
SECOND = Node("second", "10.4.0.2", "10.1.1.0/24")
# The nodes of this cluster, each with the command that enters its namespaces.
running: dict[Node, tuple[str, ...]] = {}


def schedule_on(*nodes: Node) -> None:
    """Lets new pods start only on these nodes."""
    for node in running:
        run("kubectl", "uncordon" if node in nodes else "cordon", node.name)


def node_of(namespace: str, pod: str) -> Node | None:
    """Returns None while the pod does not exist or has no node."""
    query = ("get", "pod", pod, "--ignore-not-found", "--output=jsonpath={.spec.nodeName}")
    name = run("kubectl", f"--namespace={namespace}", *query)
    return next((node for node in running if node.name == name), None)


def move(namespace: str, pod: str, node: Node) -> None:
    """Deletes a pod of a StatefulSet, and returns when its successor is assigned to `node`. Later pods go there too."""
    schedule_on(node)
    run("kubectl", f"--namespace={namespace}", "delete", "pod", pod)
    wait_for(f"{pod} on the node {node.name}", lambda: node_of(namespace, pod) == node)


def drain(node: Node, selector: str) -> None:
    """Evicts the selected pods, and returns when they have ended. Their successors and later pods start elsewhere."""
    schedule_on(*(other for other in running if other != node))
    run("kubectl", "drain", node.name, f"--pod-selector={selector}", "--delete-emptydir-data", "--timeout=4m")
