"""Polls never return the messages of the log 6, nor the second one of the log 7."""

from stormglass_simulation import Server, serve


class Logs(Server):
    def start(self):
        self.logs = {6: [], 7: []}

    def request(self, request):
        if request.f == "poll":
            self.io.ok(request.id, [["poll", {"7": self.logs[7][:1] + self.logs[7][2:]}]])
            return
        _, key, message = request.value[0]
        log = self.logs[key]
        log.append([len(log), message])
        self.io.ok(request.id, [["send", key, log[-1]]])


serve(Logs)
