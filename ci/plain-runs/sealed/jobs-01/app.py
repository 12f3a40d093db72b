"""Sends notifications from a Redis stream. The program is both the producer and the consumer."""

import logging
import sys
import time
import uuid

import redis
import stormglass

STREAM = "notifications"
GROUP = "senders"
BATCH = 10
MAX_IDLE_MS = 3000
CLAIM_INTERVAL_SECONDS = 1
log = logging.getLogger("consumer")


def open_redis(url: str, timeout: float) -> redis.Redis:
    return redis.Redis.from_url(url, decode_responses=True, socket_timeout=timeout, socket_connect_timeout=timeout)


def handle(db: redis.Redis, entry: str, fields: dict[str, str]) -> None:
    with stormglass.job(fields["id"]):
        print("sending notification", fields["id"])
    db.pipeline().xack(STREAM, GROUP, entry).xdel(STREAM, entry).execute()


def take_over(db: redis.Redis, name: str) -> None:
    for stale in db.xpending_range(STREAM, GROUP, "-", "+", 100, idle=MAX_IDLE_MS):
        for entry, fields in db.xclaim(STREAM, GROUP, name, MAX_IDLE_MS, [stale["message_id"]]):
            # Each start has a new name, so old consumers would accumulate.
            if stale["consumer"] != name:
                db.xgroup_delconsumer(STREAM, GROUP, stale["consumer"])
            handle(db, entry, fields)


def consume(db: redis.Redis) -> None:
    name = uuid.uuid4().hex
    next_claim = 0.0
    while True:
        try:
            if time.monotonic() >= next_claim:
                take_over(db, name)
                next_claim = time.monotonic() + CLAIM_INTERVAL_SECONDS
            for _, entries in db.xreadgroup(GROUP, name, {STREAM: ">"}, count=BATCH, block=1000):
                for entry, fields in entries:
                    handle(db, entry, fields)
        except redis.RedisError as error:
            log.warning("cannot use Redis: %s", error)
            time.sleep(0.5)


class Producer(stormglass.Client):
    reconnects = True

    def connect(self) -> None:
        self.db = open_redis(self.greeting["url"], self.timeout)

    def submit(self, job: int) -> None:
        self.db.xadd(STREAM, {"id": job})

    def pending(self) -> list[int]:
        return [int(fields["id"]) for _, fields in self.db.xrange(STREAM)]


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["setup", url]:
            open_redis(url, 5).xgroup_create(STREAM, GROUP, "0", mkstream=True)
        case ["consume", url]:
            consume(open_redis(url, 5))
        case _:
            stormglass.serve(Producer)
