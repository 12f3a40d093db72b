"""n1 passes each request to n2, which has the data. The eighth update goes wrong after a timer has fired."""

from stormglass_simulation import Server, serve


class Node(Server):
    def start(self):
        self.data = {}
        self.updates = 0
        self.late = None

    def request(self, r):
        if self.io.me != "n1":
            return self.io.redirect(r.id, "ask n1")
        self.io.send("n2", {"type": r.f, "ticket": r.id, "key": r.key, "value": r.value})

    def timer(self, name):
        self.io.send("n1", {"type": "gave-up", "ticket": self.late["ticket"], "of": self.late["type"]})
        if self.late["type"] == "transfer":
            self.data[self.late["value"]["from"]] -= self.late["value"]["amount"]
        else:
            self.apply(self.late)
            self.apply(self.late)

    def message(self, sender, m):
        if m["type"] == "done":
            return self.io.ok(m["ticket"], m["value"])
        if m["type"] == "gave-up":
            return (self.io.fail if m["of"] == "write" else self.io.info)(m["ticket"], "timeout")
        self.updates += "read" not in m["type"]
        if self.updates == 8 and self.late is None:
            self.late = m
            return self.io.set_timer("late", 0.05)
        self.io.send("n1", {"type": "done", "ticket": m["ticket"], "value": self.apply(m)})

    def apply(self, m):
        key, value = m["key"], m["value"]
        if "read" in m["type"]:
            return self.data if key is None else self.data.get(key)
        if m["type"] == "open":
            self.data = value
        elif m["type"] == "transfer":
            self.data[value["from"]] -= value["amount"]
            self.data[value["to"]] += value["amount"]
        elif m["type"] == "write":
            self.data[key] = value
        else:
            self.data[key] = self.data.get(key, 0) + value
        return value


serve(Node)
