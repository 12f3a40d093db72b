"""Stops PostgreSQL while requests with a timeout wait for the pool. No request succeeds after the restart."""

import asyncio
import signal

import psycopg
import servers
from client import Orders


async def is_served(orders: Orders, attempts: int) -> bool:
    for _ in range(attempts):
        try:
            await asyncio.wait_for(orders.read_all(), timeout=1)
        except (TimeoutError, psycopg.OperationalError) as error:
            print(repr(error))
        else:
            return True
    return False


async def recovers() -> bool:
    port = servers.free_port()
    server = servers.postgres(port)
    orders = Orders(servers.greeting(port))
    await orders.connect()
    async with orders.pool as pool:
        await pool.wait()
        async with pool.connection() as connection:
            await connection.execute("CREATE TABLE orders (id bigint PRIMARY KEY)")
        server.kill(signal.SIGQUIT)
        assert not await is_served(orders, attempts=9)
        server.start()
        return await is_served(orders, attempts=25)


servers.finish(is_shown=not asyncio.run(recovers()))
