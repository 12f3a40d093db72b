"""Writes the target file of a case."""

import json
import sys
from pathlib import Path

from case import LOCAL, ORDERS, Case

HTTP_CLIENT = """
read = { get = "/read/{{ key }}", value = "json" }
write = { post = "/write/{{ key }}/{{ value }}", fail = [401, 403, 429, 503] }
cas = { post = "/cas/{{ key }}/{{ from }}/{{ to }}", fail = [401, 403, 412, 429, 503], contention = "status == 412" }
"""
LOGIN = """
login = { post = "/login", keep.token = "json.token" }
headers.Authorization = "Bearer {{ token }}"
"""
ORDERS_WORKLOAD = """
[workload.orders]
final = [{ f = "read", value = ["$key", "$null"], for_each = "key" }]
values.key = { pick = ["a", "b", "c"] }"""
# The steps of the load, by the names of their operations.
ORDERS_LOAD = {
    "read": 'value = ["$key", "$null"], weight = 20',
    "write": 'value = ["$key", "$unique"], weight = 20',
    "order": "weight = 20",
}
LOAD_OF_HABITS = {
    "rare-operations": {"refund": "weight = 2", "coupon": "weight = 20, limit = 3"},
    "waiting-watch": {"await-stock": 'value = "$watch", weight = 10, limit = 2'},
}


def target_file(case: Case, folder: Path) -> str:
    lines = ['name = "truth"', f'workloads = ["{case.workload}"]', 'options.version = "1"']
    lines += ["", "[client]", *client(case, folder)]
    if case.workload == ORDERS:
        lines += orders_workload(case)
    if case.way == LOCAL:
        for role, count in case.counts().items():
            lines += ["", f"[role.{role}]", f"count = {count}", *local_role(case, role, folder)]
    return "\n".join([*lines, ""])


def client(case: Case, folder: Path) -> list[str]:
    lines = ['address = "{{ node.client_ip }}:8000"', 'role = "api"' if case.way == LOCAL else 'service = "api"']
    if not case.has_client_program:
        return [*lines, 'protocol = "http"', HTTP_CLIENT, LOGIN if "sessions" in case.habits else ""]
    command = ["env", f"TRUTH={folder}/truth", sys.executable, "-S", f"{folder}/service/client.py"]
    return [*lines, 'protocol = "json-lines"', f"command = {json.dumps(command)}"]


def orders_workload(case: Case) -> list[str]:
    load = dict(ORDERS_LOAD)
    for habit in case.habits:
        load |= LOAD_OF_HABITS.get(habit, {})
    steps = ", ".join(f'{{ f = "{name}", {fields} }}' for name, fields in load.items())
    ignored = json.dumps([name for name in load if name not in ("read", "write")])
    lines = [ORDERS_WORKLOAD, f"load = [{steps}]", f'check = {{ model = "per-key-register", ignore = {ignored} }}']
    if "waiting-watch" in case.habits:
        lines += ["values.watch = { unique = 1 }", 'read_only = ["await-stock"]', 'blocking = ["await-stock"]']
    return lines


def local_role(case: Case, role: str, folder: Path) -> list[str]:
    if role in ("queue", "cache"):
        return ['target = "redis"', 'options.appendfsync = "always"']
    lines = [f'command = "{sys.executable}"', f'args = ["-S", "{folder}/service/{role}.py"]']
    lines += [f'restart = "{case.restart}"', f'env.TRUTH = "{folder}/truth"', 'env.NODE = "{{ node.name }}"']
    lines += ['env.QUEUE = "{{ roles.queue.address }}"', 'after = ["queue"]']
    if role == "worker":
        return [*lines, 'env.VERSION = "{{ opt.version }}"']
    if case.has_cache:
        lines.append('env.CACHE = "{{ roles.cache.address }}"')
    return [*lines, "port = 8000"]
