"""Restarts the server, which keeps ordered consumers only in memory. The worker then gets no further job."""

import asyncio
import sys

import servers
from client import Client


async def submit(port: int, job: int) -> None:
    client = Client(servers.greeting(port))
    await client.connect()
    await client.submit(job)
    await client.connection.close()


port = servers.free_port()
command = ["/usr/sbin/nats-server", "-a", servers.HOST, "-p", str(port), "-js", "-sd", servers.directory()]
broker = servers.Process(command, ready="Server is ready")
worker = servers.Process([sys.executable, "worker.py", f"{servers.HOST}:{port}", servers.directory()], ready="following")
asyncio.run(submit(port, 1))
worker.expect("working on 1")

broker.kill()
broker.start()
asyncio.run(submit(port, 2))
servers.finish(is_shown=not worker.logs("working on 2", seconds=40))
