"""Pauses the broker until the worker misses its heartbeats. The worker then gets no further job."""

import asyncio
import sys
import time
from pathlib import Path

import servers
from client import Client


def rabbitmq(port: int) -> servers.Process:
    data = servers.directory()
    mapper_port = servers.free_port()
    # Erlang would otherwise start a port mapper that outlives the script.
    servers.Process(["epmd", "-d", "-address", servers.HOST, "-port", str(mapper_port)], ready="epmd running")
    config = Path(data) / "rabbitmq.conf"
    config.write_text(f"listeners.tcp.1 = {servers.HOST}:{port}\n")
    settings = [
        f"HOME={data}",
        f"ERL_EPMD_PORT={mapper_port}",
        "RUNNING_UNDER_SYSTEMD=1",
        "RABBITMQ_NODENAME=rabbit@localhost",
        f"RABBITMQ_DIST_PORT={servers.free_port()}",
        f"RABBITMQ_CONFIG_FILE={config}",
        f"RABBITMQ_MNESIA_BASE={data}",
        f"RABBITMQ_LOG_BASE={data}",
        f"RABBITMQ_ENABLED_PLUGINS_FILE={data}/plugins",
        "RABBITMQ_LOGS=-",
        "RABBITMQ_SERVER_ERL_ARGS=+S 1:1 +sbwt none -kernel inet_dist_use_interface {127,0,0,1}",
    ]
    return servers.Process(["env", *settings, "/usr/lib/rabbitmq/bin/rabbitmq-server"], ready="startup complete")


async def submit(port: int, job: int) -> None:
    client = Client(servers.greeting(port))
    await client.connect()
    await client.submit(job)
    await client.connection.close()


port = servers.free_port()
broker = rabbitmq(port)
worker = servers.Process([sys.executable, "worker.py", f"{servers.HOST}:{port}"], ready="consuming")
asyncio.run(submit(port, 1))
worker.expect("working on 1")

broker.pause()
paused_at = time.monotonic()
worker.expect("was stuck")
print(f"the worker gave up after {time.monotonic() - paused_at:.0f} s")
broker.resume()
asyncio.run(submit(port, 2))
servers.finish(is_shown=not worker.logs("working on 2", seconds=30))
