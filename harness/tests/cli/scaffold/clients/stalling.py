"""Ids from a leader that never answers while it is cut off. The first node that reaches a majority leads."""

from stormglass_simulation import Server, Status, serve


class Stalling(Server):
    def start(self):
        self.reached, self.leads, self.waiting = {self.io.me}, False, []

    def connected(self, peer):
        self.reached.add(peer)
        self.elect()

    def disconnected(self, peer):
        self.reached.discard(peer)
        self.io.set_timer("election", 0.2)

    def timer(self, name):
        self.elect()

    def elect(self):
        if len(self.reached) > 1:
            self.leads = self.io.me == min(self.reached)
            while self.waiting:
                self.request(self.waiting.pop())

    def request(self, request):
        if not self.leads:
            self.io.redirect(request.id, "not the leader")
        elif len(self.reached) > 1:
            self.io.ok(request.id, request.id)
        else:
            self.waiting.append(request)

    def status(self):
        return Status(self.leads)


serve(Stalling)
