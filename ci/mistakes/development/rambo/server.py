"""Quorum registers on changing replicas by RAMBO (Lynch and Shvartsman, 2002), with switchable mistakes.

Any node runs an operation in two phases: it queries the newest tag, and then propagates a tagged value. Each phase
needs a majority of every active configuration. Every message carries the sender's active configurations.

The paper leaves the choice of configurations to a separate service. Here, n1 regularly chooses one and then runs the
upgrade: it copies the registers page by page, and retires the old configuration. Operations continue meanwhile.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from stormglass_simulation import Request, Server, Status, serve

PLANNER = "n1"
REPLICAS = 3
RESEND_INTERVAL = 0.05
TIMEOUT = 0.4
REGISTER_PREFIX = "register/"

Message = dict[str, Any]


class Register(NamedTuple):
    #: A counter, the writer and the number of the writer's starts.
    tag: list[Any]
    value: Any


class View(NamedTuple):
    """The active configurations: one, or two during an upgrade."""

    first: int
    configs: list[list[str]]

    def rank(self) -> tuple[int, int]:
        return self.first, len(self.configs)

    def numbered(self) -> dict[int, list[str]]:
        return dict(enumerate(self.configs, self.first))


EMPTY = Register([0, "", 0], None)


@dataclass
class Phase:
    """A message that waits for a majority of each configuration."""

    message: Message
    configs: dict[int, list[str]]
    started: float
    #: The phases of an upgrade have no request.
    request: Request | None
    replies: dict[str, Message] = field(default_factory=dict)


class Node(Server):
    def start(self) -> None:
        self.mistake: str = self.io.options["mistake"]
        self.page_size: int = self.io.options["page-size"]
        self.move_interval: float = self.io.options["move-ms"] / 1000
        self.view = View(0, [self.io.members[-REPLICAS:]])
        if "view" in self.io.disk:
            self.view = View(*self.io.disk["view"])
        self.registers: dict[str, Register] = {}
        for name, stored in self.io.disk.items():
            if name.startswith(REGISTER_PREFIX):
                self.registers[name.removeprefix(REGISTER_PREFIX)] = Register(*stored)
        self.incarnation: int = self.io.disk.get("incarnation", 0) + 1
        self.io.put("incarnation", self.incarnation)
        self.phases: dict[str, Phase] = {}
        self.phase_count = 0
        #: The last counter that this node gave to a write of each key. Its concurrent writes need different tags.
        self.counters: dict[str, int] = {}
        if self.io.me == PLANNER:
            self.resume_planning()

    def message(self, sender: str, message: Any) -> None:
        view = View(*message["view"])
        self.learn(view)
        match message["type"]:
            case "query":
                self.reply(sender, message, register=self.registers.get(message["key"], EMPTY))
            case "propagate":
                self.merge(message["key"], Register(*message["register"]))
                self.reply(sender, message)
            case "collect":
                self.on_collect(sender, message)
            case "transfer":
                self.on_transfer(sender, message)
            case "reply":
                self.on_reply(sender, message, view)

    def timer(self, name: str) -> None:
        if name == "move":
            self.move()
        elif name in self.phases:
            self.retry(self.phases[name])

    def status(self) -> Status:
        applied = sum(register.tag[0] for register in self.registers.values())
        return Status(leader=self.io.me == PLANNER, term=self.view.first, applied=applied)

    def state(self) -> dict[str, Any]:
        return {"view": self.view, **self.registers}

    def send(self, to: str, message: Message) -> None:
        self.io.send(to, {**message, "view": self.view})

    def learn(self, view: View) -> None:
        if view.rank() <= self.view.rank():
            return
        self.view = view
        is_upgrading = len(view.configs) > 1
        if self.mistake == "pending-config-not-stored" and is_upgrading and self.io.me != PLANNER:
            return
        self.io.put("view", view)

    # The replica.

    def reply(self, to: str, message: Message, **fields: Any) -> None:
        self.send(to, {"type": "reply", "phase": message["phase"], **fields})

    def merge(self, key: str, register: Register) -> None:
        if register.tag > self.registers.get(key, EMPTY).tag:
            self.store(key, register)

    def store(self, key: str, register: Register) -> None:
        self.registers[key] = register
        self.io.put(REGISTER_PREFIX + key, register)

    def on_collect(self, sender: str, message: Message) -> None:
        keys = sorted(key for key in self.registers if key > message["after"])
        page = {key: self.registers[key] for key in keys[: self.page_size]}
        self.reply(sender, message, page=page, has_more=len(keys) > len(page))

    def on_transfer(self, sender: str, message: Message) -> None:
        is_joining = self.io.me not in self.view.configs[0]
        for key, stored in message["page"].items():
            if self.mistake == "transfer-overwrites-joiner" and is_joining:
                self.store(key, Register(*stored))
            else:
                self.merge(key, Register(*stored))
        self.reply(sender, message)

    # The phases.

    def begin(self, message: Message, configs: dict[int, list[str]], request: Request | None = None) -> None:
        self.phase_count += 1
        name = f"{self.incarnation}.{self.phase_count}"
        phase = Phase({**message, "phase": name}, configs, self.io.now, request)
        self.phases[name] = phase
        self.send_phase(phase)

    def send_phase(self, phase: Phase) -> None:
        for member in self.io.members:
            is_replica = any(member in config for config in phase.configs.values())
            if is_replica and member not in phase.replies:
                self.send(member, phase.message)
        self.io.set_timer(phase.message["phase"], RESEND_INTERVAL)

    def end(self, phase: Phase) -> None:
        del self.phases[phase.message["phase"]]
        self.io.cancel_timer(phase.message["phase"])

    def retry(self, phase: Phase) -> None:
        is_late = self.io.now - phase.started >= TIMEOUT
        is_partial_page = phase.message["type"] == "collect" and bool(phase.replies)
        if is_late and phase.request is not None:
            self.give_up(phase, phase.request)
        elif is_late and is_partial_page and self.mistake == "slow-upgrade-accepts-minority":
            self.complete(phase)
        else:
            self.send_phase(phase)

    def on_reply(self, sender: str, message: Message, view: View) -> None:
        phase = self.phases.get(message["phase"])
        if phase is None:
            return
        phase.replies[sender] = message
        if phase.request is not None:
            if view.first > max(phase.configs) + 1:
                # A configuration in between is unknown, so the earlier replies prove nothing.
                self.end(phase)
                self.begin(phase.message, self.view.numbered(), phase.request)
                return
            self.extend(phase, view)
        if has_majorities(phase.replies, phase.configs.values()):
            self.complete(phase)

    def extend(self, phase: Phase, view: View) -> None:
        """Adds newer configurations. A retired one stays, because some replies can be older than its upgrade."""
        if self.mistake == "propagation-ignores-new-config" and phase.message["type"] == "propagate":
            return
        last = max(phase.configs)
        newer = {number: config for number, config in view.numbered().items() if number > last}
        phase.configs.update(newer)
        if self.mistake == "phase-drops-retired-config":
            phase.configs = {number: config for number, config in phase.configs.items() if number >= view.first}
        if newer:
            self.send_phase(phase)

    def complete(self, phase: Phase) -> None:
        self.end(phase)
        match phase.message["type"], phase.request:
            case "query", Request() as request:
                self.after_query(phase, request)
            case "propagate", Request() as request:
                register = Register(*phase.message["register"])
                self.io.ok(request.id, register.value)
            case "collect", None:
                self.after_collect(phase)
            case "transfer", None:
                self.after_transfer(phase)

    # Reads and writes.

    def request(self, request: Request) -> None:
        self.begin({"type": "query", "key": str(request.key)}, self.view.numbered(), request)

    def after_query(self, phase: Phase, request: Request) -> None:
        key = phase.message["key"]
        found = {name: Register(*reply["register"]) for name, reply in phase.replies.items()}
        newest = max(found.values(), key=lambda register: register.tag)
        holders = [name for name, register in found.items() if register.tag == newest.tag]
        configs = list(phase.configs.values())
        if self.mistake == "fast-read-checks-old-config":
            configs = configs[:1]
        if request.f == "read" and has_majorities(holders, configs):
            self.io.ok(request.id, newest.value)
            return
        if request.f == "write":
            newest = Register(self.next_tag(key, newest), request.value)
        self.begin({"type": "propagate", "key": key, "register": newest}, self.view.numbered(), request)

    def next_tag(self, key: str, newest: Register) -> list[Any]:
        counter = max(newest.tag[0], self.counters.get(key, 0)) + 1
        self.counters[key] = counter
        if self.mistake == "tag-repeats-after-restart":
            return [counter, self.io.me, 0]
        return [counter, self.io.me, self.incarnation]

    def give_up(self, phase: Phase, request: Request) -> None:
        self.end(phase)
        if request.f == "write" and phase.message["type"] == "propagate":
            self.io.info(request.id, "no majority confirmed")
        else:
            self.io.fail(request.id, "no majority answered")

    # The planner.

    def resume_planning(self) -> None:
        if len(self.view.configs) > 1:
            self.collect(after="")
        else:
            self.io.set_timer("move", self.move_interval)

    def move(self) -> None:
        """Moves each replica along the ring of nodes, in place of a real load balancer."""
        ring = self.io.members
        distance = self.io.options["move-distance"]
        old = self.view.configs[0]
        places = [ring.index(member) + distance for member in old]
        new = [ring[place % len(ring)] for place in places]
        self.learn(View(self.view.first, [old, new]))
        self.collect(after="")

    def collect(self, after: str) -> None:
        self.begin({"type": "collect", "after": after}, {self.view.first: self.view.configs[0]})

    def after_collect(self, phase: Phase) -> None:
        page: dict[str, Register] = {}
        for reply in phase.replies.values():
            for key, stored in reply["page"].items():
                register = Register(*stored)
                if register.tag > page.get(key, EMPTY).tag:
                    page[key] = register
        # The whole majority has reported only the keys up to the earliest end of a page.
        ends = [max(reply["page"]) for reply in phase.replies.values() if reply["has_more"]]
        cursor = min(ends, default=None)
        if self.mistake == "cursor-follows-merged-page" and ends:
            cursor = max(page)
        self.begin({"type": "transfer", "page": page, "cursor": cursor}, {self.view.first + 1: self.view.configs[1]})

    def after_transfer(self, phase: Phase) -> None:
        if phase.message["cursor"] is not None:
            self.collect(after=phase.message["cursor"])
            return
        self.learn(View(self.view.first + 1, self.view.configs[1:]))
        self.io.broadcast({"type": "gossip", "view": self.view})
        self.resume_planning()


def has_majorities(names: Collection[str], configs: Collection[list[str]]) -> bool:
    for config in configs:
        count = sum(member in names for member in config)
        if count <= len(config) // 2:
            return False
    return True


if __name__ == "__main__":
    serve(Node)
