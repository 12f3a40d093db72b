"""A pool of PostgreSQL connections. With BROKEN=1, it takes back connections that are dead."""

import os

import asyncpg

BROKEN = os.environ.get("BROKEN") == "1"


class PoolError(Exception):
    """The database is unavailable."""


class Pool:
    def __init__(self, url: str) -> None:
        self.url = url
        self.idle: list[asyncpg.Connection] = []

    async def ping(self) -> bool:
        connection = None
        try:
            connection = self.idle.pop() if self.idle else await asyncpg.connect(self.url)
            return bool(await connection.fetchval("SELECT true"))
        except (OSError, asyncpg.PostgresError, asyncpg.InterfaceError, asyncpg.InternalClientError) as error:
            raise PoolError(error) from error
        finally:
            if connection and (BROKEN or not connection.is_closed()):
                self.idle.append(connection)

    async def aclose(self) -> None:
        for connection in self.idle:
            await connection.close()
