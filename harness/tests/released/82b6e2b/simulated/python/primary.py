"""A fixed primary that fsyncs by itself, keeps the list of members, and logs its connections."""

from stormglass_simulation import Server, Status, serve


class Primary(Server):
    def start(self):
        assert self.io.options["factor"] == 1.5 and self.io.role == ("primary" if self.io.me == "n1" else "spare")
        self.data = {"members": self.io.members, **self.io.disk}
        self.waiting = {}

    def request(self, request):
        if self.io.role != "primary":
            return self.io.redirect(request.id, "not the primary")
        key, value = request.key, request.value
        if "member" in request.f:
            key, value = "members", [it for it in self.data["members"] if it != request.value]
            value += [request.value] * (request.f == "add-member")
        elif request.f == "generate":
            return self.io.ok(request.id, request.id)
        elif request.f == "dequeue":
            # Every element is lost, which only this answer reveals.
            return self.io.fail(request.id, "empty")
        elif request.f == "enqueue":
            return self.io.ok(request.id)
        if request.f != "read":
            self.data[key] = value
            self.io.put(key, value)
        result = self.data.get(key)
        self.waiting[self.io.fsync()] = (request.id, result)
        if self.io.options["hasty"]:
            self.io.ok(request.id, result)

    def fsynced(self, id, ok):
        assert ok or self.io.options["careless"], "an fsync failed"
        self.io.ok(*self.waiting.pop(id))

    def connected(self, peer):
        self.io.log(f"connected to {peer}")

    def disconnected(self, peer):
        self.io.log(f"disconnected from {peer}")

    def status(self):
        return Status(leader=self.io.role == "primary")

    def state(self):
        return {"keys": len(self.data)}


serve(Primary)
