"""The register of `stormglass new --simulated python`, with the mistake that the option `trouble` names."""

import os
import time

from register import Register
from stormglass_simulation import serve

STARTS = []


class Troubled(Register):
    def start(self):
        super().start()
        self.trouble = self.io.options["trouble"]
        assert self.trouble != "early"
        STARTS.append(self.io.me)
        print("printed by", self.io.me)
        if self.trouble in ("minority", "state"):
            self.majority = 1

    def request(self, request):
        if self.trouble == "flood":
            self.io.put("all", "x" * 10**7)
        elif self.trouble == "chatter":
            print("x" * 10**7)
        elif self.trouble == "twice" and request.f == "read":
            self.io.fail(request.id, "too early")
        if request.number == 3:
            self.misbehave()
        super().request(request)

    def message(self, sender, message):
        if self.trouble == "disagree" and sender != self.io.me:
            self.io.agree("colour", 7, ["red"] if self.io.me == "n1" else ["blue"], "painted wall 7")
            self.io.agree("owner", 1, self.io.me)
        super().message(sender, message)

    def misbehave(self):
        if self.trouble == "hang":
            with open("hung", "w") as file:
                print(os.getpid(), file=file)
            time.sleep(600)
        elif self.trouble == "exit":
            print("last words")
            os._exit(7)
        elif self.trouble == "print":
            os.write(3, b"hello\n")
        elif self.trouble == "exception":
            raise KeyError("no such peer")
        elif self.trouble == "clock":
            self.io.set_timer("idle", time.time_ns() % 10**7 / 1e8)
        elif self.trouble == "global":
            self.io.set_timer("idle", len(STARTS) / 1000)

    def state(self):
        if self.trouble == "state":
            self.io.set_timer("idle", 0.01)
        return {"operations": len(self.operations), "deadline": float("inf"), "votes": {(1, "n1"): 2}}

    def timer(self, name):
        if name != "idle":
            super().timer(name)


serve(Troubled)
