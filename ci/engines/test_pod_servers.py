"""Tests that the built-in clients take their login from pods, and leave neither data nor secrets."""

from cluster import Object
from controller import VALID, Controller, pods_of
from engine import run
from etcd_pods import Etcd
from image import load_stand_ins
from test_pod_shapes import deploy, redis

PASSWORD = "made-up-password-1"
SHORT = ("--workload=set", "--time-limit=3s", "--yes")


def from_secret(etcd: Etcd, variable: str) -> list[Object]:
    etcd.kubectl("create", "secret", "generic", "login", f"--from-literal=password={PASSWORD}")
    return [{"name": variable, "valueFrom": {"secretKeyRef": {"name": "login", "key": "password"}}}]


def test_a_password_comes_from_a_secret_and_is_masked(etcd: Etcd) -> None:
    command = ["sh", "-c", 'echo "logged $WORD"; exec redis-server --requirepass "$WORD"']
    deploy(etcd, redis(env=from_secret(etcd, "WORD")) | {"command": command})
    controller = Controller("run", "redis", *pods_of(etcd.namespace, "app=db"), *SHORT).finish(VALID)
    assert f"logged {'*' * len(PASSWORD)}" in controller.log("db-1")
    run("grep", "--recursive", PASSWORD, controller.out, code=1)


def test_postgres_in_a_pod_keeps_no_table_of_the_run(etcd: Etcd) -> None:
    image = "localhost/postgres:test"
    load_stand_ins(f"postgres={image}")
    ready = {"exec": {"command": ["pg_isready", "--host=127.0.0.1"]}, "periodSeconds": 1}
    variables = from_secret(etcd, "POSTGRES_PASSWORD")
    deploy(etcd, {"name": "server", "image": image, "env": variables, "readinessProbe": ready})
    Controller("run", "postgres", *pods_of(etcd.namespace, "app=db"), *SHORT).finish(VALID)
    query = "SELECT count(*) FROM pg_tables WHERE schemaname = 'public'"
    assert etcd.kubectl("exec", "deployment/db", "--", "psql", "-U", "postgres", "-Atc", query).strip() == "0"
