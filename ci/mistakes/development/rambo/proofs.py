"""For each mistake, a schedule that gives a client a wrong answer with the mistake and not without it.

The first configuration is n3, n4 and n5. The second is n4, n5 and n1, or with a distance of 2 it is n5, n1 and n2.
"""

from __future__ import annotations

from cluster import Cluster

RESENDS_UNTIL_TIMEOUT = 9


def start(cluster: Cluster, distance: int = 1, page_size: int = 32) -> None:
    cluster.start(5, {"move-distance": distance, "page-size": page_size})
    cluster.settle()


def lose_all(cluster: Cluster) -> None:
    for sender in cluster.names:
        for receiver in cluster.names:
            cluster.drop(sender, receiver)


def exchange(cluster: Cluster, sender: str, kind: str, *replicas: str) -> None:
    """Delivers the newest message of a type to each replica, and then its reply."""
    cluster.sync(sender)
    for replica in replicas:
        cluster.deliver(sender, replica, kind, nth=-1)
        cluster.sync(replica)
        cluster.deliver(replica, sender, "reply", nth=-1)
        cluster.sync(sender)


def write_with(cluster: Cluster, value: int, *group: str, key: str = "k") -> None:
    """Writes at the first node of a group. The other nodes miss the write."""
    cluster.request(group[0], "write", value, key=key)
    cluster.settle(*group)
    for name in cluster.names:
        cluster.drop(group[0], name)


def read_with(cluster: Cluster, *group: str) -> None:
    lose_all(cluster)
    cluster.request(group[0], "read")
    cluster.settle(*group)


def begin_upgrade(cluster: Cluster, *replicas: str) -> None:
    """Collects the first page from these replicas. Its transfer reaches only n1."""
    cluster.fire("n1")
    exchange(cluster, "n1", "collect", *replicas)


def phase_drops_retired_config(cluster: Cluster) -> None:
    """A query counts a reply from before the transfer, and stops waiting for the old replicas. By mutation."""
    start(cluster)
    write_with(cluster, 1, "n3", "n4")
    cluster.fire("n1")
    cluster.request("n1", "read")
    exchange(cluster, "n1", "collect", "n3", "n4")
    exchange(cluster, "n1", "transfer", "n4")
    cluster.deliver("n1", "n5", "gossip")
    exchange(cluster, "n1", "query", "n5")
    cluster.settle()


def propagation_ignores_new_config(cluster: Cluster) -> None:
    """A write ends on the old replicas after the upgrade has read them. After scylladb/scylladb#5252."""
    start(cluster)
    cluster.request("n2", "write", 1)
    exchange(cluster, "n2", "query", "n3", "n4")
    begin_upgrade(cluster, "n3", "n4")
    exchange(cluster, "n2", "propagate", "n3", "n4")
    exchange(cluster, "n1", "transfer", "n5")
    read_with(cluster, "n1", "n5")


def slow_upgrade_accepts_minority(cluster: Cluster) -> None:
    """The upgrade copies from the only replica that answers, which missed a write. After scylladb/scylladb#7359."""
    start(cluster)
    write_with(cluster, 1, "n3", "n4")
    begin_upgrade(cluster, "n5")
    for _ in range(RESENDS_UNTIL_TIMEOUT):
        cluster.fire("n1")
    cluster.settle("n1", "n5")
    read_with(cluster, "n1", "n5")
    cluster.settle()


def pending_config_not_stored(cluster: Cluster) -> None:
    """A restarted replica forgets the upgrade that has read it, so a write misses the new replicas. By mutation."""
    start(cluster)
    begin_upgrade(cluster, "n3", "n5")
    cluster.crash("n3")
    write_with(cluster, 1, "n3", "n4")
    exchange(cluster, "n1", "transfer", "n5")
    read_with(cluster, "n1", "n5")


def cursor_follows_merged_page(cluster: Cluster) -> None:
    """One replica lacks a key, so its page ends later. The upgrade skips the other's newer value. By mutation."""
    start(cluster, page_size=1)
    write_with(cluster, 1, "n3", "n4", key="a")
    write_with(cluster, 2, "n3", "n5")
    write_with(cluster, 3, "n3", "n4")
    cluster.fire("n1")
    cluster.settle("n1", "n3", "n5")
    read_with(cluster, "n1", "n5")


def fast_read_checks_old_config(cluster: Cluster) -> None:
    """A read returns a value that only a majority of the old replicas has. After scylladb/scylladb#20458."""
    start(cluster)
    cluster.request("n2", "write", 1)
    exchange(cluster, "n2", "query", "n3", "n4")
    begin_upgrade(cluster, "n3", "n4")
    exchange(cluster, "n2", "propagate", "n3", "n4")
    cluster.request("n3", "read")
    cluster.settle("n3", "n4", "n5")
    exchange(cluster, "n1", "transfer", "n5")
    read_with(cluster, "n1", "n5")


def tag_repeats_after_restart(cluster: Cluster) -> None:
    """A restarted writer gives the tag of an unfinished write to another value. By mutation."""
    start(cluster)
    cluster.request("n2", "write", 1)
    exchange(cluster, "n2", "query", "n3", "n4")
    exchange(cluster, "n2", "propagate", "n3")
    lose_all(cluster)
    cluster.crash("n2")
    write_with(cluster, 2, "n2", "n4", "n5")
    read_with(cluster, "n3", "n4")
    read_with(cluster, "n4", "n5")


def transfer_overwrites_joiner(cluster: Cluster) -> None:
    """A joining replica replaces an acknowledged write by the older value of a page. By mutation."""
    start(cluster, distance=2)
    write_with(cluster, 1, "n3", "n4")
    begin_upgrade(cluster, "n3", "n4")
    write_with(cluster, 2, "n3", "n5", "n2")
    exchange(cluster, "n1", "transfer", "n2")
    read_with(cluster, "n1", "n2")
