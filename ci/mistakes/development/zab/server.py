"""Registers on Zab (Junqueira, Reed and Serafini, 2011): election, discovery, synchronisation and broadcast.

The election only suggests a leader, and discovery makes it safe. The leader serves all requests. It answers a read
after a quorum has answered a later ping.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from stormglass_simulation import Request, Server, Status, serve

Json = dict[str, Any]

TICK = 0.04
TIMEOUT_MIN = 0.15
TIMEOUT_MAX = 0.3
#: A zxid has the epoch in its high bits, and a counter in these low bits.
COUNTER_BITS = 32
LEADING = ("discovery", "synchronisation", "broadcast")


@dataclass
class Learner:
    """The leader's side of a session with a follower."""

    session: int
    accepted_epoch: int
    sent: int = 0
    last_zxid: int | None = None
    gets_proposals: bool = False
    pong: int = 0


class Node(Server):
    phase: str
    heard: set[str]

    def start(self) -> None:
        disk = self.io.disk
        self.mistake: str = self.io.options["mistake"]
        self.quorum = len(self.io.members) // 2 + 1
        self.accepted_epoch: int = disk.get("accepted-epoch", 0)
        self.current_epoch: int = disk.get("current-epoch", 0)
        self.log: list[Json] = [disk[name] for name in sorted(disk) if name.startswith("txn-")]
        self.restore(disk.get("snapshot", {"zxid": 0, "applied": 0, "data": {}}))
        self.round = 0
        self.session = 0
        self.received = 0
        self.pings = 0
        self.writes: dict[int, Request] = {}
        self.reads: list[tuple[int, Request]] = []
        self.look()
        self.io.set_timer("tick", TICK)

    # The log and the disk

    def last_zxid(self) -> int:
        return int(self.log[-1]["zxid"] if self.log else self.snapshot["zxid"])

    def count_until(self, zxid: int) -> int:
        return bisect_right(self.log, zxid, key=lambda txn: txn["zxid"])

    def rank(self) -> list[int]:
        """Orders histories by how recent they are."""
        if self.mistake == "rank-without-epoch":
            return [self.last_zxid() >> COUNTER_BITS, self.last_zxid()]
        return [self.current_epoch, self.last_zxid()]

    def append(self, txn: Json) -> None:
        self.log.append(txn)
        self.io.put(disk_name(txn), txn)

    def truncate(self, zxid: int) -> None:
        # The newest goes first, so that a crash leaves no gap.
        while self.log and self.log[-1]["zxid"] > zxid:
            txn = self.log.pop()
            if self.mistake != "truncation-in-memory":
                self.io.delete(disk_name(txn))

    def accept_epoch(self, epoch: int) -> None:
        self.accepted_epoch = epoch
        self.io.put("accepted-epoch", epoch)

    def enter_epoch(self) -> None:
        self.current_epoch = self.accepted_epoch
        self.io.put("current-epoch", self.current_epoch)

    def store_snapshot(self, snapshot: Json) -> None:
        self.io.put("snapshot", snapshot)
        for txn in self.log[: self.count_until(snapshot["zxid"])]:
            self.io.delete(disk_name(txn))

    def restore(self, snapshot: Json) -> None:
        self.snapshot = snapshot
        self.data: Json = dict(snapshot["data"])
        self.applied: int = snapshot["applied"]
        self.committed: int = snapshot["zxid"]
        del self.log[: self.count_until(self.committed)]

    def when_durable(self, action: Callable[[], None]) -> None:
        self.waiting.append((self.io.fsync(), action))

    def fsynced(self, id: int, ok: bool) -> None:
        if not ok:
            raise OSError("fsync failed")
        while self.waiting and self.waiting[0][0] <= id:
            _, action = self.waiting.pop(0)
            action()

    def commit(self, zxid: int) -> None:
        for txn in self.log[self.count_until(self.committed) : self.count_until(zxid)]:
            self.apply(txn)
        if self.applied - self.snapshot["applied"] >= self.io.options["snapshot-every"]:
            snapshot = {"zxid": self.committed, "applied": self.applied, "data": self.data}
            self.store_snapshot(snapshot)
            self.restore(snapshot)

    def apply(self, txn: Json) -> None:
        self.committed = txn["zxid"]
        self.applied += 1
        self.io.agree("transaction", self.applied, txn, f"committed transaction {self.applied}")
        matches = txn["f"] == "write" or self.data.get(txn["key"]) == txn["from"]
        if matches:
            self.data[txn["key"]] = txn["value"]
        request = self.writes.pop(txn["zxid"], None)
        if request is not None and matches:
            self.io.ok(request.id)
        elif request is not None:
            self.io.mismatch(request.id)

    # Events

    def message(self, sender: str, message: Any) -> None:
        kind = message["type"]
        handler = getattr(self, f"on_{kind}")
        if kind in ("vote", "leading", "followerinfo"):
            handler(sender, message)
        elif self.phase == "following" and sender == self.leader and message["session"] == self.session:
            self.received += 1
            if message.get("number") != self.received:
                return self.look()
            self.restart_timeout()
            handler(message)
        elif sender in self.learners and message["session"] == self.learners[sender].session:
            self.heard.add(sender)
            handler(sender, message)

    def disconnected(self, peer: str) -> None:
        self.learners.pop(peer, None)
        if self.phase == "following" and peer == self.leader:
            self.look()

    def restart_timeout(self) -> None:
        self.io.set_timer("timeout", self.io.random.uniform(TIMEOUT_MIN, TIMEOUT_MAX))

    def timer(self, name: str) -> None:
        if name == "tick":
            self.tick()
        elif self.phase == "broadcast" and len(self.heard) >= self.quorum:
            self.heard = {self.io.me}
            self.restart_timeout()
        else:
            self.look()

    def tick(self) -> None:
        self.io.set_timer("tick", TICK)
        # Counting only at a tick gives better votes the time to arrive.
        if self.phase == "looking" and self.is_elected():
            self.phase = "discovery"
            self.leader = self.io.me
            self.io.set_timer("timeout", TIMEOUT_MAX)
        if self.phase == "looking":
            self.io.broadcast(self.ballot())
        elif self.phase in LEADING:
            self.ping()
            for peer in self.io.members:
                if peer != self.io.me and peer not in self.learners:
                    self.io.send(peer, {"type": "leading"})

    # Election

    def look(self) -> None:
        for request in self.writes.values():
            self.io.info(request.id, "the leader stepped down")
        for _, request in self.reads:
            self.io.redirect(request.id, "the leader stepped down")
        self.writes = {}
        self.reads = []
        self.phase = "looking"
        self.leader = ""
        self.waiting: list[tuple[int, Callable[[], None]]] = []
        self.learners: dict[str, Learner] = {}
        self.has_chosen_epoch = False
        self.promised: set[str] = set()
        self.acked: dict[str, int] = {}
        self.heard = {self.io.me}
        self.enter_round(self.round + 1)
        self.io.broadcast(self.ballot())
        self.restart_timeout()

    def enter_round(self, number: int) -> None:
        self.round = number
        self.vote: list[Any] = [*self.rank(), self.io.me]
        self.votes: dict[str, list[Any]] = {}

    def ballot(self) -> Json:
        return {"type": "vote", "round": self.round, "vote": self.vote}

    def is_elected(self) -> bool:
        supporters = 1 + list(self.votes.values()).count(self.vote)
        return self.vote[-1] == self.io.me and supporters >= self.quorum

    def on_vote(self, sender: str, message: Json) -> None:
        self.disconnected(sender)
        if self.phase != "looking" or message["round"] < self.round:
            return
        before = self.ballot()
        if message["round"] > self.round:
            self.enter_round(message["round"])
        self.votes[sender] = message["vote"]
        self.vote = max(self.vote, message["vote"])
        if self.ballot() != before:
            self.io.broadcast(self.ballot())

    # The follower

    def to_leader(self, kind: str, **fields: Any) -> None:
        self.io.send(self.leader, {"type": kind, "session": self.session, **fields})

    def on_leading(self, sender: str, message: Json) -> None:
        if self.phase != "looking":
            return
        self.phase = "following"
        self.leader = sender
        # A counter would match messages from before a crash.
        self.session = self.io.random.getrandbits(48)
        self.received = 0
        self.restart_timeout()
        self.to_leader("followerinfo", accepted=self.accepted_epoch)

    def on_newepoch(self, message: Json) -> None:
        if message["epoch"] < self.accepted_epoch:
            return self.look()
        # A node can rejoin its epoch, but it promises each epoch only once.
        is_promise = message["epoch"] > self.accepted_epoch
        self.accept_epoch(message["epoch"])
        self.when_durable(lambda: self.to_leader("ackepoch", is_promise=is_promise, rank=self.rank()))

    def on_snap(self, message: Json) -> None:
        if self.mistake != "snapshot-stored-late":
            self.store_snapshot(message["snapshot"])
        self.restore(message["snapshot"])

    def on_newleader(self, message: Json) -> None:
        if self.mistake == "snapshot-stored-late" and message["mode"] == "snap":
            self.store_snapshot(self.snapshot)
        if self.mistake == "epoch-before-history":
            self.enter_epoch()
        self.truncate(message["after"])
        for txn in message["txns"]:
            self.append(txn)
        self.enter_epoch()
        if self.mistake == "sync-ack-before-fsync":
            self.to_leader("ack", zxid=self.last_zxid())
        self.acknowledge()
        self.commit(message["committed"])

    def on_propose(self, message: Json) -> None:
        self.append(message["txn"])
        self.acknowledge()

    def acknowledge(self) -> None:
        zxid = self.last_zxid()
        self.when_durable(lambda: self.to_leader("ack", zxid=zxid))

    def on_commit(self, message: Json) -> None:
        self.commit(message["zxid"])

    def on_ping(self, message: Json) -> None:
        self.to_leader("pong", ping=message["ping"])

    # The leader

    def to_learner(self, peer: str, kind: str, **fields: Any) -> None:
        learner = self.learners[peer]
        learner.sent += 1
        self.io.send(peer, {"type": kind, "session": learner.session, "number": learner.sent, **fields})

    def to_followers(self, kind: str, **fields: Any) -> None:
        for peer, learner in self.learners.items():
            if learner.gets_proposals:
                self.to_learner(peer, kind, **fields)

    def on_followerinfo(self, sender: str, message: Json) -> None:
        if self.phase not in LEADING:
            return
        if self.has_chosen_epoch and message["accepted"] > self.accepted_epoch:
            return self.look()
        self.learners[sender] = Learner(message["session"], message["accepted"])
        if self.io.me in self.promised:
            self.to_learner(sender, "newepoch", epoch=self.accepted_epoch)
        elif not self.has_chosen_epoch and len(self.learners) + 1 >= self.quorum:
            epochs = [learner.accepted_epoch for learner in self.learners.values()]
            self.has_chosen_epoch = True
            self.accept_epoch(max(self.accepted_epoch, *epochs) + 1)
            self.when_durable(self.announce_epoch)

    def announce_epoch(self) -> None:
        self.promised.add(self.io.me)
        for peer in self.learners:
            self.to_learner(peer, "newepoch", epoch=self.accepted_epoch)

    def on_ackepoch(self, sender: str, message: Json) -> None:
        self.learners[sender].last_zxid = message["rank"][1]
        if self.phase == "discovery":
            if message["rank"] > self.rank() and self.mistake != "discovery-trusts-election":
                return self.look()
            if message["is_promise"] or self.mistake == "repeated-promise-counts":
                self.promised.add(sender)
            if len(self.promised) < self.quorum:
                return
            self.phase = "synchronisation"
            self.enter_epoch()
            self.acknowledge_own()
        for peer, learner in self.learners.items():
            if learner.last_zxid is not None and not learner.gets_proposals:
                learner.gets_proposals = True
                self.synchronise(peer, learner.last_zxid)

    def synchronise(self, peer: str, last_zxid: int) -> None:
        mode = "snap" if last_zxid < self.snapshot["zxid"] else "diff"
        if mode == "snap":
            self.to_learner(peer, "snap", snapshot=self.snapshot)
        shared = self.count_until(last_zxid)
        after = self.log[shared - 1]["zxid"] if shared else self.snapshot["zxid"]
        self.to_learner(peer, "newleader", mode=mode, after=after, txns=self.log[shared:], committed=self.committed)

    def acknowledge_own(self) -> None:
        ack = {"zxid": self.last_zxid()}
        self.when_durable(lambda: self.on_ack(self.io.me, ack))

    def on_ack(self, sender: str, message: Json) -> None:
        """A node's first ack covers the epoch and the whole initial history."""
        self.acked[sender] = message["zxid"]
        if len(self.acked) < self.quorum:
            return
        self.phase = "broadcast"
        zxid = sorted(self.acked.values())[-self.quorum]
        if zxid > self.committed:
            self.commit(zxid)
            self.to_followers("commit", zxid=zxid)

    def request(self, request: Request) -> None:
        if self.phase != "broadcast":
            return self.io.redirect(request.id, "not the leader")
        if request.f == "read":
            if not (self.mistake == "read-joins-running-ping" and self.reads):
                self.ping()
            self.reads.append((self.pings, request))
            return
        zxid = max(self.last_zxid(), self.current_epoch << COUNTER_BITS) + 1
        value = request.to if request.f == "cas" else request.value
        txn = {"zxid": zxid, "f": request.f, "key": str(request.key), "from": request.from_, "value": value}
        self.writes[zxid] = request
        self.append(txn)
        self.to_followers("propose", txn=txn)
        self.acknowledge_own()

    def ping(self) -> None:
        self.pings += 1
        for peer in self.learners:
            self.to_learner(peer, "ping", ping=self.pings)

    def on_pong(self, sender: str, message: Json) -> None:
        self.learners[sender].pong = message["ping"]
        pongs = [learner.pong for learner in self.learners.values() if learner.gets_proposals]
        while self.reads and 1 + sum(pong >= self.reads[0][0] for pong in pongs) >= self.quorum:
            _, request = self.reads.pop(0)
            self.io.ok(request.id, self.data.get(str(request.key)))

    def status(self) -> Status:
        return Status(self.phase == "broadcast", self.current_epoch, self.applied)

    def state(self) -> Json:
        epochs = {"accepted epoch": self.accepted_epoch, "current epoch": self.current_epoch}
        zxids = {"last zxid": hex(self.last_zxid()), "committed": hex(self.committed)}
        return {"phase": self.phase, "leader": self.leader, **epochs, **zxids}


def disk_name(txn: Json) -> str:
    return f"txn-{txn['zxid']:016x}"


if __name__ == "__main__":
    serve(Node)
