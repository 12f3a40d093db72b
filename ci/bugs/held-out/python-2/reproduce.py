"""Breaks the worker's connection inside a transaction. Every later transaction of the worker fails."""

import asyncio
import sys

import servers
from client import Client


async def submit(port: int, job: int) -> None:
    client = Client(servers.greeting(port))
    await client.connect()
    await client.submit(job)
    await client.db.close()


port = servers.free_port()
servers.postgres(port)
relay = servers.Relay(port)
worker = servers.Process([sys.executable, "worker.py", servers.HOST, str(relay.port)], ready="polling")

relay.cut_at = b"DELETE"
asyncio.run(submit(port, 1))
worker.expect("will try again")
asyncio.run(submit(port, 2))
servers.finish(is_shown=not worker.logs("working on 2", seconds=15))
