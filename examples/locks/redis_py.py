"""redis-py's lock as a client of the `lock` workload. The optional argument is the TTL in seconds."""
# mypy: allow-untyped-calls

import json
import sys

import redis.lock
import redis.sentinel

TTL = float(sys.argv[1]) if len(sys.argv) > 1 else 1.0
# The lease is shorter than the TTL to allow for clock drift. The acquire does not wait.
GRANT = {"type": "ok", "value": {"lease_ms": TTL * 900, "waited_ms": 0}}

hello = json.loads(input())["value"]
timeout = hello["op_timeout_ms"] / 4000
server = redis.Redis.from_url(hello["url"], socket_timeout=timeout)
if sentinel := hello.get("sentinel"):
    addresses = [address.rsplit(":", 1) for address in sentinel["addresses"]]
    login = {"password": sentinel["password"], "socket_timeout": timeout}
    options = {k: v for k, v in server.connection_pool.connection_kwargs.items() if k not in ("host", "port")}
    server = redis.sentinel.Sentinel(addresses, sentinel_kwargs=login).master_for(sentinel["name"], **options)
lock = redis.lock.Lock(server, hello["prefix"] + "lock", timeout=TTL, blocking=False)
operations = {"acquire": lock.acquire, "renew": lambda: lock.extend(TTL), "release": lock.release}
print(json.dumps({"id": 0, "type": "ok", "value": {"keys": [lock.name]}}), flush=True)

for request in map(json.loads, sys.stdin):
    try:
        answer = {"type": "fail", "error": "held"} if operations[request["f"]]() is False else GRANT
    except redis.RedisError as error:
        answer = {"type": "fail" if isinstance(error, redis.exceptions.LockError) else "info", "error": str(error)}
    print(json.dumps({"id": request["id"], **answer}), flush=True)
