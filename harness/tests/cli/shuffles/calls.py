"""n1 calls n2 for each request, and retries until it gets the reply. Its collector has a much longer timer."""

from stormglass_simulation import Server, serve


class Node(Server):
    def start(self):
        self.io.set_timer("collect", 1)

    def request(self, request):
        if self.io.me == "n1":
            self.timer(str(request.id))
        else:
            self.io.redirect(request.id, "ask n1")

    def timer(self, name):
        if name == "collect":
            return self.start()
        self.io.send("n2", {"type": "call", "id": int(name)})
        self.io.set_timer(name, 0.2)

    def message(self, sender, message):
        if message["type"] == "call":
            self.io.send(sender, {**message, "type": "reply"})
        elif message["type"] == "reply":
            self.io.cancel_timer(str(message["id"]))
            self.io.ok(message["id"], message["id"])
            self.io.send(sender, {"type": "done"})


serve(Node)
