"""A client of `counter` that finds its servers through redis-py's support for Cluster or Sentinel."""

import json
import sys

import redis

hello = json.loads(input())["value"]
if sentinel := hello.get("sentinel"):
    addresses = [address.rsplit(":", 1) for address in sentinel["addresses"]]
    server = redis.Sentinel(addresses).master_for(sentinel["name"])
else:
    server = redis.RedisCluster.from_url(hello["url"])
print(json.dumps({"id": 0, "type": "ok"}), flush=True)

for request in map(json.loads, sys.stdin):
    name, amount = request["value"]
    total = server.incrby(hello["prefix"] + name, amount or 0)
    print(json.dumps({"id": request["id"], "type": "ok", "value": [name, total]}), flush=True)
