"""One schedule for each mistake. It breaks safety with the mistake, and not without it."""

from __future__ import annotations

from cluster import Cluster


def elect(cluster: Cluster, leader: str, *voters: str) -> None:
    cluster.fire(leader)
    cluster.settle(leader, *voters)


def lose_all(cluster: Cluster) -> None:
    for sender in cluster.names:
        for receiver in cluster.names:
            cluster.drop(sender, receiver)


def accept_without_promise(cluster: Cluster) -> None:
    """An acceptor follows a higher ballot without promising it, and later accepts a lower one.
    From scylladb/scylladb issue 6139.
    """
    cluster.start(3)
    elect(cluster, "n1", "n2", "n3")
    cluster.request("n1", "write", 1)
    cluster.drop("n1", "n2")
    cluster.crash("n1")
    elect(cluster, "n2", "n1")
    cluster.drop("n2", "n3", "prepare")
    cluster.request("n2", "write", 2)
    cluster.settle("n2", "n3")
    # The delayed accept replaces a vote for the chosen command.
    cluster.deliver("n1", "n3", "accept")
    lose_all(cluster)
    elect(cluster, "n1", "n3")


def stale_promise_counts(cluster: Cluster) -> None:
    """A candidate counts a promise for one of its earlier ballots. From luohaha/MyPaxos issue 18."""
    cluster.start(3)
    cluster.fire("n1")
    cluster.sync("n1")
    cluster.deliver("n1", "n2", "prepare")
    cluster.sync("n2")
    elect(cluster, "n3", "n2")
    cluster.request("n3", "write", 1)
    cluster.settle("n3", "n2")
    cluster.fire("n1")
    cluster.sync("n1")
    cluster.deliver("n2", "n1", "promise")
    cluster.request("n1", "write", 2)
    cluster.settle("n1", "n2")


def read_before_recovery(cluster: Cluster) -> None:
    """A new leader serves a read before it has applied the slots of earlier leaders. From etcd-io/etcd issue 7331."""
    cluster.start(3)
    elect(cluster, "n1", "n2", "n3")
    cluster.request("n1", "write", 1)
    cluster.settle("n1", "n2")
    lose_all(cluster)
    cluster.fire("n2")
    cluster.sync("n2")
    cluster.deliver("n2", "n3", "prepare")
    cluster.sync("n3")
    cluster.deliver("n3", "n2", "promise")
    cluster.request("n2", "read")
    cluster.deliver("n2", "n3", "heartbeat", nth=-1)
    cluster.deliver("n3", "n2", "confirm")
    cluster.settle("n2", "n3")


def prepare_before_fsync(cluster: Cluster) -> None:
    """A candidate sends a ballot that is not durable, and uses it again after a crash.
    Tencent/phxpaxos issue 145 describes this danger; that project does not have the mistake.
    """
    cluster.start(3)
    cluster.fire("n1")
    for voter in ("n2", "n3"):
        cluster.deliver("n1", voter, "prepare")
        cluster.sync(voter)
        cluster.deliver(voter, "n1", "promise")
    cluster.request("n1", "write", 1)
    cluster.deliver("n1", "n2", "accept")
    cluster.crash("n1")
    lose_all(cluster)
    elect(cluster, "n1", "n3")
    cluster.request("n1", "write", 2)
    cluster.settle("n1", "n3")
    lose_all(cluster)
    cluster.fire("n1")
    cluster.deliver("n1", "n2", "heartbeat")


def commit_takes_any_vote(cluster: Cluster) -> None:
    """A follower applies its vote for a committed slot, although the vote is from another ballot. A mutation."""
    cluster.start(3)
    elect(cluster, "n1", "n2", "n3")
    cluster.request("n1", "write", 1)
    lose_all(cluster)
    elect(cluster, "n2", "n3")
    cluster.request("n2", "write", 2)
    cluster.settle("n2", "n3")
    lose_all(cluster)
    cluster.fire("n2")
    cluster.settle()


def repeated_accept_skips_fsync(cluster: Cluster) -> None:
    """An acceptor answers a repeated accept at once, while the fsync of its vote is still running. A mutation."""
    cluster.start(3)
    elect(cluster, "n1", "n2", "n3")
    cluster.request("n1", "write", 1)
    cluster.sync("n1")
    cluster.deliver("n1", "n2", "accept", again=True)
    cluster.deliver("n1", "n2", "accept")
    cluster.deliver("n2", "n1", "accepted")
    cluster.crash("n2")
    lose_all(cluster)
    elect(cluster, "n2", "n3")
    cluster.request("n2", "read")
    cluster.settle("n2", "n3")


def trim_before_snapshot(cluster: Cluster) -> None:
    """A node deletes its votes before it writes the snapshot that replaces them. A mutation."""
    cluster.start(3, {"snapshot-interval": 2})
    elect(cluster, "n1", "n2", "n3")
    cluster.request("n1", "write", 1)
    cluster.request("n1", "write", 2)
    cluster.settle("n1", "n2")
    cluster.crash("n1", kept=2)
    lose_all(cluster)
    elect(cluster, "n1", "n3")
    cluster.request("n1", "read")
    cluster.settle("n1", "n3")


def clients_outlive_ballot(cluster: Cluster) -> None:
    """A former leader keeps its waiting clients, and answers one when another command takes its slot. A mutation."""
    cluster.start(3)
    elect(cluster, "n1", "n2", "n3")
    cluster.request("n1", "write", 1, key="a")
    lose_all(cluster)
    elect(cluster, "n2", "n3")
    cluster.request("n2", "write", 2, key="b")
    cluster.settle("n2", "n3")
    cluster.fire("n2")
    cluster.settle()
    cluster.request("n2", "read", key="a")
    cluster.settle()
