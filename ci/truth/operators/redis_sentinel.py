"""A primary and its replica under three Sentinels."""

from collections import Counter

from operators.case import ADMIN_PASSWORD, HOST, SENTINEL_NAME
from operators.lab import Process, until
from operators.redis_store import RedisStore


class SentinelStore(RedisStore):
    def start(self) -> None:
        super().start()
        if "two-replicas" in self.case.settings:
            self.add_replica()
        ports = [self.lab.port() for _ in range(3)]
        self.entries = [self.start_sentinel(port, ports) for port in ports]
        until("the Sentinels", lambda: all(self.ask(s, "SENTINEL", "CKQUORUM", SENTINEL_NAME) for s in self.entries))

    def start_sentinel(self, port: int, ports: list[int]) -> Process:
        primary, *replicas = self.servers
        lines = [
            *self.access(port, "&* +@connection +info +role +sentinel +subscribe"),
            f"sentinel myid {port:040}",
            f"sentinel monitor {SENTINEL_NAME} {HOST} {primary.port} 2",
            f"sentinel down-after-milliseconds {SENTINEL_NAME} 1200",
            f"sentinel failover-timeout {SENTINEL_NAME} 2500",
        ]
        # Discovery would take several seconds.
        lines += [f"sentinel known-replica {SENTINEL_NAME} {HOST} {replica.port}" for replica in replicas]
        lines += [f"sentinel known-sentinel {SENTINEL_NAME} {HOST} {peer} {peer:040}" for peer in ports if peer != port]
        if self.case.has_login:
            lines.append(f"sentinel auth-pass {SENTINEL_NAME} {ADMIN_PASSWORD}")
        return self.lab.start("sentinel", [self.program, "./config", "--sentinel"], port, "\n".join(lines))

    def primary(self, shard: int) -> Process:
        # Incidents stop only the first Sentinel.
        votes = Counter(self.ask(s, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", SENTINEL_NAME)[1] for s in self.entries[1:])
        return max(reversed(self.servers), key=lambda server: votes[str(server.port)])

    def fail_over(self, shard: int) -> None:
        until("a failover", lambda: self.ask(self.entries[0], "SENTINEL", "FAILOVER", SENTINEL_NAME))
