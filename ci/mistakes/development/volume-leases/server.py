"""Consistent caches by volume leases (Yin, Alvisi, Dahlin and Lin, 1999), with switchable mistakes.

The origin on n1 stores all keys, and every node has a cache. A cache answers a read alone if it has a callback for the
key and a short lease on the whole volume. A callback is the paper's object lease, without a time limit.

Before a write, the origin invalidates the cached copies. It waits until each cache has confirmed or its lease has
expired. The next lease carries the invalidations that the cache missed. If those are too many, the origin drops the
session, and the cache starts empty. Leases use only monotonic clocks, which must run at the same rate.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any, NamedTuple

from stormglass_simulation import Io, Request, Server, Status, serve

ORIGIN = "n1"
TICK = 0.05
TIMEOUT = 1.0
#: A cache stops using its lease this long before the origin considers it expired.
LEASE_MARGIN = 0.005
RENEWALS_PER_LEASE = 3
ENTRY_PREFIX = "entry/"

Message = dict[str, Any]


class Entry(NamedTuple):
    version: int
    value: Any


class SessionId(NamedTuple):
    #: Counts the origin's starts.
    epoch: int
    number: int


EMPTY = Entry(0, None)
NO_SESSION = SessionId(0, 0)


@dataclass
class Session:
    """What the origin knows about one cache. A crash of the origin loses it."""

    id: SessionId
    expires: float = 0.0
    callbacks: set[str] = field(default_factory=set)
    #: The unconfirmed invalidations, as the lowest version that the cache may keep of each key.
    backlog: dict[str, int] = field(default_factory=dict)


@dataclass
class Write:
    sender: str
    message: Message
    #: The entry to store. It is known once the earlier writes of the key have ended.
    entry: Entry | None = None
    fsync: int | None = None


class Call(NamedTuple):
    """A client's request that waits for the origin."""

    request: Request
    message: Message
    started: float


class Origin:
    def __init__(self, io: Io) -> None:
        self.io = io
        self.mistake: str = io.options["mistake"]
        self.lease: float = io.options["lease-ms"] / 1000
        self.entries: dict[str, Entry] = {}
        for name, stored in io.disk.items():
            if name.startswith(ENTRY_PREFIX):
                self.entries[name.removeprefix(ENTRY_PREFIX)] = Entry(*stored)
        self.sessions: dict[str, Session] = {}
        self.session_count = 0
        self.queues: dict[str, list[Write]] = {}
        #: The outcome of each write of this epoch, or `None` while it waits.
        self.outcomes: dict[str, str | None] = {}
        self.epoch: int = io.disk.get("epoch", 0) + 1
        self.is_epoch_durable = False
        # The leases from before a restart are unknown, so writes wait until all have expired.
        self.grace_ends = io.now + self.lease if self.epoch > 1 else 0.0
        io.put("epoch", self.epoch)
        io.fsync()

    def message(self, sender: str, message: Message) -> None:
        if not self.is_epoch_durable:
            return
        match message["type"]:
            case "renew":
                self.on_renew(sender, message)
            case "fetch":
                self.on_fetch(sender, message)
            case "write":
                self.on_write(sender, message)
            case "invalidated":
                self.on_invalidated(sender, message)

    def tick(self) -> None:
        for name, session in list(self.sessions.items()):
            self.send_backlog(name, session)
            if not self.has_lease(session) and len(session.backlog) > self.io.options["max-backlog"]:
                del self.sessions[name]
        for key in list(self.queues):
            self.advance(key)

    def has_lease(self, session: Session) -> bool:
        return self.io.now < session.expires

    def on_renew(self, sender: str, message: Message) -> None:
        if sender not in self.sessions:
            self.session_count += 1
            self.sessions[sender] = Session(SessionId(self.epoch, self.session_count))
        session = self.sessions[sender]
        had_lease = self.has_lease(session)
        session.expires = self.io.now + self.lease
        self.io.send(sender, {**message, "type": "lease", "session": session.id, "backlog": session.backlog})
        if self.mistake == "backlog-cleared-when-sent" and not had_lease:
            session.backlog = {}
        if self.mistake == "majority-ends-grace" and len(self.sessions) > len(self.io.members) // 2:
            self.grace_ends = 0.0

    def on_fetch(self, sender: str, message: Message) -> None:
        """Answers with the durable entry. During a write of the key, the cache gets no callback."""
        key = message["key"]
        is_changing = key in self.queues
        if self.mistake == "callback-granted-during-fsync" and is_changing:
            is_changing = self.queues[key][0].fsync is None
        reply = {"type": "entry", "call": message["call"], "entry": self.entries.get(key, EMPTY), "session": None}
        session = self.sessions.get(sender)
        if session is not None and not is_changing:
            session.callbacks.add(key)
            reply["session"] = session.id
        self.io.send(sender, reply)

    def on_write(self, sender: str, message: Message) -> None:
        call = message["call"]
        if message["epoch"] != self.epoch and self.mistake != "retry-crosses-restart":
            self.send_outcome(sender, call, "unknown")
        elif call not in self.outcomes:
            self.outcomes[call] = None
            queue = self.queues.setdefault(message["key"], [])
            queue.append(Write(sender, message))
            self.advance(message["key"])
        elif (outcome := self.outcomes[call]) is not None:
            self.send_outcome(sender, call, outcome)

    def advance(self, key: str) -> None:
        """Takes the oldest write of a key as far as it can go."""
        current = self.entries.get(key, EMPTY)
        while key in self.queues and is_mismatch(self.queues[key][0], current):
            self.finish(key, "mismatch")
        if key not in self.queues:
            return
        write = self.queues[key][0]
        if write.entry is None:
            write.entry = Entry(current.version + 1, write.message["value"])
            self.invalidate(key, write.entry.version)
        may_be_cached = any(key in it.backlog and self.has_lease(it) for it in self.sessions.values())
        if write.fsync is None and not may_be_cached and self.io.now >= self.grace_ends:
            self.io.put(ENTRY_PREFIX + key, write.entry)
            write.fsync = self.io.fsync()

    def invalidate(self, key: str, version: int) -> None:
        for name, session in self.sessions.items():
            if key in session.callbacks:
                session.callbacks.remove(key)
                session.backlog[key] = version
                self.send_backlog(name, session)

    def send_backlog(self, name: str, session: Session) -> None:
        if session.backlog and self.has_lease(session):
            self.io.send(name, {"type": "invalidate", "session": session.id, "backlog": session.backlog})

    def on_invalidated(self, sender: str, message: Message) -> None:
        session = self.sessions.get(sender)
        if session is None or session.id != SessionId(*message["session"]):
            return
        for key, version in message["backlog"].items():
            if session.backlog.get(key) == version or self.mistake == "counts-old-confirmation":
                session.backlog.pop(key, None)
                self.advance(key)

    def fsynced(self, id: int) -> None:
        self.is_epoch_durable = True
        for key, queue in list(self.queues.items()):
            write = queue[0]
            if write.entry is not None and write.fsync == id:
                self.entries[key] = write.entry
                self.finish(key, "ok")
                self.advance(key)

    def finish(self, key: str, outcome: str) -> None:
        write = self.queues[key].pop(0)
        if not self.queues[key]:
            del self.queues[key]
        self.outcomes[write.message["call"]] = outcome
        self.send_outcome(write.sender, write.message["call"], outcome)

    def send_outcome(self, to: str, call: str, outcome: str) -> None:
        self.io.send(to, {"type": "outcome", "call": call, "outcome": outcome})


class Cache:
    def __init__(self, io: Io) -> None:
        self.io = io
        self.mistake: str = io.options["mistake"]
        self.lease: float = io.options["lease-ms"] / 1000
        #: A cache has no disk, so a random name separates its messages from those before a restart.
        self.incarnation = f"{io.me}-{io.random.getrandbits(48):x}"
        self.session = NO_SESSION
        self.expires = 0.0
        self.entries: dict[str, Entry] = {}
        #: The lowest version to keep of each key, because an invalidation can overtake an entry.
        self.floors: dict[str, int] = {}
        self.calls: dict[str, Call] = {}
        self.call_count = 0
        self.next_renewal = 0.0

    def tick(self) -> None:
        if self.io.now >= self.next_renewal:
            self.io.send(ORIGIN, {"type": "renew", "incarnation": self.incarnation, "sent": self.io.now})
        for name, call in list(self.calls.items()):
            waited = self.io.now - call.started
            if waited >= TIMEOUT:
                self.end_call(name, "unknown")
            elif waited >= TICK:
                self.io.send(ORIGIN, call.message)

    def request(self, request: Request) -> None:
        key = str(request.key)
        if self.session == NO_SESSION:
            self.io.redirect(request.id, "the cache has no session")
        elif request.f != "read":
            write = {"type": "write", "key": key, "epoch": self.session.epoch, "value": request.value}
            if request.f == "cas":
                write.update(expected=request.from_, value=request.to)
            self.call(request, write)
        elif key in self.entries and self.io.now < self.expires:
            self.io.ok(request.id, self.entries[key].value)
        else:
            self.call(request, {"type": "fetch", "key": key})

    def call(self, request: Request, message: Message) -> None:
        self.call_count += 1
        name = f"{self.incarnation}-{self.call_count}"
        message["call"] = name
        self.calls[name] = Call(request, message, self.io.now)
        self.io.send(ORIGIN, message)

    def end_call(self, name: str, outcome: str) -> None:
        call = self.calls.pop(name, None)
        if call is None:
            return
        if outcome == "ok":
            self.io.ok(call.request.id)
        elif outcome == "mismatch":
            self.io.mismatch(call.request.id)
        elif call.request.f == "read":
            self.io.fail(call.request.id, "the origin did not answer")
        else:
            self.io.info(call.request.id, "the origin did not confirm")

    def on_lease(self, message: Message) -> None:
        session = SessionId(*message["session"])
        if message["incarnation"] != self.incarnation or session < self.session:
            return
        has_lost_callbacks = session != self.session
        if self.mistake == "dropped-session-keeps-entries":
            has_lost_callbacks = session.epoch != self.session.epoch
        if has_lost_callbacks:
            self.entries = {}
        self.session = session
        if message["backlog"]:
            self.on_invalidate(message)
        begins = message["sent"]
        if self.mistake == "lease-counted-from-receipt":
            begins = self.io.now
        self.expires = max(self.expires, begins + self.lease - LEASE_MARGIN)
        self.next_renewal = begins + self.lease / RENEWALS_PER_LEASE

    def on_invalidate(self, message: Message) -> None:
        for key, version in message["backlog"].items():
            self.floors[key] = max(self.floors.get(key, 0), version)
            self.entries.pop(key, None)
        self.io.send(ORIGIN, {"type": "invalidated", "session": message["session"], "backlog": message["backlog"]})

    def on_entry(self, message: Message) -> None:
        call = self.calls.pop(message["call"], None)
        if call is None:
            return
        key = call.message["key"]
        entry = Entry(*message["entry"])
        self.io.ok(call.request.id, entry.value)
        if message["session"] is None or SessionId(*message["session"]) != self.session:
            return
        if entry.version >= self.floors.get(key, 0) or self.mistake == "overtaken-entry-is-cached":
            self.entries[key] = entry


class Node(Server):
    def start(self) -> None:
        self.origin = Origin(self.io) if self.io.me == ORIGIN else None
        self.cache = Cache(self.io)
        self.timer("tick")

    def request(self, request: Request) -> None:
        self.cache.request(request)

    def message(self, sender: str, message: Any) -> None:
        match message["type"]:
            case "lease":
                self.cache.on_lease(message)
            case "invalidate":
                self.cache.on_invalidate(message)
            case "entry":
                self.cache.on_entry(message)
            case "outcome":
                self.cache.end_call(message["call"], message["outcome"])
            case _ if self.origin is not None:
                self.origin.message(sender, message)

    def timer(self, name: str) -> None:
        if self.origin is not None:
            self.origin.tick()
        self.cache.tick()
        self.io.set_timer(name, TICK)

    def fsynced(self, id: int, ok: bool) -> None:
        if not ok:
            raise OSError("fsync failed")
        if self.origin is not None:
            self.origin.fsynced(id)

    def status(self) -> Status:
        if self.origin is None:
            return Status(term=self.cache.session.epoch)
        applied = sum(entry.version for entry in self.origin.entries.values())
        return Status(leader=True, term=self.origin.epoch, applied=applied)

    def state(self) -> dict[str, Any]:
        return {"session": self.cache.session, "expires": self.cache.expires, "cached": self.cache.entries}


def is_mismatch(write: Write, current: Entry) -> bool:
    return "expected" in write.message and write.message["expected"] != current.value


if __name__ == "__main__":
    serve(Node)
