import os

import stormglass
from redis.asyncio import Redis
from saq import Queue


async def work(_context: object, *, number: int) -> None:
    async with stormglass.job(number):
        print(f"working on {number}", flush=True)


queue = Queue(Redis.from_url(os.environ["BROKER_URL"], socket_timeout=5))
settings = {"queue": queue, "functions": [work], "concurrency": 2, "dequeue_timeout": 2, "timers": {"sweep": 3}}
