"""A log that shows one more message every `pause` seconds, up to `limit`, and a queue that delays each by `pause`."""

from stormglass_simulation import Server, serve


class Log(Server):
    def start(self):
        self.messages = []

    def request(self, request):
        if request.f == "enqueue":
            self.messages.append((self.io.now + self.io.options["pause"], request.value))
            return self.io.ok(request.id)
        if request.f == "dequeue":
            is_due = self.messages and self.messages[0][0] <= self.io.now
            return self.io.ok(request.id, self.messages.pop(0)[1] if is_due else None)
        if request.f == "send":
            self.messages.append(request.value["message"])
            return self.io.ok(request.id, len(self.messages) - 1 if self.io.options["offsets"] else -1)
        visible = min(int(self.io.now / self.io.options["pause"]), self.io.options["limit"])
        return self.io.ok(request.id, list(enumerate(self.messages[:visible]))[request.value["from"] :])


serve(Log)
