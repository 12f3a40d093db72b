"""Registers on Viewstamped Replication (Liskov and Cowling, "Viewstamped Replication Revisited", 2012).

A replica keeps its views, its log and its commit number on the disk, which replaces the paper's recovery protocol.
Reads go through the log. Operations are numbered from 1, and a message's `entries` follow the operation `after`.
"""

from __future__ import annotations

from typing import Any

from stormglass_simulation import Request, Server, Status, serve

TICK_SECONDS = 0.05
MIN_TIMEOUT_SECONDS = 0.2
MAX_TIMEOUT_SECONDS = 0.3

Entry = dict[str, Any]
Message = dict[str, Any]


class Node(Server):
    def start(self) -> None:
        self.mistake: str = self.io.options["mistake"]
        self.batch_size: int = self.io.options["batch-size"]
        self.quorum = len(self.io.members) // 2 + 1

        self.view: int = self.io.disk.get("view", 0)
        #: The latest view in which this replica was normal. The log is a prefix of the log of that view's primary.
        self.normal_view: int = self.io.disk.get("normal-view", 0)
        self.log: list[Entry] = []
        while (entry := self.io.disk.get(f"op/{len(self.log) + 1}")) is not None:
            self.log.append(entry)
        self.commit = 0
        self.registers: dict[str, Any] = {}

        #: On the primary: the highest operation that each backup has acknowledged.
        self.acknowledged: dict[str, int] = {}
        #: On the primary: the request that waits for each operation.
        self.waiting: dict[int, int] = {}
        #: During a view change: the commit number of each replica that takes part.
        self.changing: dict[str, int] = {}
        #: On the next primary: the `do_view_change` of each replica.
        self.reports: dict[str, Message] = {}
        #: During a state transfer into a later view: the entries after the commit number that have arrived.
        self.fetched: list[Entry] | None = None
        self.has_asked_for_state = False

        self.execute_up_to(self.io.disk.get("commit", 0))
        self.io.set_timer("tick", TICK_SECONDS)
        self.reset_timeout()
        if not self.is_normal():
            self.join_view_change()

    def primary(self) -> str:
        return self.io.members[self.view % len(self.io.members)]

    def is_normal(self) -> bool:
        return self.view == self.normal_view

    def is_leading(self) -> bool:
        return self.is_normal() and self.primary() == self.io.me

    def status(self) -> Status:
        return Status(leader=self.is_leading(), term=self.view, applied=self.commit)

    def state(self) -> dict[str, Any]:
        return {"view": self.view, "normal_view": self.normal_view, "op": len(self.log), "commit": self.commit}

    def send(self, to: str, kind: str, **fields: Any) -> None:
        self.io.send(to, {"type": kind, "view": self.view, **fields})

    def broadcast(self, kind: str, **fields: Any) -> None:
        self.io.broadcast({"type": kind, "view": self.view, **fields})

    def message(self, sender: str, message: Any) -> None:
        if message["view"] < self.view:
            return
        if message["view"] > self.view:
            self.enter_view(message["view"])
        match message["type"]:
            case "prepare" | "commit" if not self.is_normal():
                self.transfer_into_view()
            case "prepare":
                self.on_prepare(message)
            case "commit":
                self.on_commit(message)
            case "prepare_ok":
                self.on_prepare_ok(sender, message)
            case "start_view_change":
                self.on_start_view_change(sender, message)
            case "do_view_change":
                self.on_do_view_change(sender, message)
            case "start_view":
                self.on_start_view(message)
            case "get_state":
                self.on_get_state(sender, message)
            case "new_state":
                self.on_new_state(message)

    # Timers

    def timer(self, name: str) -> None:
        if name == "tick":
            self.on_tick()
        else:
            self.on_timeout()

    def reset_timeout(self) -> None:
        self.io.set_timer("timeout", self.io.random.uniform(MIN_TIMEOUT_SECONDS, MAX_TIMEOUT_SECONDS))

    def on_tick(self) -> None:
        self.io.set_timer("tick", TICK_SECONDS)
        self.has_asked_for_state = False
        if self.is_leading():
            self.broadcast("commit", op=len(self.log), commit=self.commit)
        elif not self.is_normal() and self.fetched is None:
            self.join_view_change()
            self.report_log()

    def on_timeout(self) -> None:
        self.reset_timeout()
        if self.is_leading():
            return
        # A replica that is cut off waits in its view change, so that its view does not grow without end.
        has_view_started = self.is_normal() or self.fetched is not None
        if has_view_started or len(self.changing) >= self.quorum:
            self.enter_view(self.view + 1)
            self.join_view_change()

    # The log and the registers

    def append(self, entries: list[Entry]) -> None:
        for entry in entries:
            self.log.append(entry)
            self.io.put(f"op/{len(self.log)}", entry)

    def truncate(self, length: int) -> None:
        if self.mistake != "tail-stays-on-disk":
            for op in range(length + 1, len(self.log) + 1):
                self.io.delete(f"op/{op}")
        del self.log[length:]

    def commit_up_to(self, op: int) -> None:
        before = self.commit
        self.execute_up_to(op)
        if self.commit > before:
            self.io.put("commit", self.commit)

    def execute_up_to(self, op: int) -> None:
        for entry in self.log[self.commit : op]:
            self.commit += 1
            self.io.agree("operation", self.commit, entry, f"executed operation {self.commit}")
            self.execute(entry, self.waiting.pop(self.commit, None))

    def execute(self, entry: Entry, request: int | None) -> None:
        current = self.registers.get(entry["key"])
        is_mismatch = entry["f"] == "cas" and current != entry["expected"]
        if entry["f"] != "read" and not is_mismatch:
            self.registers[entry["key"]] = entry["value"]
        if request is None:
            return
        if is_mismatch:
            self.io.mismatch(request)
        elif entry["f"] == "read":
            self.io.ok(request, current)
        else:
            self.io.ok(request)

    # Normal operation

    def request(self, request: Request) -> None:
        if not self.is_leading():
            self.io.redirect(request.id, "not the primary")
            return
        value = request.to if request.f == "cas" else request.value
        entry = {"view": self.view, "f": request.f, "key": str(request.key), "value": value, "expected": request.from_}
        self.append([entry])
        self.waiting[len(self.log)] = request.id
        self.broadcast("prepare", op=len(self.log), entry=entry, commit=self.commit)

    def on_prepare(self, message: Message) -> None:
        if message["op"] == len(self.log) + 1:
            self.append([message["entry"]])
        self.on_commit(message)

    def on_commit(self, message: Message) -> None:
        self.reset_timeout()
        self.acknowledge(message["commit"])
        if message["op"] > len(self.log) and not self.has_asked_for_state:
            self.ask_for_state()

    def acknowledge(self, commit: int) -> None:
        self.commit_up_to(commit)
        if len(self.log) > commit:
            self.send(self.primary(), "prepare_ok", op=len(self.log))

    def on_prepare_ok(self, sender: str, message: Message) -> None:
        if not self.is_leading():
            return
        self.acknowledged[sender] = max(self.acknowledged.get(sender, 0), message["op"])
        lengths = sorted([len(self.log), *self.acknowledged.values()], reverse=True)
        if len(lengths) >= self.quorum:
            self.commit_up_to(lengths[self.quorum - 1])

    # View changes

    def enter_view(self, view: int) -> None:
        """Stops the work of earlier views. The replica is not normal until it has the log of this view."""
        self.view = view
        if self.mistake != "view-saved-late":
            self.io.put("view", view)
        self.changing = {}
        self.reports = {}
        self.fetched = None
        self.has_asked_for_state = False
        if self.mistake != "clients-keep-waiting":
            self.release_clients()
        self.reset_timeout()

    def release_clients(self) -> None:
        for request in self.waiting.values():
            self.io.info(request, "the view changed")
        self.waiting = {}

    def become_normal(self, after: int, entries: list[Entry]) -> None:
        self.truncate(after)
        self.append(entries)
        self.normal_view = self.view
        self.io.put("view", self.view)
        self.io.put("normal-view", self.normal_view)
        self.fetched = None
        self.reset_timeout()

    def join_view_change(self) -> None:
        self.changing[self.io.me] = self.commit
        self.broadcast("start_view_change", commit=self.commit)

    def on_start_view_change(self, sender: str, message: Message) -> None:
        if self.is_normal() or self.fetched is not None or sender in self.changing:
            return
        if self.io.me not in self.changing:
            self.join_view_change()
        self.changing[sender] = message["commit"]
        self.report_log()

    def report_log(self) -> None:
        """Sends the next primary the entries after its commit number, once a quorum has left the earlier views."""
        after = self.changing.get(self.primary())
        if after is None or len(self.changing) < self.quorum:
            return
        normal_view = self.normal_view
        if self.mistake == "view-of-last-entry":
            normal_view = self.log[-1]["view"] if self.log else 0
        report: Message = {
            "normal_view": normal_view,
            "op": len(self.log),
            "commit": self.commit,
            "after": after,
            "entries": self.log[after:],
        }
        if self.primary() == self.io.me:
            self.on_do_view_change(self.io.me, report)
        else:
            self.send(self.primary(), "do_view_change", **report)

    def on_do_view_change(self, sender: str, message: Message) -> None:
        if self.is_normal():
            self.send_start_view(sender, message["commit"])
            return
        self.reports[sender] = message
        if len(self.reports) >= self.quorum:
            self.start_view()

    def start_view(self) -> None:
        best = max(self.reports.values(), key=lambda report: (report["normal_view"], report["op"]))
        self.become_normal(best["after"], best["entries"])
        if self.mistake != "acknowledgements-kept":
            self.acknowledged = {}
        self.commit_up_to(max(report["commit"] for report in self.reports.values()))
        for replica, report in self.reports.items():
            if replica != self.io.me:
                self.send_start_view(replica, report["commit"])

    def send_start_view(self, to: str, after: int) -> None:
        self.send(to, "start_view", after=after, entries=self.log[after:], commit=self.commit)

    def on_start_view(self, message: Message) -> None:
        if self.is_normal() and self.mistake != "view-started-twice":
            return
        self.become_normal(message["after"], message["entries"])
        self.acknowledge(message["commit"])

    # State transfer

    def transfer_into_view(self) -> None:
        """The view has started without this replica, and may have replaced the entries after its commit number."""
        self.reset_timeout()
        if self.fetched is None:
            self.fetched = []
            if self.mistake == "truncate-before-transfer":
                self.truncate(self.commit)
        if not self.has_asked_for_state:
            self.ask_for_state()

    def known_length(self) -> int:
        """Returns how much of this view's log the replica has."""
        if self.fetched is None:
            return len(self.log)
        return self.commit + len(self.fetched)

    def ask_for_state(self) -> None:
        self.has_asked_for_state = True
        self.send(self.primary(), "get_state", after=self.known_length())

    def on_get_state(self, sender: str, message: Message) -> None:
        if not self.is_normal():
            return
        after = message["after"]
        entries = self.log[after : after + self.batch_size]
        self.send(sender, "new_state", after=after, entries=entries, op=len(self.log), commit=self.commit)

    def on_new_state(self, message: Message) -> None:
        is_expected = self.is_normal() or self.fetched is not None
        overlap = self.known_length() - message["after"]
        if not is_expected or overlap < 0:
            return
        entries = message["entries"][overlap:]
        if self.fetched is None:
            self.append(entries)
        else:
            self.fetched += entries
            if self.known_length() >= message["op"] or self.mistake == "normal-after-first-batch":
                self.become_normal(self.commit, self.fetched)
        if self.is_normal():
            self.acknowledge(message["commit"])
        if entries and self.known_length() < message["op"]:
            self.ask_for_state()


if __name__ == "__main__":
    serve(Node)
