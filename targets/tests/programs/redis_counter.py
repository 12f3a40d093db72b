"""A client of the `counter` workload. It logs its greeting, and also writes the key in its argument."""

import json
import sys

import redis

hello = json.loads(input())["value"]
print(hello, file=sys.stderr, flush=True)
server, extra = redis.Redis.from_url(hello["url"]), sys.argv[1].replace("PREFIX", hello["prefix"])
print(json.dumps({"id": 0, "type": "ok", "value": {"keys": [extra]}}), flush=True)

for request in map(json.loads, sys.stdin):
    key, amount = request["value"]
    server.incr(extra)
    total = server.incr(hello["prefix"] + key, amount) if amount else int(server.get(hello["prefix"] + key) or 0)
    print(json.dumps({"id": request["id"], "type": "ok", "value": [key, total]}), flush=True)
