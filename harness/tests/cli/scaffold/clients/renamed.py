"""A store whose leader acknowledges before it replicates. The option `names` chooses every word that it uses."""

import json
import pathlib

from stormglass_simulation import Server, Status, serve

NAMES = json.loads(pathlib.Path("names.json").read_text(encoding="utf-8"))


class Store(Server):
    def start(self):
        self.names = NAMES[self.io.options["names"]]
        self.data, self.index, self.term, self.beats, self.requests = {}, 0, 1, 0, 0
        self.leads = self.io.me == "n1"
        self.wait()

    def wait(self):
        self.io.set_timer("tick", 0.03 if self.leads else 0.1 * (1 + self.io.members.index(self.io.me)))

    def timer(self, name):
        self.term += not self.leads
        self.leads = True
        self.beats += 1
        self.io.broadcast({"type": self.names["beat"], "term": self.term, "round": self.beats})
        self.wait()

    def request(self, request):
        self.requests += 1
        if self.io.options["mistake"] == "refuses" and self.io.now > 0.2 and self.io.now < 9.8 and self.requests % 100:
            self.io.fail(request.id, self.names["busy"])
        elif not self.leads:
            self.io.redirect(request.id, self.names["elsewhere"])
        elif request.f == "read":
            self.io.ok(request.id, self.data.get(request.key))
        else:
            change = [self.names["put"], request.key, request.value]
            self.index += 1
            self.apply(change)
            self.io.broadcast({"type": self.names["copy"], "term": self.term, "index": self.index, "change": change})
            self.io.ok(request.id)

    def apply(self, change):
        self.data[change[1]] = change[2]
        self.io.log(f"{self.names['stored']} {change[1]} = {change[2]}")
        if self.io.options["mistake"] == "disagrees":
            self.io.agree(self.names["entry"], self.index, change)

    def message(self, sender, message):
        if message["term"] < self.term:
            return
        self.term, self.leads = message["term"], False
        self.wait()
        if message["type"] == self.names["copy"]:
            self.index = message["index"]
            self.apply(message["change"])

    def status(self):
        return Status(self.leads, self.term, self.index)

    def state(self):
        return {"role": self.names["head" if self.leads else "tail"]}


serve(Store)
