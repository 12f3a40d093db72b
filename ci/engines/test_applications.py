"""Tests what cluster.py gives to applications, and then `--pods`. Arguments: PROGRAM [FILTER...]."""

import sys

import test_pod_faults
import test_pod_findings
import test_pod_links
import test_pod_nodes
import test_pod_safety
import test_pod_servers
import test_pod_shapes
import test_pod_sidecars
from cluster import ON_LAPTOP, add_namespace, load_agent_image, start_cluster
from controller import PROGRAM
from engine import run, run_tests, wait_for
from etcd_pods import MEMBERS, Etcd
from image import load_stand_ins

CURL_CANNOT_CONNECT = 7


def test_node_reaches_pods_and_services_and_laptop_does_not(etcd: Etcd) -> None:
    def check(address: str) -> None:
        request = ("curl", "--max-time", "5", f"http://{address}:2379/version")
        wait_for(address, lambda: "etcdserver" in run(*request, code=None), 30)
        run(*ON_LAPTOP, *request, code=CURL_CANNOT_CONNECT)

    check(etcd.field("pod/etcd-0", ".status.podIP"))
    check(etcd.field("service/etcd-client", ".spec.clusterIP"))
    etcd.etcdctl("etcd-0", "--endpoints=etcd-client:2379", "put", "key", "value")


def test_etcd_keeps_a_write_when_all_members_crash_or_are_deleted(etcd: Etcd) -> None:
    etcd.etcdctl("etcd-0", "put", "key", "value")
    for member in MEMBERS:
        etcd.crash(member)
    etcd.wait_until_ready(restarts=1)
    etcd.kubectl("delete", "pods", *MEMBERS)
    etcd.wait_until_ready()
    for member in MEMBERS:
        assert etcd.etcdctl(member, "get", "key").split() == ["key", "value"]


def test_sidecars_start_with_and_without_a_target(etcd: Etcd) -> None:
    for name, target, first_process in (("network", None, "sleep"), ("processes", "etcd", "etcd")):
        etcd.add_sidecar(name, target)
        script = "cat /proc/1/comm; grep CapEff /proc/self/status; stormglass --version"
        process, _, capabilities, program, *_ = etcd.shell(name, script).split()
        net_admin_and_sys_ptrace = 1 << 12 | 1 << 19
        assert int(capabilities, 16) & net_admin_and_sys_ptrace == net_admin_and_sys_ptrace
        assert (process, program) == (first_process, "stormglass")


def test_rbac_and_pod_security_refuse_sidecars(etcd: Etcd) -> None:
    etcd.kubectl("create", "rolebinding", "editor", "--clusterrole=edit", "--user=editor")
    refusal = etcd.request_sidecar("editor", "--as=editor")
    # `kubectl patch` reads the subresource first.
    assert 'cannot get resource "pods/ephemeralcontainers"' in refusal, refusal
    add_namespace(etcd.namespace, "restricted")
    etcd.kubectl("delete", "pod", "etcd-0", "--as=editor")
    etcd.wait_until_ready()
    add_namespace(etcd.namespace, "baseline")
    refusal = etcd.request_sidecar("baseline")
    assert "violates PodSecurity" in refusal, refusal


def main() -> int:
    start_cluster(applications=True)
    load_agent_image(PROGRAM)
    load_stand_ins("etcd=localhost/etcd:test", "redis=localhost/redis:test")
    of_faults = (test_pod_faults, test_pod_links, test_pod_nodes, test_pod_sidecars)
    of_pods = (test_pod_findings, test_pod_safety, test_pod_servers, test_pod_shapes)
    modules = (globals(), *map(vars, of_faults), *map(vars, of_pods))
    named = [item for module in modules for name, item in module.items() if name.startswith("test_")]
    # The imported modules have such names too.
    tests = [item for item in named if callable(item)]
    return run_tests(tests, Etcd, sys.argv[2:])


if __name__ == "__main__":
    sys.exit(main())
