#!/usr/bin/env python3
"""Measures runs without a sandbox, and the proxy of a test beside socat. Needs Redis, PostgreSQL and socat.

harness/benches/relays.py STORMGLASS
"""

import json
import os
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from statistics import median

ROUNDS = 5
LOADS = {
    "1 client": "-t set -c 1 -n 5000",
    "20 clients": "-t set -c 20 -n 20000",
    "writes of 1 MB": "-t set -c 1 -n 300 -d 1000000",
    "reads of 1 MB": "-t get -c 1 -n 300 -d 1000000",
}


def with_sandbox(policy: str) -> dict[str, str]:
    return {**os.environ, "STORMGLASS_SANDBOX": policy}


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as server:
        return int(server.getsockname()[1])


@contextmanager
def listening(port: int, *command: str) -> Iterator[None]:
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as process:
        try:
            for _ in range(500):
                with socket.socket() as probe:
                    if probe.connect_ex(("127.0.0.1", port)) == 0:
                        break
                time.sleep(0.02)
            yield
        finally:
            process.kill()


@contextmanager
def port_of_test(program: str, target: str) -> Iterator[int]:
    pipe = subprocess.PIPE
    with subprocess.Popen([program, "drive", target], stdin=pipe, stdout=pipe, env=with_sandbox("off")) as run:
        assert run.stdin
        assert run.stdout
        for request in ({"op": "start", "protocol": 1}, {"op": "address"}):
            run.stdin.write(json.dumps({"id": 1, **request}).encode() + b"\n")
            run.stdin.flush()
            result = json.loads(run.stdout.readline())["result"]
        yield result["port"]
        run.communicate(b'{"id": 2, "op": "stop"}\n')


def raft_operations(program: str, policy: str) -> int:
    command = [program, "run", "raft-kv", "--faults=none", "--rate=0", "--time-limit=4s", "--json"]
    run = subprocess.run(command, env=with_sandbox(policy), capture_output=True, check=True)
    return int(json.loads(run.stdout)["coverage"]["operations"]["ok"])


def requests_a_second(port: int, load: str) -> float:
    table = subprocess.check_output(["redis-benchmark", "--csv", "-p", str(port), *load.split()], text=True)
    return float(table.splitlines()[-1].split(",")[1].strip('"'))


def compare_with_socat(program: str) -> None:
    server = free_port()
    with listening(server, "redis-server", "--bind", "127.0.0.1", "--port", str(server), "--save", ""):
        socat = free_port()
        ends = [f"TCP-LISTEN:{socat},bind=127.0.0.1,fork,nodelay,backlog=128", f"TCP:127.0.0.1:{server},nodelay"]
        with listening(socat, "socat", *ends), port_of_test(program, f"redis://127.0.0.1:{server}") as proxy:
            for name, load in LOADS.items():
                ratios = [requests_a_second(proxy, load) / requests_a_second(socat, load) for _ in range(ROUNDS)]
                print(f"{name}: {median(ratios):.2f} times the speed of socat")


def seconds_to_postgres(program: str) -> float:
    began = time.monotonic()
    with port_of_test(program, "postgres"):
        return time.monotonic() - began


def main(program: str) -> None:
    ratios = [raft_operations(program, "off") / raft_operations(program, "required") for _ in range(ROUNDS)]
    print(f"raft-kv: {median(ratios):.2f} times its throughput in the sandbox")
    compare_with_socat(program)
    first, *later = (seconds_to_postgres(program) for _ in range(ROUNDS + 1))
    print(f"PostgreSQL is ready after {first:.2f} s at first, and then after {median(later):.2f} s")


if __name__ == "__main__":
    binary = os.path.abspath(sys.argv[1])
    with tempfile.TemporaryDirectory() as work:
        os.chdir(work)
        os.environ["STORMGLASS_CACHE"] = work
        main(binary)
