"""Linearizable registers on Multi-Paxos (Lamport, "Paxos Made Simple", 2001).

Each node is an acceptor and a learner. One node runs phase 1 once for all slots, and then leads until it sees a higher
ballot or loses its majority. A read takes no slot: the leader confirms its ballot with a round of heartbeats.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import Enum
from typing import Any, NamedTuple

from stormglass_simulation import Request, Server, Status, serve

HEARTBEAT_SECONDS = 0.05
ELECTION_SECONDS = (0.15, 0.3)
MAX_WAITING_REQUESTS = 64
#: The messages of a proposer. An acceptor rejects them if it has promised a higher ballot.
FROM_PROPOSER = ("prepare", "accept", "heartbeat", "learn")

Message = dict[str, Any]
#: A `write` or a `cas`. `None` fills a gap in the log.
Command = dict[str, Any] | None


class Role(Enum):
    FOLLOWER = "follower"
    CANDIDATE = "candidate"
    LEADER = "leader"


class Vote(NamedTuple):
    ballot: int
    command: Command


class Snapshot(NamedTuple):
    slot: int
    registers: dict[str, Any]


@dataclass
class Proposal:
    command: Command
    voters: set[str] = field(default_factory=set)


@dataclass
class Read:
    request: Request
    #: The leader must have applied this slot, and a majority must have confirmed this heartbeat.
    slot: int
    beat: int


class Node(Server):
    def start(self) -> None:
        self.mistake: str = self.io.options["mistake"]
        self.snapshot_interval: int = self.io.options["snapshot-interval"]
        self.majority = len(self.io.members) // 2 + 1

        # The acceptor. A candidate or leader has always promised its own ballot.
        self.promised: int = self.io.disk.get("promised", 0)
        self.votes: dict[int, Vote] = {}
        for name, value in self.io.disk.items():
            if name.startswith("vote-"):
                self.votes[int(name.removeprefix("vote-"))] = Vote(*value)

        # The learner. After a restart, it learns the slots after the snapshot again.
        self.snapshot = Snapshot(*self.io.disk.get("snapshot", (0, {})))
        self.registers = dict(self.snapshot.registers)
        self.applied = self.snapshot.slot
        self.chosen: dict[int, Command] = {}

        # The proposer.
        self.role = Role.FOLLOWER
        self.promises: dict[str, list[Any]] = {}
        self.proposals: dict[int, Proposal] = {}
        self.last_recovered = 0
        self.last_proposed = 0
        self.beat = 0
        self.confirmed: dict[str, int] = {}
        self.reachable: set[str] = set()
        self.waiting: dict[int, Request] = {}
        self.reads: list[Read] = []

        # The disk. What the node has just read need not be durable yet.
        self.is_dirty = True
        self.last_fsync = 0
        self.finished_fsync = 0
        self.held: list[tuple[int, str, Message]] = []

        self.reset_election_timer()

    def status(self) -> Status:
        return Status(leader=self.role is Role.LEADER, term=self.promised, applied=self.applied)

    def state(self) -> dict[str, Any]:
        return {
            "role": self.role.value,
            "promised": self.promised,
            "snapshot": self.snapshot.slot,
            "applied": self.applied,
            "last vote": max(self.votes, default=0),
        }

    # The disk

    def store(self, name: str, value: Any) -> None:
        self.io.put(name, value)
        self.is_dirty = True

    def send_when_durable(self, to: str, message: Message) -> None:
        """Holds a message back until all earlier writes are durable."""
        if self.is_dirty:
            self.last_fsync = self.io.fsync()
            self.is_dirty = False
        if self.finished_fsync < self.last_fsync:
            self.held.append((self.last_fsync, to, message))
        else:
            self.io.send(to, message)

    def fsynced(self, id: int, ok: bool) -> None:
        if not ok:
            raise OSError("fsync failed")
        self.finished_fsync = max(self.finished_fsync, id)
        while self.held and self.held[0][0] <= self.finished_fsync:
            _, to, message = self.held.pop(0)
            self.io.send(to, message)

    # Events

    def request(self, request: Request) -> None:
        if self.role is not Role.LEADER:
            self.io.redirect(request.id, "not the leader")
        elif len(self.waiting) + len(self.reads) >= MAX_WAITING_REQUESTS:
            self.io.fail(request.id, "too many requests are waiting")
        elif request.f == "read":
            self.start_read(request)
        else:
            self.start_update(request)

    def timer(self, name: str) -> None:
        if name == "heartbeat":
            self.send_heartbeat()
            self.send_open_proposals()
            self.io.set_timer("heartbeat", HEARTBEAT_SECONDS)
        elif self.role is not Role.LEADER:
            self.campaign()
        elif len(self.reachable) < self.majority:
            self.step_down()
        else:
            self.reachable = {self.io.me}
            self.reset_election_timer()

    def message(self, sender: str, message: Any) -> None:
        kind = message["type"]
        ballot = message["ballot"]
        if ballot > self.promised:
            self.step_down()
            if kind in ("prepare", "reject") or self.mistake != "accept-without-promise":
                self.promise(ballot)
        is_stale = ballot < self.promised
        if self.mistake == "stale-promise-counts" and kind == "promise":
            is_stale = False
        if is_stale:
            if kind in FROM_PROPOSER:
                self.io.send(sender, {"type": "reject", "ballot": self.promised})
            return
        if kind in FROM_PROPOSER and self.role is Role.FOLLOWER:
            self.reset_election_timer()
        match kind:
            case "prepare":
                self.on_prepare(sender, message)
            case "accept":
                self.on_accept(sender, message)
            case "heartbeat":
                self.on_heartbeat(sender, message)
            case "learn":
                self.on_learn(message)
            case "promise" if self.role is Role.CANDIDATE:
                self.on_promise(sender, message)
            case "accepted" if self.role is Role.LEADER:
                self.on_accepted(sender, message)
            case "confirm" if self.role is Role.LEADER:
                self.on_confirm(sender, message)

    # The acceptor

    def promise(self, ballot: int) -> None:
        self.promised = ballot
        self.store("promised", ballot)

    def on_prepare(self, sender: str, message: Message) -> None:
        known = message["applied"]
        votes = [(slot, *vote) for slot, vote in sorted(self.votes.items()) if slot > known]
        reply = {"type": "promise", "ballot": message["ballot"], "votes": votes, "snapshot": self.snapshot_after(known)}
        self.send_when_durable(sender, reply)

    def on_accept(self, sender: str, message: Message) -> None:
        ballot = message["ballot"]
        is_repeated = True
        for slot, command in message["entries"]:
            vote = Vote(ballot, command)
            if slot > self.snapshot.slot and self.votes.get(slot) != vote:
                self.votes[slot] = vote
                self.store(f"vote-{slot}", vote)
                is_repeated = False
        reply = {"type": "accepted", "ballot": ballot, "slots": [slot for slot, _ in message["entries"]]}
        if self.mistake == "repeated-accept-skips-fsync" and is_repeated:
            self.io.send(sender, reply)
        else:
            self.send_when_durable(sender, reply)
        self.learn_from_votes(ballot, message["commit"])

    def on_heartbeat(self, sender: str, message: Message) -> None:
        self.learn_from_votes(message["ballot"], message["commit"])
        reply = {"type": "confirm", "ballot": message["ballot"], "beat": message["beat"], "applied": self.applied}
        reply["behind"] = self.applied < message["commit"]
        self.io.send(sender, reply)

    # The learner

    def learn_from_votes(self, ballot: int, commit: int) -> None:
        """A leader proposes one command for a slot, so a vote in its ballot has the command that it committed."""
        for slot in range(self.applied + 1, commit + 1):
            vote = self.votes.get(slot)
            if vote is None:
                break
            if vote.ballot != ballot and self.mistake != "commit-takes-any-vote":
                break
            self.chosen[slot] = vote.command
        self.apply_chosen()

    def on_learn(self, message: Message) -> None:
        self.install(message["snapshot"])
        for slot, command in message["entries"]:
            if slot > self.applied:
                self.chosen[slot] = command
        self.apply_chosen()

    def apply_chosen(self) -> None:
        while self.applied + 1 in self.chosen:
            self.applied += 1
            command = self.chosen[self.applied]
            self.io.agree("slot", self.applied, command, f"applied slot {self.applied}")
            succeeded = self.execute(command)
            request = self.waiting.pop(self.applied, None)
            if request is None:
                continue
            if succeeded:
                self.io.ok(request.id)
            else:
                self.io.mismatch(request.id)
        if self.applied - self.snapshot.slot >= self.snapshot_interval:
            self.take_snapshot()

    def execute(self, command: Command) -> bool:
        if command is None:
            return True
        if command["f"] == "cas" and self.registers.get(command["key"]) != command["from"]:
            return False
        self.registers[command["key"]] = command["value"]
        return True

    def take_snapshot(self) -> None:
        self.snapshot = Snapshot(self.applied, dict(self.registers))
        if self.mistake == "trim-before-snapshot":
            self.trim_log()
        self.store("snapshot", self.snapshot)
        self.trim_log()

    def trim_log(self) -> None:
        for slot in sorted(self.votes):
            if slot <= self.snapshot.slot:
                del self.votes[slot]
                self.io.delete(f"vote-{slot}")
        self.chosen = {slot: command for slot, command in self.chosen.items() if slot > self.snapshot.slot}

    def snapshot_after(self, slot: int) -> Snapshot | None:
        """Returns the snapshot if a node that has applied this slot needs it."""
        return self.snapshot if self.snapshot.slot > slot else None

    def install(self, received: list[Any] | None) -> None:
        if received is None:
            return
        snapshot = Snapshot(*received)
        if snapshot.slot > self.applied:
            self.applied = snapshot.slot
            self.registers = dict(snapshot.registers)
            self.take_snapshot()

    # Phase 1

    def reset_election_timer(self) -> None:
        self.io.set_timer("election", self.io.random.uniform(*ELECTION_SECONDS))

    def campaign(self) -> None:
        size = len(self.io.members)
        next_round = self.promised // size + 1
        self.promise(next_round * size + self.io.members.index(self.io.me))
        self.role = Role.CANDIDATE
        self.promises = {}
        self.reset_election_timer()
        prepare = {"type": "prepare", "ballot": self.promised, "applied": self.applied}
        for member in self.io.members:
            if self.mistake == "prepare-before-fsync":
                self.io.send(member, prepare)
            else:
                self.send_when_durable(member, prepare)

    def on_promise(self, sender: str, message: Message) -> None:
        self.install(message["snapshot"])
        self.promises[sender] = message["votes"]
        if len(self.promises) >= self.majority:
            self.lead()

    def lead(self) -> None:
        highest: dict[int, Vote] = {}
        for votes in self.promises.values():
            for slot, ballot, command in votes:
                if slot not in highest or ballot > highest[slot].ballot:
                    highest[slot] = Vote(ballot, command)
        self.role = Role.LEADER
        self.last_recovered = max([self.applied, *highest])
        self.last_proposed = self.last_recovered
        for slot in range(self.applied + 1, self.last_recovered + 1):
            self.proposals[slot] = Proposal(highest[slot].command if slot in highest else None)
        self.confirmed = {}
        self.reachable = {self.io.me}
        self.send_heartbeat()
        self.send_open_proposals()
        self.io.set_timer("heartbeat", HEARTBEAT_SECONDS)
        self.reset_election_timer()

    def step_down(self) -> None:
        if self.role is Role.FOLLOWER:
            return
        self.role = Role.FOLLOWER
        self.proposals = {}
        for read in self.reads:
            self.io.redirect(read.request.id, "no longer the leader")
        self.reads = []
        if self.mistake != "clients-outlive-ballot":
            for request in self.waiting.values():
                self.io.info(request.id, "no longer the leader")
            self.waiting = {}
        self.io.cancel_timer("heartbeat")
        self.reset_election_timer()

    # Phase 2

    def start_update(self, request: Request) -> None:
        command = {"f": request.f, "key": str(request.key), "value": request.value}
        if request.f == "cas":
            command |= {"from": request.from_, "value": request.to}
        self.last_proposed += 1
        self.proposals[self.last_proposed] = Proposal(command)
        self.waiting[self.last_proposed] = request
        for member in self.io.members:
            self.send_accept(member, [self.last_proposed])

    def send_open_proposals(self) -> None:
        for member in self.io.members:
            slots = [slot for slot, proposal in self.proposals.items() if member not in proposal.voters]
            if slots:
                self.send_accept(member, slots)

    def send_accept(self, to: str, slots: list[int]) -> None:
        entries = [(slot, self.proposals[slot].command) for slot in slots]
        self.io.send(to, {"type": "accept", "ballot": self.promised, "entries": entries, "commit": self.applied})

    def on_accepted(self, sender: str, message: Message) -> None:
        for slot in message["slots"]:
            proposal = self.proposals.get(slot)
            if proposal is None:
                continue
            proposal.voters.add(sender)
            if len(proposal.voters) >= self.majority:
                del self.proposals[slot]
                self.chosen[slot] = proposal.command
        self.apply_chosen()
        self.finish_reads()

    # Heartbeats and reads

    def send_heartbeat(self) -> None:
        self.beat += 1
        self.confirmed[self.io.me] = self.beat
        self.io.broadcast({"type": "heartbeat", "ballot": self.promised, "beat": self.beat, "commit": self.applied})

    def on_confirm(self, sender: str, message: Message) -> None:
        self.reachable.add(sender)
        self.confirmed[sender] = max(self.confirmed.get(sender, 0), message["beat"])
        if message["behind"]:
            self.send_chosen(sender, message["applied"])
        self.finish_reads()

    def send_chosen(self, to: str, known: int) -> None:
        first = max(known, self.snapshot.slot) + 1
        entries = [(slot, self.chosen[slot]) for slot in range(first, self.applied + 1)]
        snapshot = self.snapshot_after(known)
        self.io.send(to, {"type": "learn", "ballot": self.promised, "snapshot": snapshot, "entries": entries})

    def start_read(self, request: Request) -> None:
        # An earlier leader may have acknowledged any slot that phase 1 found.
        slot = max(self.applied, self.last_recovered)
        if self.mistake == "read-before-recovery":
            slot = self.applied
        self.send_heartbeat()
        self.reads.append(Read(request, slot, self.beat))

    def finish_reads(self) -> None:
        while self.reads:
            read = self.reads[0]
            confirmations = sum(beat >= read.beat for beat in self.confirmed.values())
            if confirmations < self.majority or self.applied < read.slot:
                return
            self.reads.pop(0)
            self.io.ok(read.request.id, self.registers.get(str(read.request.key)))


if __name__ == "__main__":
    serve(Node)
