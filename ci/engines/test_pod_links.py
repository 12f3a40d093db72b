"""Tests that network faults of `--pods` are verified under a network policy, and after pods have moved."""

import json
from collections.abc import Iterator
from contextlib import contextmanager

from cluster import KUBECONFIG, Object
from controller import BAD_INPUT, VALID, Controller, on_node, pods_of, schedule
from engine import SCRATCH, run
from etcd_pods import Etcd
from nodes import FIRST, SECOND, node_of, running, schedule_on
from observer import DELAY, ISOLATION, Observer
from test_pod_faults import start
from test_pod_safety import add_pod
from test_pod_shapes import deploy, redis

ONE_WAY: Object = {"class": "partition", "kind": "one", "grudge": {"etcd-0": ["etcd-1"]}}


@contextmanager
def network_policy() -> Iterator[None]:
    """Admits only DNS and the ports of etcd between pods, as a plugin that enforces policies does."""
    rules = "ct state established,related accept; udp dport 53 accept; tcp dport { 2379, 2380 } accept;"
    table = f"table ip between_pods {{ chain admit {{ type filter hook forward priority 0; policy drop; {rules} }}; }}"
    for node in running:
        run(*node.command("nft", "--file", "-"), stdin=table)
    try:
        yield
    finally:
        for node in running:
            run(*node.command("nft", "delete", "table", "ip", "between_pods"))


def test_network_faults_are_verified_under_a_policy(etcd: Etcd) -> None:
    observer = Observer(etcd)
    with network_policy():
        controller = start(etcd, schedule(ISOLATION, ONE_WAY, DELAY, seconds=10))
        controller.await_event("partition")
        assert observer.is_isolated()
        assert controller.finish(VALID).installed() == {"partition": 2, "network": 1}
        assert not observer.is_isolated()
    evidence = controller.events("partition")[0]["evidence"]["network_policy"]
    assert len(evidence["verified_by_connections"]) == 4 and not evidence["not_verified"], evidence


def test_a_link_that_a_policy_closes_takes_no_partition(etcd: Etcd) -> None:
    deploy(etcd, redis(ports=[{"containerPort": 6379}]))
    add_pod(etcd, "idle", {"app": "idle"})
    cut = schedule({"class": "partition", "kind": "one", "grudge": {"db-1": ["idle"], "idle": ["db-1"]}})
    with network_policy():
        alone = Controller("run", "redis", *pods_of(etcd.namespace, "app in (db, idle)"), *cut, "--yes")
        alone.finish(BAD_INPUT, "could not be verified", "or a TCP port")
        beside = Controller("run", "etcd", *pods_of(etcd.namespace, "app in (db, idle, etcd)"), *cut, "--yes")
        assert beside.finish(None).installed() == {"partition": 0}
    assert "a network policy admits neither" in json.dumps(beside.events("partition"))


def command(etcd: Etcd, begin: str, pod: str) -> str:
    """Returns the flag that defines the fault `move`, after which `pod` has another uid."""
    kubectl = f"kubectl --kubeconfig={KUBECONFIG} --namespace={etcd.namespace}"
    file = SCRATCH / "move.toml"
    file.write_text(f"""
        [fault.move]
        begin = "{begin.replace("kubectl", kubectl)}"
        seen.changes = "{kubectl} get pods {pod} --output=jsonpath={{..metadata.uid}}"
        timeout = "4m"
        seen_within = "2m"
    """)
    return f"--fault-file={file}"


MOVE: Object = {"class": "command", "name": "move"}


def test_partitions_heal_after_a_pod_has_moved_to_another_node(etcd: Etcd) -> None:
    schedule_on(SECOND)
    pod = "statefulset.kubernetes.io/pod-name=etcd-0"
    drain = command(etcd, f"kubectl drain {FIRST.name} --pod-selector={pod}", f"--selector={pod}")
    # The rule for the clients needs their address as the new node sees it.
    clients = {"class": "partition", "kind": "one", "grudge": {"etcd-0": ["clients"], "clients": ["etcd-0"]}}
    controller = start(etcd, [drain, *schedule(MOVE, ISOLATION, clients, seconds=6)])
    assert controller.finish(VALID).installed() == {"command": 1, "partition": 2}
    assert node_of(etcd.namespace, "etcd-0") == SECOND


def test_the_pod_of_a_rollout_takes_the_node_of_its_predecessor(etcd: Etcd) -> None:
    deploy(etcd, redis())
    steps = "kubectl rollout restart deployment/db && kubectl rollout status deployment/db"
    faults = schedule(MOVE, on_node("pause", "db-1"), seconds=6)
    flags = (*pods_of(etcd.namespace, "app in (etcd, db)"), command(etcd, steps, "--selector=app=db"), *faults)
    assert Controller("run", "etcd", *flags, "--yes").finish(VALID).installed() == {"command": 1, "pause": 1}
