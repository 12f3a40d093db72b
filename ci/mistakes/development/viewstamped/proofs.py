"""One schedule for each mistake. The primary of view 0 is n1, that of view 1 is n2, and so on."""

from __future__ import annotations

from itertools import permutations

from cluster import Cluster

MAX_TIMERS = 20


def lose_messages(cluster: Cluster) -> None:
    for name in cluster.names:
        cluster.sync(name)
    for sender, receiver in permutations(cluster.names, 2):
        cluster.drop(sender, receiver)


def settle_only(cluster: Cluster, *group: str) -> None:
    """Delivers the messages inside the group, and loses all others."""
    cluster.settle(*group)
    lose_messages(cluster)


def deliver(cluster: Cluster, sender: str, receiver: str, kind: str, again: bool = False) -> None:
    cluster.sync(sender)
    cluster.deliver(sender, receiver, kind, again=again)
    cluster.sync(receiver)


def time_out(cluster: Cluster, name: str) -> None:
    """Fires the node's timers until it moves to the next view."""
    view = cluster.server(name).view
    for _ in range(MAX_TIMERS):
        if cluster.server(name).view > view:
            break
        cluster.fire(name)
    cluster.sync(name)


def heartbeat(cluster: Cluster, primary: str) -> None:
    """Fires two timers, because one of them can be the timeout, which a primary ignores."""
    cluster.fire(primary)
    cluster.fire(primary)
    cluster.sync(primary)


def change_view(cluster: Cluster, first: str, *others: str) -> None:
    """The first node times out, and only the others hear it."""
    time_out(cluster, first)
    settle_only(cluster, first, *others)


def start_view_on_primary(cluster: Cluster, primary: str, *backups: str) -> None:
    """Runs a view change, but leaves its `start_view` messages in flight."""
    time_out(cluster, primary)
    for backup in backups:
        deliver(cluster, primary, backup, "start_view_change")
    for sender, receiver in permutations(backups, 2):
        deliver(cluster, sender, receiver, "start_view_change")
    for backup in backups:
        deliver(cluster, backup, primary, "start_view_change")
        deliver(cluster, backup, primary, "do_view_change")


def truncate_before_transfer(cluster: Cluster) -> None:
    """A replica that hears of a later view cuts its log back to its commit number before it has the new entries.
    Section 5.2 of "Viewstamped Replication Revisited" prescribes this step.
    """
    cluster.start(5)
    cluster.request("n1", "write", 1)
    settle_only(cluster, "n1", "n2", "n3")
    start_view_on_primary(cluster, "n2", "n4", "n5")
    heartbeat(cluster, "n2")
    deliver(cluster, "n2", "n3", "commit")
    lose_messages(cluster)
    change_view(cluster, "n3", "n4", "n5")
    cluster.request("n3", "read")
    settle_only(cluster, "n3", "n4", "n5")


def view_of_last_entry(cluster: Cluster) -> None:
    """A view change ranks the logs by the view of their last entry, not by the last view in which they were normal.
    This is the case of figure 8 in the Raft paper (Ongaro and Ousterhout, 2014).
    """
    cluster.start(3)
    cluster.request("n1", "write", 1)
    lose_messages(cluster)
    change_view(cluster, "n2", "n3")
    cluster.request("n2", "write", 2)
    lose_messages(cluster)
    change_view(cluster, "n3", "n1")
    change_view(cluster, "n1", "n2")


def tail_stays_on_disk(cluster: Cluster) -> None:
    """A replica that adopts a shorter log leaves its old tail on the disk, and loads it again after a restart.
    A review of apache/iggy pull request 3767 found this.
    """
    cluster.start(3)
    cluster.request("n1", "write", 1)
    lose_messages(cluster)
    change_view(cluster, "n2", "n3")
    heartbeat(cluster, "n2")
    cluster.settle()
    cluster.crash("n1")
    cluster.request("n2", "write", 2)
    cluster.settle()
    heartbeat(cluster, "n2")
    cluster.settle()


def view_saved_late(cluster: Cluster) -> None:
    """A replica saves a view only when it becomes normal, so a restart during a view change returns it to the old view.
    vmware/concord-bft pull request 805 describes such a restart.
    """
    cluster.start(3)
    start_view_on_primary(cluster, "n2", "n3")
    lose_messages(cluster)
    cluster.crash("n3")
    cluster.request("n1", "write", 1)
    settle_only(cluster, "n1", "n3")
    cluster.request("n2", "read")
    settle_only(cluster, "n2", "n3")


def view_started_twice(cluster: Cluster) -> None:
    """A backup accepts a late `start_view` of its current view, and drops entries that it acknowledged. A mutation."""
    cluster.start(3)
    start_view_on_primary(cluster, "n2", "n3")
    deliver(cluster, "n2", "n3", "start_view", again=True)
    cluster.request("n2", "write", 1)
    deliver(cluster, "n2", "n3", "prepare")
    deliver(cluster, "n3", "n2", "prepare_ok")
    deliver(cluster, "n2", "n3", "start_view")
    lose_messages(cluster)
    change_view(cluster, "n3", "n1")
    cluster.request("n3", "read")
    settle_only(cluster, "n3", "n1")


def acknowledgements_kept(cluster: Cluster) -> None:
    """A replica that becomes the primary again still counts the acknowledgements of its earlier view. A mutation."""
    cluster.start(5)
    cluster.request("n1", "write", 1)
    settle_only(cluster, "n1", "n2")
    # View 1 cannot start without n2. View 2 drops the write, and view 5 is the next one of n1.
    for _ in range(2):
        change_view(cluster, "n3", "n4", "n5")
    for name in ("n4", "n5", "n1"):
        change_view(cluster, name, *(other for other in ("n1", "n3", "n4", "n5") if other != name))
    cluster.request("n1", "write", 2)
    settle_only(cluster, "n1", "n4")
    change_view(cluster, "n3", "n2", "n5")
    cluster.request("n2", "read")
    settle_only(cluster, "n2", "n3", "n5")


def normal_after_first_batch(cluster: Cluster) -> None:
    """A state transfer makes a replica normal after its first batch, so a part of the log can win a view change.
    A mutation.
    """
    cluster.start(3, {"batch-size": 4})
    for value in range(5):
        cluster.request("n1", "write", value)
        settle_only(cluster, "n1", "n2")
    start_view_on_primary(cluster, "n2", "n1")
    heartbeat(cluster, "n2")
    deliver(cluster, "n2", "n3", "commit")
    deliver(cluster, "n3", "n2", "get_state")
    deliver(cluster, "n2", "n3", "new_state")
    lose_messages(cluster)
    change_view(cluster, "n3", "n1")
    cluster.request("n3", "read")
    settle_only(cluster, "n3", "n1")


def clients_keep_waiting(cluster: Cluster) -> None:
    """A former primary keeps its waiting requests, and answers them with the operations that took their numbers.
    A mutation.
    """
    cluster.start(3)
    cluster.request("n1", "write", 1)
    lose_messages(cluster)
    change_view(cluster, "n2", "n3")
    cluster.request("n2", "write", 2, key="other")
    settle_only(cluster, "n2", "n3")
    heartbeat(cluster, "n2")
    cluster.settle()
    cluster.request("n2", "read")
    cluster.settle()
