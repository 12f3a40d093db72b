"""Tests the settings and restarts of sidecars, and the selection of a pod's containers."""

from cluster import Object
from controller import BAD_INPUT, INVALID, VALID, Controller, on_node, pods_of, schedule
from engine import run
from etcd_pods import MANIFESTS, Etcd
from nodes import FIRST
from test_pod_shapes import HELPER, NODE, crash, deploy, redis, start


def sidecars(etcd: Etcd, field: str) -> list[Object]:
    [pod] = etcd.pods("app=db")
    return list((pod["spec"] | pod["status"]).get(field, []))


def test_a_clock_fault_reaches_a_container_with_its_own_seccomp_profile(etcd: Etcd) -> None:
    profile = {"type": "RuntimeDefault"}
    context = {
        "runAsUser": 1001,
        "readOnlyRootFilesystem": True,
        "allowPrivilegeEscalation": False,
        "capabilities": {"drop": ["ALL"]},
        "seccompProfile": profile,
    }
    deploy(etcd, redis(securityContext=context))
    skew = on_node("clock", NODE) | {"clock": {"kind": "offset", "offset_ms": 60_000}}
    assert start(etcd, "--allow=clock", *schedule(skew, seconds=6)).finish(VALID).installed() == {"clock": 1}
    [joined] = [it for it in sidecars(etcd, "ephemeralContainers") if "targetContainerName" in it]
    assert joined["securityContext"]["seccompProfile"] == profile


def test_sidecars_that_die_are_started_again(etcd: Etcd) -> None:
    deploy(etcd, redis())
    pause = on_node("pause", NODE)
    controller = start(etcd, *schedule(pause, pause, pause, seconds=8))
    controller.await_event("pause")
    for status in sidecars(etcd, "ephemeralContainerStatuses"):
        FIRST.ctr("tasks", "kill", "--all", "--signal=SIGKILL", status["containerID"].removeprefix("containerd://"))
    assert controller.finish(VALID).installed() == {"pause": 3}
    assert len(sidecars(etcd, "ephemeralContainers")) == 4


def test_service_names_the_container_of_the_server(etcd: Etcd) -> None:
    # The first container has the usual port, and keeps its data.
    other = redis("--appendonly yes", name="other", ports=[{"containerPort": 6379}])
    deploy(etcd, HELPER, other, redis("--port 7000", ports=[{"containerPort": 7000}]))
    start(etcd, "--service=db/missing", *crash()).finish(BAD_INPUT, "expected one of: helper, other, server")
    start(etcd, "--service=db/server", *crash()).finish(INVALID, "missing from the final read")


def test_a_fault_names_the_sentinel_beside_a_server(etcd: Etcd) -> None:
    etcd.kubectl("delete", "statefulset", "etcd")
    run("kubectl", f"--namespace={etcd.namespace}", "apply", f"--filename={MANIFESTS}/redis.yaml")
    etcd.kubectl("rollout", "status", "statefulset/redis", "--timeout=4m")

    def begin(*flags: str) -> Controller:
        client = ("--workload=set", "--opt=sentinel=main", "--yes", "--time-limit=20s", "--fault-interval=6s")
        return Controller("run", "redis", *pods_of(etcd.namespace, "app=redis"), *client, *flags)

    def restarts(container: str) -> int:
        statuses = [it for pod in etcd.pods("app=redis") for it in pod["status"]["containerStatuses"]]
        return sum(it["restartCount"] for it in statuses if it["name"] == container)

    begin("--faults=crash@redis/server").finish(BAD_INPUT, "write @redis for @redis/server")
    begin("--faults=replace@redis/sentinel").finish(BAD_INPUT, "only `pause`, `crash` and `clock`")
    # These servers would lose their data at a crash.
    controller = begin("--faults=crash@redis/sentinel").finish(VALID)
    assert restarts("server") == 0 and restarts("sentinel") == controller.installed()["crash"] > 0
    stored = controller.out / "schedule.json"
    begin(f"--schedule={stored}", "--dry-run").finish(VALID, "redis-0, container sentinel")
    chosen = begin("--service=redis/sentinel", "--faults=pause:primaries").finish(VALID)
    assert chosen.installed()["pause"] > 0
