"""Breaks the connection at one acknowledgement for each thread. The worker then runs no further job."""

import importlib
import os

import servers

THREADS = 2

port = servers.free_port()
servers.redis(port)
relay = servers.Relay(port)
os.environ["BROKER_URL"] = f"redis://{servers.HOST}:{relay.port}"
tasks = importlib.import_module("tasks")
worker = servers.Process(["venv/bin/dramatiq", "tasks", "--processes=1", f"--threads={THREADS}"])

for job in range(THREADS):
    relay.cut_at = b"\r\nack\r\n"
    tasks.work.send(job)
    worker.expect(f"working on {job}")
    assert servers.within(30, lambda: relay.cut_at is None)
tasks.work.send(99)
servers.finish(is_shown=not worker.logs("working on 99", seconds=20))
