"""Kills a worker inside a job. The next worker never runs that job."""

import asyncio
import os
import socket

import servers
from client import Client


async def submit(port: int) -> None:
    client = Client(servers.greeting(port))
    await client.connect()
    await client.submit(1)
    await client.queue.disconnect()


port = servers.free_port()
servers.redis(port)
os.environ["BROKER_URL"] = f"redis://{servers.HOST}:{port}"
asyncio.run(submit(port))

command = ["venv/bin/python", "-m", "saq", "worker.settings"]
# The job reports its start to this socket, and waits for an answer.
with socket.create_server((servers.HOST, 0)) as reports:
    reports.settimeout(120)
    first = servers.Process(["env", f"STORMGLASS_JOBS={servers.HOST}:{reports.getsockname()[1]}", *command])
    attempt, _address = reports.accept()
    first.kill()
second = servers.Process(command)
servers.finish(is_shown=not second.logs("working on 1", seconds=30))
