"""Redis or Valkey: one server, a primary with its replica, or the backends of twemproxy."""

import os
from pathlib import Path
from typing import Any

import redis

from operators import certificates
from operators.case import ADMIN_PASSWORD, HOST, PASSWORD, POOL, USER, Case
from operators.lab import Lab, Process, until
from operators.store import PROBE_PREFIX, USER_KEYS, Store

SERVERS = Path(os.environ.get("STORMGLASS_SERVERS", Path(__file__).resolve().parents[3] / "target/servers")).resolve()
# The user that docs/systems/running-servers.md recommends.
ACL = (
    "~stormglass-* +ping +info +role +select +asking +cluster|slots +cluster|myid +cluster|info +cluster|nodes "
    "+hset +hdel +hvals +exists +unlink +del +get +set +incrby +eval +pexpire +sadd +smembers "
    "+rpush +lpush +lpop +lrange +rpoplpush +lrem +multi +exec +watch +unwatch +wait "
    "+xadd +xrange +xgroup +xreadgroup +xack +xpending +xclaim"
)
# A run has to lower its number of clients for this.
FEW_CONNECTIONS = 56
# The page cache survives a kill, so the log needs no sync.
PERSISTENCE = ['save ""', "appendonly yes", "appendfsync no", "appenddirname data", "repl-diskless-sync-delay 0"]


class RedisStore(Store):
    def __init__(self, case: Case, lab: Lab) -> None:
        super().__init__(case, lab)
        self.program = str(SERVERS / "valkey-9/bin/valkey-server") if case.is_valkey else "redis-server"
        self.admins: dict[Process, Any] = {}

    def start(self) -> None:
        self.shards = [[self.start_server()] for _ in range(3 if self.case.topology == POOL else 1)]
        self.entries = self.servers[:1]
        if self.case.has_replicas:
            self.add_replica()

    def add_replica(self) -> None:
        replica = self.start_server(f"replicaof {HOST} {self.servers[0].port}")
        self.shards[0].append(replica)
        self.await_replication(self.servers[0], replica)

    def await_replication(self, primary: Process, replica: Process) -> None:
        until("a replica", lambda: "master_link_status:up" in self.ask(replica, "INFO", "replication"))
        # The primary sends changes only after the replica's first acknowledgement.
        self.ask(primary, "FLUSHALL")
        until("replication", lambda: self.ask(primary, "WAIT", 1, 100))

    def access(self, port: int, acl: str) -> list[str]:
        lines = [f"bind {HOST}"]
        if self.case.servers_use_tls:
            folder = self.lab.folder
            lines += ["port 0", f"tls-port {port}", "tls-auth-clients no", "tls-replication yes"]
            lines += [f'tls-cert-file "{folder}/cert.pem"', f'tls-key-file "{folder}/key.pem"']
            lines.append(f'tls-ca-cert-file "{certificates.trusted(self.case, folder)}"')
        else:
            lines.append(f"port {port}")
        if self.case.has_login:
            lines += [f"requirepass {ADMIN_PASSWORD}", f"user {USER} on >{PASSWORD} {acl}"]
        return lines

    def start_server(self, *settings: str) -> Process:
        port = self.lab.port()
        lines = [*self.access(port, ACL), *PERSISTENCE, *settings]
        if "few-connections" in self.case.settings:
            lines.append(f"maxclients {FEW_CONNECTIONS}")
        if self.case.has_login:
            lines.append(f"masterauth {ADMIN_PASSWORD}")
        server = self.lab.start("redis", [self.program, "./config"], port, "\n".join(lines))
        until("Redis", lambda: self.ask(server, "PING"))
        return server

    def admin(self, server: Process) -> Any:
        if server not in self.admins:
            client = redis.Redis(
                HOST,
                server.port,
                password=ADMIN_PASSWORD if self.case.has_login else None,
                ssl=self.case.servers_use_tls,
                ssl_ca_certs=str(certificates.trusted(self.case, self.lab.folder)),
                # On a busy machine, the TLS handshakes of the clients can occupy a server for more than 10 s.
                socket_timeout=60,
                decode_responses=True,
            )
            # The library's versions parse administrative replies differently.
            client.response_callbacks.clear()
            self.lab.cleanup.callback(client.connection_pool.disconnect)
            self.admins[server] = client
        return self.admins[server]

    def ask(self, server: Process, *words: object) -> Any:
        return self.admin(server).execute_command(*words)

    def primary(self, shard: int) -> Process:
        # A promoted replica comes first, because a former primary may not know yet that it was replaced.
        first, *others = self.shards[shard]
        return next((other for other in others if other.is_running and self.ask(other, "ROLE")[0] == "master"), first)

    def fail_over(self, shard: int) -> None:
        self.ask(self.primary(shard), "FAILOVER")

    def contents(self, server: Process) -> dict[str, str]:
        return {key: self.value(server, key) if key in USER_KEYS else "" for key in self.keys(server)}

    def keys(self, server: Process) -> set[str]:
        return set(self.ask(server, "KEYS", "*"))

    def value(self, server: Process, key: str) -> str:
        is_plain = self.ask(server, "TYPE", key) == "string" and self.ask(server, "TTL", key) == -1
        return str(self.ask(server, "GET", key)) if is_plain else "another type, or expiring"

    def probe_keys(self) -> list[str]:
        if self.case.topology != POOL:
            return super().probe_keys()
        # A hash tag puts each key beside a user's key, whose backend is known.
        return [f"{PROBE_PREFIX}{{{key}}}" for server in self.servers for key in sorted(self.keys(server))[:2]]
