"""Breaks the connection between WATCH and GET. The counter then loses its earlier increments."""

import contextlib

import redis
import servers
from client import Counters

port = servers.free_port()
servers.redis(port)
relay = servers.Relay(port)
counters = Counters(servers.greeting(relay.port))
counters.connect()
counters.increment("visits", 5)

relay.cut_at = b"GET"
with contextlib.suppress(redis.RedisError):
    counters.increment("visits", 1)
servers.finish(is_shown=counters.read("visits") < 5)
