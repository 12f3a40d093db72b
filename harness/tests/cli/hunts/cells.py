"""Registers and a set on one simulated server. The option `behavior` lists what is wrong with it."""

from typing import Any

from stormglass_simulation import Request, Server, serve


class Cells(Server):
    def start(self) -> None:
        self.behaviors = self.io.options["behavior"].split(",")
        self.cells: dict[str, Any] = {} if "forgets" in self.behaviors else dict(self.io.disk)
        self.requests = 0
        # A server that crashed before any fault would leave a hunt nothing to test.
        self.will_crash = False
        if "crashes" in self.behaviors:
            starts = self.io.disk.get("starts", 0) + 1
            self.io.put("starts", starts)
            self.will_crash = starts == 2

    def store(self, request: Request, key: str, value: Any) -> None:
        self.cells[key] = value
        self.io.put(key, value)
        if "agrees" in self.behaviors:
            self.io.agree("format", 0, 1)
        self.io.ok(request.id)

    def request(self, request: Request) -> None:
        self.requests += 1
        key = "set" if request.key is None else str(request.key)
        if self.will_crash and self.requests == 5:
            raise RuntimeError('the "index" is <gone>')
        if request.f == "add":
            self.store(request, key, [*self.cells.get(key, []), request.value])
        elif request.f == "write":
            self.store(request, key, request.value)
        elif request.f != "cas":
            self.io.ok(request.id, self.cells.get(key, [] if key == "set" else None))
        elif "dead-cas" in self.behaviors:
            self.io.fail(request.id, "internal error")
        elif self.cells.get(key) != request.from_:
            self.io.fail(request.id, "mismatch")
        else:
            self.store(request, key, request.to)


serve(Cells)
