"""A rate limiter that admits all requests while Redis is down. With BROKEN=1, it takes a full pool for an outage."""

import asyncio
import os

import redis.asyncio

BROKEN = os.environ.get("BROKEN") == "1"
REQUESTS_PER_USER = 100


class Limiter:
    def __init__(self, url: str, *, connections: int, patience: float) -> None:
        self.redis = redis.asyncio.Redis.from_url(url, lib_name=None, lib_version=None)
        self.connections = asyncio.Semaphore(connections)
        self.patience = patience
        self.is_bypassed = False

    async def admit(self, user: int) -> str:
        try:
            async with asyncio.timeout(self.patience):
                await self.connections.acquire()
        except TimeoutError:
            return self.bypass() if BROKEN else "busy"
        try:
            requests = await self.redis.incr(f"requests:{user}")
        except redis.ConnectionError:
            return self.bypass()
        finally:
            self.connections.release()
        return "admitted" if requests <= REQUESTS_PER_USER else "denied"

    def bypass(self) -> str:
        self.is_bypassed = True
        return "admitted"

    async def aclose(self) -> None:
        await self.redis.aclose()
