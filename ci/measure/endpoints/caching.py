#!/usr/bin/python3
"""A client of `register` with Redis's client-side caching, which gets invalidations on a second connection.

Before it uses the cache, it waits for invalidations. With the argument `ping`, it also tests both connections.
"""

import json
import sys
from typing import Any

import redis

# Without this wait, invalidations that are under way would cause stale reads on a healthy network too.
INVALIDATION_WAIT = 0.05

hello = json.loads(input())["value"]
pool: Any = redis.ConnectionPool.from_url(
    hello["url"], socket_timeout=hello["op_timeout_ms"] / 5000, decode_responses=True
)


def call(connection: Any, *words: object) -> Any:
    connection.send_command(*words)
    return connection.read_response()


class Session:
    """Both connections and the cache, which are discarded together after any error."""

    def __init__(self) -> None:
        self.cache: dict[str, Any] = {}
        self.data, self.invalidations = pool.make_connection(), pool.make_connection()
        receiver = call(self.invalidations, "CLIENT", "ID")
        call(self.invalidations, "SUBSCRIBE", "__redis__:invalidate")
        call(self.data, "CLIENT", "TRACKING", "ON", "REDIRECT", receiver)

    def read(self, key: str) -> Any:
        if self.invalidations.can_read(INVALIDATION_WAIT):
            self.cache.clear()
            while self.invalidations.can_read(0):
                self.invalidations.read_response()
        if sys.argv[1:] == ["ping"]:
            self.ping()
        if key not in self.cache:
            self.cache[key] = json.loads(call(self.data, "GET", key) or "null")
        return self.cache[key]

    def write(self, key: str, value: int) -> int:
        self.cache.pop(key, None)
        call(self.data, "SET", key, value)
        return value

    def ping(self) -> None:
        # The server also stops sending invalidations when it loses the data connection.
        call(self.data, "PING")
        self.invalidations.send_command("PING")
        while self.invalidations.read_response()[0] != "pong":
            self.cache.clear()


print(json.dumps({"id": 0, "type": "ok"}), flush=True)
session: Session | None = None
for request in map(json.loads, sys.stdin):
    name, value = request["value"]
    is_read, key = request["f"] == "read", hello["prefix"] + name
    try:
        session = session or Session()
        answer = {"type": "ok", "value": [name, session.read(key) if is_read else session.write(key, value)]}
    except redis.RedisError as error:
        session, answer = None, {"type": "fail" if is_read else "info", "error": str(error)}
    print(json.dumps({"id": request["id"], **answer}), flush=True)
