"""Runs predictions from a Redis list. The program is both the producer and the worker."""

import logging
import sys
import time

import redis
import stormglass

QUEUE = "predictions"
RUNNING = "predictions:running"
STUCK_SECONDS = 4
REQUEUE = """
local stuck = redis.call('ZRANGEBYSCORE', KEYS[2], '-inf', ARGV[1])
for _, task in ipairs(stuck) do
    redis.call('ZREM', KEYS[2], task)
    redis.call('LPUSH', KEYS[1], task)
end
"""
log = logging.getLogger("worker")


def open_redis(url: str, timeout: float) -> redis.Redis:
    return redis.Redis.from_url(url, decode_responses=True, socket_timeout=timeout, socket_connect_timeout=timeout)


def run_one(db: redis.Redis) -> None:
    if taken := db.blpop([QUEUE], timeout=1):
        task = taken[1]
        db.zadd(RUNNING, {task: time.time()})
        with stormglass.job(task):
            print("predicting", task)
        db.zrem(RUNNING, task)


def work(db: redis.Redis) -> None:
    next_sweep = 0.0
    while True:
        try:
            if time.monotonic() >= next_sweep:
                db.eval(REQUEUE, 2, QUEUE, RUNNING, time.time() - STUCK_SECONDS)
                next_sweep = time.monotonic() + 1
            run_one(db)
        except redis.RedisError as error:
            log.warning("cannot use Redis: %s", error)
            time.sleep(0.5)


class Producer(stormglass.Client):
    reconnects = True

    def connect(self) -> None:
        self.db = open_redis(self.greeting["url"], self.timeout)

    def submit(self, job: int) -> None:
        self.db.rpush(QUEUE, job)

    def pending(self) -> list[int]:
        queued, running = self.db.pipeline().lrange(QUEUE, 0, -1).zrange(RUNNING, 0, -1).execute()
        return [int(task) for task in queued + running]


if __name__ == "__main__":
    if sys.argv[1:]:
        work(open_redis(sys.argv[1], 3))
    else:
        stormglass.serve(Producer)
