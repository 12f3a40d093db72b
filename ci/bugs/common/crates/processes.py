"""Starts the servers and the client program of a script that repeats a bug."""

from __future__ import annotations

import json
import select
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

SHOWN = 10
HOST = "127.0.0.1"
OPERATION_TIMEOUT_MS = 2000
WAIT_SECONDS = 20


def free_port() -> int:
    with socket.create_server((HOST, 0)) as listener:
        return int(listener.getsockname()[1])


def wait_for_port(port: int) -> None:
    deadline = time.monotonic() + WAIT_SECONDS
    while time.monotonic() < deadline:
        with socket.socket() as probe:
            if probe.connect_ex((HOST, port)) == 0:
                return
        time.sleep(0.05)
    raise RuntimeError(f"no server listens on port {port} after {WAIT_SECONDS} s")


@contextmanager
def running_server(command: list[str], port: int) -> Iterator[subprocess.Popen[bytes]]:
    """Starts the server in an empty folder, and kills it at the end."""
    with tempfile.TemporaryDirectory() as folder, subprocess.Popen(command, cwd=folder) as process:
        try:
            wait_for_port(port)
            yield process
        finally:
            process.kill()


class Client:
    def __init__(self, process: subprocess.Popen[str]) -> None:
        self.process = process
        self.next_id = 0

    def ask(self, operation: str, value: object) -> dict[str, Any]:
        """Returns the answer, or raises TimeoutError."""
        assert self.process.stdout is not None
        request = {"id": self.next_id, "f": operation, "value": value}
        self.next_id += 1
        print(json.dumps(request), file=self.process.stdin, flush=True)
        readable, _, _ = select.select([self.process.stdout], [], [], WAIT_SECONDS)
        if not readable:
            raise TimeoutError(f"{request} has no answer after {WAIT_SECONDS} s")
        line = self.process.stdout.readline()
        answer: dict[str, Any] = json.loads(line)
        print(request, answer, flush=True)
        return answer

    def require(self, operation: str, value: object) -> Any:
        """Returns the value of an operation that must succeed."""
        answer = self.ask(operation, value)
        if answer["type"] != "ok":
            raise RuntimeError(f"{operation} did not succeed: {answer}")
        return answer["value"]


@contextmanager
def running_client(**greeting: object) -> Iterator[Client]:
    with subprocess.Popen(["bin/client"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        try:
            client = Client(process)
            client.require("hello", {"op_timeout_ms": OPERATION_TIMEOUT_MS, **greeting})
            yield client
        finally:
            process.kill()
