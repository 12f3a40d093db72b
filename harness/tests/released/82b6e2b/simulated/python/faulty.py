"""A register on n1 that uses the remaining effects, and has the flaw that its option names."""

from stormglass_simulation import Server, serve


class Faulty(Server):
    def start(self):
        self.data = {}
        self.io.put("scratch", 1)
        self.io.delete("scratch")
        self.io.set_timer("cancelled", 0.01)
        self.io.cancel_timer("cancelled")

    def timer(self, name):
        raise ValueError(f"the timer {name} fired")

    def disconnected(self, peer):
        flaw = self.io.options["flaw"]
        self.io.agree("owner", 1, self.io.me if flaw == "disagrees" else "n1")
        if flaw == "crashes" and self.io.me == "n2":
            raise KeyError("peer 17")

    def request(self, request):
        if self.io.me != "n1":
            self.io.redirect(request.id, "not the owner")
        elif request.id % 19 == 18:
            self.io.info(request.id, "unsure")
        elif request.f == "read":
            self.io.ok(request.id, self.data.get(request.key))
        else:
            self.data[request.key] = request.value
            self.io.ok(request.id)


serve(Faulty)
