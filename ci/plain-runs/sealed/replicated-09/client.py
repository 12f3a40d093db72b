"""Keeps a set in Redis, and finds the primary through the Sentinels."""

import stormglass
from redis.sentinel import Sentinel


class Members(stormglass.Client):
    reconnects = True

    def connect(self) -> None:
        addresses = [(node["address"].rpartition(":")[0], 26379) for node in self.nodes]
        self.primary = Sentinel(addresses, socket_timeout=0.5).master_for("main", socket_timeout=self.timeout)
        self.primary.ping()

    def add(self, element: int) -> None:
        self.primary.sadd("members", element)

    def read_all(self) -> list[int]:
        return [int(member) for member in self.primary.smembers("members")]


stormglass.serve(Members)
