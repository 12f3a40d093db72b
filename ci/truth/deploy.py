"""Writes the files of a case, and deploys its service in one of four ways."""

import json
import secrets
import shutil
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict
from pathlib import Path

from case import CHANGES, COMPOSE, CONTAINERS, LOCAL, READS, RESTARTS, Case
from oracle.record import Plan
from target_file import target_file

SERVICE = Path(__file__).resolve().parent / "service"
LOG = "truth/log.jsonl"
PYTHON_IMAGE = "localhost/python:truth"
REDIS_IMAGE = "localhost/redis:truth"
IMAGES = (f"python={PYTHON_IMAGE}", f"redis={REDIS_IMAGE}")
DURABLE_REDIS = ["redis-server", "--appendonly", "yes", "--appendfsync", "always", "--save", ""]
# ci/engines/cluster.py has these names.
CONTEXT = "test"
AGENT_IMAGE = "localhost/stormglass-agent:test"
TIMEOUT_SECONDS = 300

Object = dict[str, object]


@contextmanager
def deployed(case: Case, folder: Path) -> Iterator[list[str]]:
    """Yields the flags that make `stormglass run target.toml` find the service."""
    if case.way == LOCAL:
        yield []
    elif case.way == COMPOSE:
        write_compose_file(case, folder)
        # The log must outlive the private copy, so its volume stays the real one.
        yield ["--compose=compose.json", "--allow=external-volumes"]
    elif case.way == CONTAINERS:
        yield from running_containers(case, folder)
    else:
        yield from running_pods(case, folder)


def write_files(case: Case, folder: Path) -> None:
    shutil.copytree(SERVICE, folder / "service", ignore=shutil.ignore_patterns("__pycache__"))
    (folder / "truth").mkdir()
    operations = {"changes": CHANGES[case.workload], "reads": READS[case.workload]}
    settings = asdict(case) | {"counts": case.counts()} | operations
    (folder / "truth/settings.json").write_text(json.dumps(settings, indent=1))
    (folder / LOG).write_text(json.dumps({"event": "plan", **asdict(plan(case))}) + "\n")
    (folder / "target.toml").write_text(target_file(case, folder))


def plan(case: Case) -> Plan:
    return Plan(
        workload=case.workload,
        promise=case.promise,
        workers=case.workers,
        lists_effects=case.lists_effects,
        reconnects=bool(case.reconnects),
        is_exclusive=case.is_exclusive,
        fails_on_log_errors=case.fails_on_log_errors,
        recovery_limit=case.recovery_limit,
        deadline=case.deadline,
        max_outage=case.max_outage,
        max_p99=case.max_p99,
        serves_without=case.serves_without,
        restarted_roles=[fault.role for fault in case.faults if fault.kind in RESTARTS],
        unix_offset=time.time() - time.monotonic(),
    )


def environment(case: Case) -> dict[str, str]:
    # By default, looking up the name of a stopped container takes 5 s, which is most of the recovery limit.
    variables = {"TRUTH": "/truth", "QUEUE": "queue:6379", "RES_OPTIONS": "timeout:1 attempts:1"}
    if case.has_cache:
        variables["CACHE"] = "cache:6379"
    return variables


def write_compose_file(case: Case, folder: Path) -> None:
    services: dict[str, Object] = {}
    for role, count in case.counts().items():
        if role in ("queue", "cache"):
            services[role] = {"image": REDIS_IMAGE, "command": DURABLE_REDIS, "restart": "always"}
            continue
        services[role] = {
            "image": PYTHON_IMAGE,
            "command": ["python3", "-S", f"/service/{role}.py"],
            "environment": environment(case),
            "volumes": [f"{folder}/service:/service:ro", "truth:/truth"],
            "restart": case.restart,
            "deploy": {"replicas": count},
        }
    truth = {"driver_opts": {"type": "none", "o": "bind", "device": f"{folder}/truth"}}
    project = {"services": services, "volumes": {"truth": truth}, "networks": {"default": {"internal": True}}}
    (folder / "compose.json").write_text(json.dumps(project, indent=1))


def call(*command: str | Path) -> None:
    subprocess.run(command, check=True, capture_output=True, text=True, timeout=TIMEOUT_SECONDS)


def unique_name(case: Case) -> str:
    return f"truth-{case.seed}-{secrets.token_hex(3)}"


def running_containers(case: Case, folder: Path) -> Iterator[list[str]]:
    write_compose_file(case, folder)
    project = unique_name(case)
    compose = ("docker", "compose", f"--project-name={project}", f"--file={folder}/compose.json")
    try:
        call(*compose, "up", "--detach", "--wait")
        yield [f"--containers=project={project}", "--yes"]
    finally:
        call(*compose, "down", "--volumes", "--timeout=1")


def running_pods(case: Case, folder: Path) -> Iterator[list[str]]:
    namespace = unique_name(case)
    kubectl = ("kubectl", f"--context={CONTEXT}", f"--namespace={namespace}")
    items = [item for role in case.counts() for item in manifests(case, role, folder)]
    (folder / "pods.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}, indent=1))
    call(*kubectl, "create", "namespace", namespace)
    try:
        call(*kubectl, "apply", "--validate=false", f"--filename={folder}/pods.json")
        call(*kubectl, "wait", "deployments", "--all", "--for=condition=Available", "--timeout=4m")
        yield ["--pods=app=truth", *kubectl[1:], f"--agent-image={AGENT_IMAGE}", "--yes"]
    finally:
        call(*kubectl, "delete", "namespace", namespace, "--timeout=4m")


def manifests(case: Case, role: str, folder: Path) -> Iterator[Object]:
    labels = {"app": "truth", "role": role}
    container: Object
    volumes: list[Object]
    if role in ("queue", "cache"):
        service = {"selector": labels, "ports": [{"port": 6379}]}
        yield {"apiVersion": "v1", "kind": "Service", "metadata": {"name": role}, "spec": service}
        # An `emptyDir` outlives a crash, and no case replaces the pod of a Redis.
        volumes = [{"name": "data", "emptyDir": {}}]
        container = {"image": REDIS_IMAGE, "args": DURABLE_REDIS}
    else:
        volumes = [{"name": name, "hostPath": {"path": str(folder / name)}} for name in ("service", "truth")]
        variables = [{"name": name, "value": value} for name, value in environment(case).items()]
        container = {"image": PYTHON_IMAGE, "command": ["python3", "-BS", f"/service/{role}.py"], "env": variables}
    mounts = [{"name": volume["name"], "mountPath": f"/{volume['name']}"} for volume in volumes]
    container |= {"name": role, "imagePullPolicy": "Never", "volumeMounts": mounts}
    pod = {"containers": [container], "volumes": volumes, "terminationGracePeriodSeconds": 2}
    template = {"metadata": {"labels": labels}, "spec": pod}
    deployment = {"replicas": case.counts()[role], "selector": {"matchLabels": labels}, "template": template}
    yield {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": role}, "spec": deployment}
