"""Asks every API node at a fixed pace, whatever the earlier requests do, and logs each request as `probed`.

Usage: independent_client.py FOLDER PARENT_PID

It has its own process, connections and keys. A fault reaches it only through the API. A request counts from the time
at which it was `due`. The time at which it was `sent` shows how late the machine let this process run.
"""

import json
import os
import selectors
import socket
import sys
import time
from dataclasses import dataclass

PACE_SECONDS = 0.05
TIMEOUT_SECONDS = 2.0
MOST_TICKS = 36_000
ARGUMENTS = {"read": "/k", "write": "/k/1", "cas": "/k/1/1", "increment": "/k/1", "submit": "/1", "add": "/1"}


@dataclass(frozen=True)
class Probe:
    node: str
    operation: str
    due: float
    sent: float


class IndependentClient:
    def __init__(self) -> None:
        with open("settings.json") as file:
            settings = json.load(file)
        self.nodes = [f"api-{number + 1}" for number in range(settings["apis"])]
        self.kinds: list[list[str]] = [kind for kind in (settings["changes"], settings["reads"]) if kind]
        self.log_file = os.open("log.jsonl", os.O_WRONLY | os.O_APPEND)
        self.open_probes = selectors.DefaultSelector()

    def run(self, parent: int) -> None:
        start = time.monotonic()
        for tick in range(MOST_TICKS):
            if os.getppid() != parent:
                return
            due = start + tick * PACE_SECONDS
            self.collect_until(due)
            round_number, node = divmod(tick, len(self.nodes))
            for operations in self.kinds:
                operation = operations[round_number % len(operations)]
                self.send(Probe(self.nodes[node], operation, due, time.monotonic()))

    def send(self, probe: Probe) -> None:
        connection = socket.socket(socket.AF_UNIX)
        connection.setblocking(False)
        try:
            connection.connect(f"{probe.node}.socket")
            connection.send(f"POST /{probe.operation}{ARGUMENTS.get(probe.operation, '')} HTTP/1.1\r\n\r\n".encode())
        except OSError:
            connection.close()
            self.log(probe, b"")
        else:
            self.open_probes.register(connection, selectors.EVENT_READ, (connection, probe))

    def collect_until(self, deadline: float) -> None:
        while True:
            for key, _ in self.open_probes.select(max(0, deadline - time.monotonic())):
                self.finish(*key.data)
            if time.monotonic() >= deadline:
                break
        for connection, probe in [key.data for key in self.open_probes.get_map().values()]:
            if time.monotonic() - probe.sent > TIMEOUT_SECONDS:
                self.finish(connection, probe)

    def finish(self, connection: socket.socket, probe: Probe) -> None:
        try:
            response = connection.recv(4096)
        except OSError:
            response = b""
        self.open_probes.unregister(connection)
        connection.close()
        self.log(probe, response)

    def log(self, probe: Probe, response: bytes) -> None:
        status = int(response.split()[1]) if response else None
        line = {"time": time.monotonic(), "event": "probed", "role": "user", **vars(probe), "status": status}
        if b"standby" in response:
            line["is_standby"] = True
        os.write(self.log_file, json.dumps(line).encode() + b"\n")


if __name__ == "__main__":
    os.chdir(sys.argv[1])
    IndependentClient().run(int(sys.argv[2]))
