"""Follows a stream in order, and remembers which of its jobs are done."""

import asyncio
import sqlite3
import sys

import nats
import stormglass


async def main(address: str, data: str) -> None:
    db = sqlite3.connect(f"{data}/done.db", isolation_level=None)
    db.execute("CREATE TABLE IF NOT EXISTS done (job INTEGER PRIMARY KEY)")

    async def work(message: nats.aio.msg.Msg) -> None:
        job = int(message.data)
        if db.execute("SELECT 1 FROM done WHERE job = ?", [job]).fetchall():
            return
        async with stormglass.job(job):
            print(f"working on {job}", flush=True)
        db.execute("INSERT INTO done VALUES (?)", [job])

    closed = asyncio.Event()

    async def on_close() -> None:
        closed.set()

    connection = await nats.connect(f"nats://{address}", max_reconnect_attempts=-1, ping_interval=5, closed_cb=on_close)
    streams = connection.jetstream()
    await streams.add_stream(name="jobs", subjects=["jobs"])
    await streams.subscribe("jobs", cb=work, ordered_consumer=True)
    print("following", flush=True)
    await closed.wait()


asyncio.run(main(*sys.argv[1:]))
