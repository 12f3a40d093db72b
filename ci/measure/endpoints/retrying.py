#!/usr/bin/python3
"""redis-py as a client of `counter` and `queue`. The argument is how often the library retries a command."""

import json
import sys
from typing import Any

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

hello = json.loads(input())["value"]
prefix = hello["prefix"]
server: Any = redis.Redis.from_url(
    hello["url"],
    socket_timeout=hello["op_timeout_ms"] / 5000,
    retry=Retry(NoBackoff(), int(sys.argv[1])),
    retry_on_error=[redis.ConnectionError, redis.TimeoutError],
)
print(json.dumps({"id": 0, "type": "ok", "value": {"reconnects": True}}), flush=True)


def perform(f: str, value: Any) -> Any:
    if f == "read":
        return [value[0], int(server.get(prefix + value[0]) or 0)]
    if f == "dequeue":
        return json.loads(server.lpop(prefix + "queue") or "null")
    if f == "increment":
        server.incrby(prefix + value[0], value[1])
    else:
        server.rpush(prefix + "queue", value)
    return value


for request in map(json.loads, sys.stdin):
    try:
        answer = {"type": "ok", "value": perform(request["f"], request["value"])}
    except redis.RedisError as error:
        answer = {"type": "fail" if request["f"] == "read" else "info", "error": str(error)}
    print(json.dumps({"id": request["id"], **answer}), flush=True)
