"""For each mistake, a schedule that gives a client a wrong answer with the mistake and not without it."""

from __future__ import annotations

from cluster import Cluster

TICKS_UNTIL_RENEWAL = 3
TICKS_UNTIL_EXPIRY = 9


def start(cluster: Cluster, max_backlog: int = 16) -> None:
    """Gives n2 and n3 a lease, and writes 1."""
    cluster.start(3, {"max-backlog": max_backlog})
    cluster.settle()
    write(cluster, 1)


def write(cluster: Cluster, value: int) -> None:
    """Writes at n3, while the messages from and to n2 stay in flight."""
    cluster.request("n3", "write", value)
    cluster.settle("n1", "n3")


def read(cluster: Cluster) -> None:
    cluster.request("n2", "read")
    cluster.settle()


def wait(cluster: Cluster, ticks: int) -> None:
    """Lets time pass on all nodes, while the messages from and to n2 stay in flight."""
    for _ in range(ticks):
        for name in cluster.names:
            cluster.fire(name)
        cluster.settle("n1", "n3")


def miss_invalidation(cluster: Cluster) -> None:
    """Caches 1 on n2, and cuts n2 off until a write of 2 has ended."""
    read(cluster)
    cluster.cut("n1", "n2")
    write(cluster, 2)
    wait(cluster, TICKS_UNTIL_EXPIRY)
    cluster.heal("n1", "n2")


def overtaken_entry_is_cached(cluster: Cluster) -> None:
    """An entry arrives after its invalidation, and the cache keeps it. After redis/lettuce#3769."""
    start(cluster)
    cluster.request("n2", "read")
    cluster.deliver("n2", "n1", "fetch")
    write(cluster, 2)
    cluster.deliver("n1", "n2", "invalidate")
    cluster.settle()
    read(cluster)


def lease_counted_from_receipt(cluster: Cluster) -> None:
    """A delayed lease lasts longer on the cache than on the origin. By mutation."""
    start(cluster)
    read(cluster)
    wait(cluster, TICKS_UNTIL_RENEWAL)
    cluster.deliver("n2", "n1", "renew")
    write(cluster, 2)
    wait(cluster, TICKS_UNTIL_EXPIRY)
    cluster.deliver("n1", "n2", "lease")
    read(cluster)


def dropped_session_keeps_entries(cluster: Cluster) -> None:
    """A cache registers again, and keeps entries whose invalidations are lost. After hazelcast/hazelcast#2425."""
    start(cluster, max_backlog=0)
    miss_invalidation(cluster)
    wait(cluster, 1)
    cluster.settle()
    read(cluster)


def majority_ends_grace(cluster: Cluster) -> None:
    """A restarted origin writes once most caches have registered, while another has an old lease. By mutation."""
    start(cluster)
    read(cluster)
    cluster.crash("n1")
    wait(cluster, TICKS_UNTIL_RENEWAL)
    write(cluster, 2)
    read(cluster)


def backlog_cleared_when_sent(cluster: Cluster) -> None:
    """The lease with the missed invalidations is lost, and the next lease lacks them. By mutation."""
    start(cluster)
    miss_invalidation(cluster)
    wait(cluster, 1)
    cluster.deliver("n2", "n1", "renew")
    cluster.drop("n1", "n2")
    wait(cluster, 1)
    cluster.settle()
    read(cluster)


def counts_old_confirmation(cluster: Cluster) -> None:
    """A copy of an earlier confirmation lets a write pass a cache that still has the key. By mutation."""
    start(cluster)
    read(cluster)
    write(cluster, 2)
    cluster.deliver("n1", "n2", "invalidate")
    cluster.deliver("n2", "n1", "invalidated", again=True)
    cluster.settle("n1", "n3")
    cluster.request("n2", "read")
    cluster.deliver("n2", "n1", "fetch")
    cluster.deliver("n1", "n2", "entry")
    write(cluster, 3)
    cluster.deliver("n2", "n1", "invalidated")
    cluster.settle("n1", "n3")
    read(cluster)


def callback_granted_during_fsync(cluster: Cluster) -> None:
    """A cache gets the old value and a callback between the invalidations and the end of a write. By mutation."""
    start(cluster)
    cluster.request("n3", "write", 2)
    cluster.deliver("n3", "n1", "write")
    cluster.request("n2", "read")
    cluster.deliver("n2", "n1", "fetch")
    cluster.settle()
    read(cluster)


def retry_crosses_restart(cluster: Cluster) -> None:
    """A restarted origin has forgotten a write, and executes its retry after a newer write. By mutation."""
    start(cluster)
    cluster.request("n2", "write", 2)
    cluster.deliver("n2", "n1", "write")
    cluster.sync("n1")
    cluster.drop("n1", "n2")
    cluster.request("n3", "read")
    cluster.settle()
    write(cluster, 3)
    cluster.crash("n1")
    wait(cluster, TICKS_UNTIL_EXPIRY)
    cluster.settle()
    read(cluster)
