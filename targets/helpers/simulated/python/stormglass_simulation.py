"""Lets Stormglass step a server through virtual time: subclass `Server` and pass the class to `serve`.

A seed repeats only if the server uses `Io` for time and random numbers, and starts no threads. An
exception, also of `assert`, is the node's crash, and `print` writes to the node's log. This file
needs Python 3.10 and no packages. See docs/own/simulated-programs.md of Stormglass.
"""

from __future__ import annotations

import json
import os
import random
import sys
import sysconfig
import traceback
from typing import Any, NamedTuple

_encode = json.JSONEncoder(separators=(",", ":"), check_circular=False, allow_nan=False).encode
_NO_RESULT = object()


class Request(NamedTuple):
    """A client's operation. Fields that it does not have are `None`."""

    id: int  #: Identifies the request in the response.
    client: int
    number: int  #: A retry has the same client and number.
    f: str  #: Such as "read", "write" or "cas".
    key: Any
    value: Any
    from_: Any  #: The value that "cas" expects.
    to: Any  #: The value that "cas" writes.


class Status(NamedTuple):
    """A node's own view of its role and progress."""

    leader: bool = False
    term: int = 0
    applied: int = 0


class Io:
    """A node's network, clock and disk. Values are JSON, so a tuple arrives as a list."""

    def __init__(self, me: str, start: dict[str, Any]) -> None:
        #: Such as "n1", or "n1#1a2b3c4d" if it rejoins with an empty disk.
        self.me = me
        #: The first members of the cluster. A node that joins later gets none.
        self.members: list[str] = start["members"]
        self.roles: dict[str, str] = start["roles"]
        self.role = self.roles.get(me.partition("#")[0], "")
        self.options: dict[str, Any] = start["options"]
        #: What the disk had at this node's start.
        self.disk: dict[str, Any] = start["disk"]
        self.random = random.Random(start["seed"])
        #: Monotonic seconds since this node's start.
        self.now = 0.0
        #: Seconds since 1970, which clock faults change.
        self.wall = 0.0
        self._effects: list[str] = []
        self._fsyncs = 0

    def send(self, to: str, message: Any) -> None:
        """Sends a message. The diagram labels it by its field "type"."""
        self._effects.append(f'{{"do":"send","to":{_encode(to)},"value":{_encode(message)}}}')

    def broadcast(self, message: Any) -> None:
        """Sends a message to all other `members`."""
        text = _encode(message)
        self._effects += [f'{{"do":"send","to":"{to}","value":{text}}}' for to in self.members if to != self.me]

    def ok(self, request: int, result: Any = _NO_RESULT) -> None:
        """Responds that a request took effect. Without a result, the operation keeps its value."""
        value = "" if result is _NO_RESULT else f',"value":{_encode(result)}'
        self._effects.append(f'{{"do":"ok","id":{request:d}{value}}}')

    def fail(self, request: int, reason: str) -> None:
        """Responds that a request had no effect and never will."""
        self._effect(do="fail", id=request, text=str(reason))

    def mismatch(self, request: int) -> None:
        """Responds that a "cas" found another value."""
        self.fail(request, "mismatch")

    def redirect(self, request: int, reason: str) -> None:
        """Like `fail`, and the client tries another node."""
        self._effect(do="redirect", id=request, text=str(reason))

    def info(self, request: int, reason: str) -> None:
        """Responds that a request may have taken effect or may still do so."""
        self._effect(do="info", id=request, text=str(reason))

    def set_timer(self, name: str, seconds: float) -> None:
        """Sets a timer that fires once. It replaces a timer of that name."""
        self._effects.append(f'{{"do":"timer","name":{_encode(name)},"after":{max(0, round(seconds * 1e6))}}}')

    def cancel_timer(self, name: str) -> None:
        self._effects.append(f'{{"do":"cancel","name":{_encode(name)}}}')

    def put(self, name: str, value: Any) -> None:
        """Writes to the disk. Unless `fsync` is "explicit", messages and responses wait until it is durable."""
        self._effects.append(f'{{"do":"put","name":{_encode(name)},"value":{_encode(value)}}}')

    def delete(self, name: str) -> None:
        self._effect(do="delete", name=name)

    def fsync(self) -> int:
        """Starts to make all earlier writes durable, and returns the id that `fsynced` will get."""
        self._fsyncs += 1
        self._effect(do="fsync", id=self._fsyncs)
        return self._fsyncs

    def log(self, text: object) -> None:
        self._effect(do="log", text=str(text))

    def agree(self, subject: str, id: int, value: Any) -> None:
        """Claims that all nodes have this value for, say, the "entry" with the id 7."""
        self._effect(do="agree", name=subject, id=id, value=value)

    def _effect(self, **fields: Any) -> None:
        self._effects.append(_encode(fields))


class Server:
    """One node. It is created anew at each start, so only the disk survives a crash."""

    def __init__(self, io: Io) -> None:
        self.io = io

    def start(self) -> None:
        """Sets the node up from `self.io.disk`."""

    def message(self, sender: str, message: Any) -> None:
        """Handles a message from another node."""

    def request(self, request: Request) -> None:
        """Handles a client's operation. The response, such as `io.ok`, can follow in a later call."""

    def timer(self, name: str) -> None:
        """Handles a timer of `io.set_timer`."""

    def connected(self, peer: str) -> None:
        """The peer runs, and both directions are open."""

    def disconnected(self, peer: str) -> None:
        """The peer has stopped or is cut off."""

    def fsynced(self, id: int, ok: bool) -> None:
        """An `io.fsync` has ended. After a failure, nothing becomes durable, so crash."""

    def status(self) -> Status | None:
        """Lets faults select the leader."""

    def state(self) -> dict[str, Any] | None:
        """Describes the node in the message diagram."""


class _Node:
    def __init__(self, kind: type[Server], me: str, start: dict[str, Any]) -> None:
        self.kind, self.io, self.seed, self.records = kind, Io(me, start), start["seed"], start["record"]
        self.status: Status | None = None
        self.state = "null"

    def step(self, line: dict[str, Any]) -> str:
        io = self.io
        io.now, io.wall, io._effects = line["now"] / 1e6, line["wall"] / 1e6, []
        for event in line["events"]:
            name = event["event"]
            if name == "message":
                self.server.message(event["from"], event["value"])
            elif name == "request":
                fields = map(event["value"].get, ("f", "key", "value", "from", "to"))
                self.server.request(Request(event["id"], event["client"], event["number"], *fields))
            elif name == "timer":
                self.server.timer(event["name"])
            elif name == "fsynced":
                self.server.fsynced(event["id"], event["ok"])
            elif name in ("connected", "disconnected"):
                getattr(self.server, name)(event["peer"])
            elif name == "start":
                # Libraries use the global generator.
                random.seed(self.seed + 1)
                self.server: Server = self.kind(io)
                self.server.start()
        if (status := self.server.status()) != self.status:
            leader, term, applied = status or Status()
            io._effect(do="status", leader=bool(leader), term=term, applied=applied)
            self.status = status
        if self.records and (state := json.dumps(self.server.state() or {}, default=str)) != self.state:
            io._effects.append(f'{{"do":"state","value":{state}}}')
            self.state = state
        return ",".join(io._effects)


def _describe(error: Exception) -> str:
    frames = [frame for frame in traceback.extract_tb(error.__traceback__) if frame.filename != __file__]
    standard = sysconfig.get_path("stdlib")
    own = [it for it in frames if not it.filename.startswith(standard) or "-packages" in it.filename]
    place = f" at {own[-1].filename.removeprefix(os.getcwd() + os.sep)}:{own[-1].lineno}" if own else ""
    reason = "; ".join(str(error).splitlines()) or (own[-1].line if own else "")
    return f"{type(error).__name__}{place}: {reason}\n{''.join(traceback.format_list(frames))}"


def serve(kind: type[Server]) -> None:
    """Serves Stormglass on standard input and output until it closes them."""
    output = os.dup(1)
    # From here on, standard output is the log.
    os.dup2(2, 1)
    sys.stdout.flush()
    sys.stdout = sys.stderr
    os.write(output, b'{"stormglass_simulation":1}\n')
    nodes: dict[str, _Node] = {}
    decode = json.JSONDecoder().raw_decode
    for text in sys.stdin.buffer:
        line = decode(text.decode())[0]
        name = line.get("node")
        if name is None:
            nodes = {name: node for name, node in nodes.items() if name != line.get("stop", name)}
            continue
        if name not in nodes:
            nodes[name] = _Node(kind, name, line["events"][0])
        try:
            effects = nodes[name].step(line)
        except Exception as error:  # noqa: BLE001
            effects = _encode({"do": "crash", "text": _describe(error)})
        sys.stderr.flush()
        answer = f"[{effects}]\n".encode()
        while answer:
            answer = answer[os.write(output, answer) :]
