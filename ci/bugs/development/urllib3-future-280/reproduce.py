"""Closes a reused connection instead of delivering the answer to a POST. The increment then counts twice."""

import contextlib
import sys

import niquests
import servers
from client import Counters

port = servers.free_port()
servers.Process([sys.executable, "api.py", servers.HOST, str(port), servers.directory()], ready="serving")
relay = servers.Relay(port)
counters = Counters(servers.greeting(relay.port))
counters.connect()
counters.increment("visits", 1)

relay.cut_at = b"200 OK"
with contextlib.suppress(niquests.ConnectionError):
    counters.increment("visits", 1)
servers.finish(is_shown=counters.read("visits") > 2)
