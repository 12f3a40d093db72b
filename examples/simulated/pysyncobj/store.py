"""Registers and a set on PySyncObj. Every operation, also a read, is an entry of the log.

The library's transport, journal and clock are replaced. The log is never compacted, because snapshots need files.
"""

from __future__ import annotations

from typing import Any

from pysyncobj import FAIL_REASON, SyncObj, SyncObjConf, replicated, syncobj
from pysyncobj.journal import MemoryJournal
from pysyncobj.node import Node
from pysyncobj.transport import Transport
from stormglass_simulation import Io, Request, Server, Status, serve

#: The library's default.
TICK_SECONDS = 0.05
NEVER = 10**9


class Journal(MemoryJournal):  # type: ignore[misc]
    """Unlike the library's journal file, it is durable before any message leaves."""

    def __init__(self, io: Io) -> None:
        super().__init__()
        self.io = io
        while entry := io.disk.get(f"entry/{len(self)}"):
            super().add(bytes.fromhex(entry[0]), *entry[1:])
        super().setCurrentTerm(*io.disk.get("vote", (0, None)))

    def add(self, command: bytes, index: int, term: int) -> None:
        self.io.put(f"entry/{len(self)}", [command.hex(), index, term])
        super().add(command, index, term)

    def deleteEntriesFrom(self, start: int) -> None:
        for position in range(start, len(self)):
            self.io.delete(f"entry/{position}")
        super().deleteEntriesFrom(start)

    def setCurrentTerm(self, term: int, vote: str | None) -> None:
        self.io.put("vote", [term, vote])
        super().setCurrentTerm(term, vote)


class Links(Transport):  # type: ignore[misc]
    """Like TCP, it carries messages only while both directions are open."""

    def __init__(self, io: Io) -> None:
        super().__init__(None, None, None)
        self.io = io
        self.open: set[str] = set()

    def send(self, node: Node, message: dict[str, Any]) -> bool:
        if node.id not in self.open:
            return False
        if "entries" in message:
            message = {**message, "entries": [(command.hex(), *place) for command, *place in message["entries"]]}
        if "command" in message:
            message = {**message, "command": message["command"].hex()}
        self.io.send(node.id, message)
        return True

    def receive(self, sender: str, message: dict[str, Any]) -> None:
        if "entries" in message:
            message["entries"] = [(bytes.fromhex(command), *place) for command, *place in message["entries"]]
        if "command" in message:
            message["command"] = bytes.fromhex(message["command"])
        if sender in self.open:
            self._onMessageReceived(Node(sender), message)


class Replica(SyncObj):  # type: ignore[misc]
    def __init__(self, io: Io, links: Links) -> None:
        conf = SyncObjConf(
            autoTick=False,
            appendEntriesUseBatch=io.options["batches"],
            appendEntriesBatchSizeBytes=io.options["batch-bytes"],
            logCompactionMinEntries=NEVER,
            logCompactionMinTime=NEVER,
        )
        # The pipe only wakes the library's own thread.
        syncobj.PIPE_NOTIFIER_ENABLED = False
        syncobj.createJournal = lambda _path: Journal(io)
        super().__init__(Node(io.me), [Node(name) for name in io.members if name != io.me], conf, transport=links)
        self.io = io
        self.registers: dict[Any, Any] = {}
        self.elements: list[Any] = []

    @replicated  # type: ignore[untyped-decorator]
    def perform(self, tag: int, f: str, key: Any, value: Any, from_: Any, to: Any) -> tuple[Any, ...] | None:
        """Returns the arguments for `Io.ok`, or `None` if a compare-and-set found another value."""
        self.io.agree("entry", self.raftLastApplied + 1, tag)
        if f == "read":
            return (self.registers.get(key),)
        if f == "elements":
            return (self.elements,)
        if f == "cas" and self.registers.get(key) != from_:
            return None
        if f == "add":
            self.elements.append(value)
        else:
            self.registers[key] = to if f == "cas" else value
        return ()


class Store(Server):
    def start(self) -> None:
        self.use_own_clock()
        self.links = Links(self.io)
        self.replica = Replica(self.io, self.links)
        self.io.set_timer("tick", TICK_SECONDS)

    def use_own_clock(self) -> None:
        """The library has one clock for all nodes of a process."""
        syncobj.monotonicTime = lambda: self.io.now

    def timer(self, name: str) -> None:
        self.use_own_clock()
        self.io.set_timer(name, TICK_SECONDS)
        # TCP would try to connect. A partition that drops no message counts as having had no effect.
        for peer in self.io.members:
            if peer != self.io.me and peer not in self.links.open:
                self.io.send(peer, {"type": "connect"})
        self.replica.doTick()

    def message(self, sender: str, message: Any) -> None:
        self.use_own_clock()
        self.links.receive(sender, message)
        self.replica.doTick()

    def request(self, request: Request) -> None:
        def respond(result: tuple[Any, ...] | None, reason: int) -> None:
            if reason != FAIL_REASON.SUCCESS:
                self.io.info(request.id, f"FAIL_REASON {reason}")
            elif result is None:
                self.io.mismatch(request.id)
            else:
                self.io.ok(request.id, *result)

        self.use_own_clock()
        if self.status().leader:
            self.replica.perform(self.io.random.getrandbits(48), *request[3:], callback=respond)
            self.replica.doTick()
        else:
            self.io.redirect(request.id, "not the leader")

    def connected(self, peer: str) -> None:
        self.links.open.add(peer)
        self.links._onNodeConnected(Node(peer))

    def disconnected(self, peer: str) -> None:
        self.links.open.discard(peer)
        self.links._onNodeDisconnected(Node(peer))

    def status(self) -> Status:
        return Status(self.replica._isLeader(), self.replica.raftCurrentTerm, self.replica.raftLastApplied)


if __name__ == "__main__":
    serve(Store)
