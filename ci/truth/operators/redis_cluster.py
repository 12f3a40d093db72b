"""A Redis Cluster of three shards, and its resharding."""

from functools import partial
from itertools import combinations
from typing import Any

from redis.crc import key_slot

from operators.case import ADMIN_PASSWORD, HOST, RESHARDINGS
from operators.lab import Process, until
from operators.redis_store import RedisStore
from operators.store import PROBE_PREFIX

SLOTS = (range(5461), range(5461, 10923), range(10923, 16384))
MOVED_SLOTS = 1024
BATCH_SLOTS = 128
# A failover must fit into the load.
FAILOVER_TIMEOUT_MS = 1200
# No node fails in a resharding. On a busy machine, a TLS handshake between two nodes can outlast the short timeout.
RESHARDING_TIMEOUT_MS = 10_000


class ClusterStore(RedisStore):
    def start(self) -> None:
        self.shards = [[self.start_node() for _ in range(1 + self.case.has_replicas)] for _ in SLOTS]
        self.entries = self.servers[:1]
        if self.case.incident.startswith("new-shard"):
            # A node refuses writes in its first 2 s, so it starts early and joins later.
            self.spare = self.start_node()
        for number, slots in enumerate(SLOTS):
            self.ask(self.shards[number][0], "CLUSTER", "SET-CONFIG-EPOCH", number + 1)
            self.ask(self.shards[number][0], "CLUSTER", "ADDSLOTSRANGE", slots[0], slots[-1])
        for server, other in combinations(self.servers, 2):
            self.meet(server, other)
        if self.case.has_replicas:
            for primary, replica in self.shards:
                until("a handshake", partial(self.ask, replica, "CLUSTER", "REPLICATE", self.node_id(primary)))
            for primary, replica in self.shards:
                self.await_replication(primary, replica)
        until("the cluster", self.is_formed)

    def start_node(self) -> Process:
        timeout = RESHARDING_TIMEOUT_MS if self.case.incident in RESHARDINGS else FAILOVER_TIMEOUT_MS
        return self.start_server(
            "cluster-enabled yes",
            f"cluster-port {self.lab.port()}",
            f"cluster-node-timeout {timeout}",
            "cluster-replica-validity-factor 0",
            "cluster-allow-replica-migration no",
            f"cluster-require-full-coverage {'yes' if 'full-coverage' in self.case.settings else 'no'}",
            f"tls-cluster {'yes' if self.case.servers_use_tls else 'no'}",
        )

    def node_id(self, server: Process) -> str:
        return str(self.ask(server, "CLUSTER", "MYID"))

    def meet(self, server: Process, other: Process) -> None:
        self.ask(server, "CLUSTER", "MEET", HOST, other.port, self.ask(other, "CONFIG", "GET", "cluster-port")[1])

    def is_formed(self) -> bool:
        for server in self.servers:
            info = self.ask(server, "CLUSTER", "INFO")
            nodes = self.ask(server, "CLUSTER", "NODES")
            knows_all = nodes.count("master") == len(self.shards) and nodes.count(" connected") == len(self.servers)
            if not (knows_all and "cluster_state:ok" in info and "cluster_slots_ok:16384" in info):
                return False
        return True

    def fail_over(self, shard: int) -> None:
        self.ask(self.replica(shard), "CLUSTER", "FAILOVER")

    def probe_keys(self) -> list[str]:
        """One key stays on each shard, and a resharding moves the fourth."""
        ranges = [slots[MOVED_SLOTS:] for slots in SLOTS]
        if self.case.incident in RESHARDINGS:
            ranges.append(SLOTS[self.case.shard][:MOVED_SLOTS])
        names = [f"{PROBE_PREFIX}{number}" for number in range(1000)]
        return [next(name for name in names if key_slot(name.encode()) in slots) for slots in ranges]

    def add_shard(self) -> Process:
        for server in self.servers:
            self.meet(self.spare, server)
        self.shards.append([self.spare])
        until("the new shard", self.is_formed)
        return self.spare

    def move_slots(self, shard: int, target: Process) -> None:
        """Takes the steps of `redis-cli --cluster reshard`, but for many slots at once, which is much faster."""
        source = self.primary(shard)
        login = ["AUTH", ADMIN_PASSWORD] if self.case.has_login else []
        for first in range(0, MOVED_SLOTS, BATCH_SLOTS):
            slots = SLOTS[shard][first : first + BATCH_SLOTS]
            self.for_slots(target, "SETSLOT", slots, "IMPORTING", self.node_id(source))
            self.for_slots(source, "SETSLOT", slots, "MIGRATING", self.node_id(target))
            for keys in filter(None, self.for_slots(source, "GETKEYSINSLOT", slots, 100_000)):
                self.ask(source, "MIGRATE", HOST, target.port, "", 0, 5000, *login, "KEYS", *keys)
            for server in (target, source):
                self.for_slots(server, "SETSLOT", slots, "NODE", self.node_id(target))

    def reassign_slots(self, shard: int, target: Process) -> None:
        """Skips the migration of the keys. Their former owner deletes them when it learns of the new one."""
        slots = SLOTS[shard][:MOVED_SLOTS]
        self.for_slots(target, "SETSLOT", slots, "IMPORTING", self.node_id(self.primary(shard)))
        self.for_slots(target, "SETSLOT", slots, "NODE", self.node_id(target))

    def for_slots(self, server: Process, command: str, slots: range, *words: object) -> Any:
        pipeline = self.admin(server).pipeline(transaction=False)
        for slot in slots:
            pipeline.execute_command("CLUSTER", command, slot, *words)
        return pipeline.execute()
