"""One schedule for each mistake. All have three nodes."""

from __future__ import annotations

from collections.abc import Callable
from itertools import combinations, permutations

from cluster import Cluster

MAX_STEPS = 100


def connect_only(cluster: Cluster, *group: str) -> None:
    for one, other in combinations(cluster.names, 2):
        is_cut = frozenset((one, other)) in cluster.cuts
        is_wanted = one in group and other in group
        if is_wanted and is_cut:
            cluster.heal(one, other)
        elif not is_wanted and not is_cut:
            cluster.cut(one, other)


def is_next(cluster: Cluster, sender: str, receiver: str, kind: str) -> bool:
    kinds = [it.value["type"] for it in cluster.messages if (it.sender, it.receiver) == (sender, receiver)]
    return bool(kinds) and kind in ("", kinds[0])


def run_until(cluster: Cluster, group: tuple[str, ...], is_done: Callable[[], bool]) -> None:
    """Takes single steps in the group. When it is idle, the timers of its nodes fire in turn."""
    fired = 0
    for _ in range(MAX_STEPS):
        if is_done():
            return
        if any(cluster.sync(name) for name in group):
            continue
        links = [link for link in permutations(group, 2) if is_next(cluster, link[0], link[1], "")]
        if links:
            cluster.deliver(links[0][0], links[0][1])
        else:
            cluster.fire(group[fired % len(group)])
            fired += 1


def run_until_sent(cluster: Cluster, sender: str, receiver: str, kind: str) -> None:
    """Connects only these two nodes, and stops before such a message arrives."""
    connect_only(cluster, sender, receiver)
    run_until(cluster, (sender, receiver), lambda: is_next(cluster, sender, receiver, kind))


def establish(cluster: Cluster, *group: str) -> str:
    """Connects only the group, runs it until all its nodes are synchronised, and returns the leader."""

    def leaders() -> list[str]:
        serving = [name for name in group if cluster.server(name).phase == "broadcast"]
        return [name for name in serving if set(group) <= {name, *cluster.server(name).learners}]

    connect_only(cluster, *group)
    run_until(cluster, group, lambda: bool(leaders()))
    cluster.settle(*group)
    return leaders()[0]


def write(cluster: Cluster, leader: str, value: int, key: str = "k") -> None:
    cluster.request(leader, "write", value, key=key)
    cluster.settle()


def read(cluster: Cluster, leader: str) -> None:
    cluster.request(leader, "read")
    cluster.settle()


def write_alone(cluster: Cluster, leader: str, value: int) -> None:
    """Only the leader stores the write. It then restarts."""
    connect_only(cluster)
    write(cluster, leader, value)
    cluster.crash(leader)


def epoch_before_history(cluster: Cluster) -> None:
    """A follower stores the current epoch before the history of that epoch (ZOOKEEPER-4643)."""
    cluster.start(3)
    establish(cluster, "n1", "n2", "n3")
    connect_only(cluster, "n2", "n3")
    write(cluster, "n3", 1)
    cluster.crash("n3")
    run_until_sent(cluster, "n3", "n1", "newleader")
    cluster.deliver("n3", "n1")
    cluster.crash("n1", kept=1)
    read(cluster, establish(cluster, "n1", "n2"))


def sync_ack_before_fsync(cluster: Cluster) -> None:
    """A follower acknowledges NEWLEADER before the history is durable (ZOOKEEPER-4646)."""
    cluster.start(3)
    establish(cluster, "n1", "n2", "n3")
    write_alone(cluster, "n3", 1)
    run_until_sent(cluster, "n3", "n1", "newleader")
    cluster.sync("n3")
    cluster.deliver("n3", "n1")
    cluster.deliver("n1", "n3")
    cluster.crash("n1")
    write(cluster, establish(cluster, "n1", "n2"), 2)


def snapshot_stored_late(cluster: Cluster) -> None:
    """A follower stores a received snapshot only at NEWLEADER. After an interruption, it keeps the snapshot in memory,
    and the next synchronisation sends only the difference (ZOOKEEPER-3642).
    """
    cluster.start(3, {"snapshot-every": 2})
    establish(cluster, "n2", "n3")
    write(cluster, "n3", 1)
    write(cluster, "n3", 2)
    connect_only(cluster, "n1", "n2", "n3")
    run_until(cluster, ("n3", "n1", "n2"), lambda: is_next(cluster, "n3", "n1", "snap"))
    cluster.deliver("n3", "n1")
    cluster.cut("n3", "n1")
    write(cluster, establish(cluster, "n1", "n2", "n3"), 3, key="other")
    cluster.crash("n1")
    read(cluster, establish(cluster, "n1", "n2", "n3"))


def rank_without_epoch(cluster: Cluster) -> None:
    """Histories are compared by their last zxid alone. The Zab paper (2011) compares the current epoch first."""
    cluster.start(3)
    establish(cluster, "n1", "n2", "n3")
    write_alone(cluster, "n3", 1)
    write_alone(cluster, establish(cluster, "n1", "n2"), 2)
    # n3 commits the first write in a third epoch. The second write still has the highest zxid.
    read(cluster, establish(cluster, "n1", "n3"))
    read(cluster, establish(cluster, "n1", "n2"))


def truncation_in_memory(cluster: Cluster) -> None:
    """A follower truncates its log only in memory, so a restart brings the transactions back (a mutation)."""
    cluster.start(3)
    establish(cluster, "n1", "n2", "n3")
    write_alone(cluster, "n3", 1)
    write(cluster, establish(cluster, "n1", "n2"), 2)
    establish(cluster, "n1", "n2", "n3")
    cluster.crash("n3")
    establish(cluster, "n1", "n2", "n3")


def repeated_promise_counts(cluster: Cluster) -> None:
    """Discovery counts a node that had accepted the epoch before, so one epoch gets two leaders (a mutation)."""
    cluster.start(3)
    run_until_sent(cluster, "n2", "n1", "newepoch")
    run_until_sent(cluster, "n3", "n1", "newleader")
    write(cluster, establish(cluster, "n1", "n2"), 1)
    read(cluster, establish(cluster, "n1", "n3"))


def discovery_trusts_election(cluster: Cluster) -> None:
    """The leader does not compare its history with its followers', although their votes may be old (a mutation)."""
    cluster.start(3)
    run_until_sent(cluster, "n3", "n1", "leading")
    write(cluster, establish(cluster, "n1", "n2"), 1)
    read(cluster, establish(cluster, "n1", "n3"))


def read_joins_running_ping(cluster: Cluster) -> None:
    """A read shares the ping of a waiting read, although that ping was sent before it arrived (a mutation)."""
    cluster.start(3)
    establish(cluster, "n1", "n2", "n3")
    cluster.request("n3", "read")
    cluster.deliver("n3", "n1")
    # n3 is paused, while the answer to its ping is in flight.
    for name in ("n1", "n2"):
        while cluster.server(name).phase == "following":
            cluster.fire(name)
    run_until(cluster, ("n1", "n2"), lambda: cluster.server("n2").phase == "broadcast")
    cluster.request("n2", "write", 1)
    cluster.settle("n1", "n2")
    cluster.request("n3", "read")
    cluster.deliver("n1", "n3")
