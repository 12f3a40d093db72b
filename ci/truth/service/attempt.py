"""One attempt at a job: its reports to Stormglass, and its effect in Redis."""

import os
import socket

from defect import Defect
from instance import Instance
from store import Redis

# Sets the marker and has the effect in one step. Returns whether it did so, and the number of the job's effects.
APPLY_ONCE = """
local is_new = redis.call('SETNX', KEYS[1], 1)
if is_new == 1 then redis.call('HINCRBY', 'effects', ARGV[1], 1) end
return {is_new, redis.call('HGET', 'effects', ARGV[1]) or 0}
"""


class Attempt:
    def __init__(self, me: Instance, defect: Defect, queue: Redis, job: int) -> None:
        self.me = me
        self.defect = defect
        self.queue = queue
        self.job = job
        self.reports: socket.socket | None = None

    def begin(self) -> None:
        self.me.log("beginning", job=self.job)
        if self.me.settings["workload"] == "jobs":
            host, _, port = os.environ["STORMGLASS_JOBS"].rpartition(":")
            self.reports = socket.create_connection((host, int(port)))
            self.report(f"start {self.job}")
        self.me.log("began", job=self.job)

    def end(self, outcome: str) -> None:
        self.me.log("ending", job=self.job, outcome=outcome)
        self.report(outcome)
        if self.reports:
            self.reports.close()
        self.me.log("ended", job=self.job, outcome=outcome)

    def report(self, line: str) -> None:
        if self.reports is None:
            return
        self.reports.sendall(f"{line}\n".encode())
        if self.reports.recv(3, socket.MSG_WAITALL) != b"ok\n":
            raise ConnectionResetError("Stormglass closed the connection")

    def work(self) -> str:
        """Returns `done` or `skipped`.

        A reply can be lost, so each attempt logs the count of effects that Redis has, and not only its own effect.
        """
        self.me.log("applying", job=self.job)
        is_new, count = self.apply()
        self.me.log("effects", job=self.job, count=count)
        return "done" if is_new else "skipped"

    def apply(self) -> tuple[bool, int]:
        if self.defect.strikes("loses", "effect", self.job):
            # The attempt either claims the effect, or trusts a marker that is not this job's.
            return self.me.settings["wording"] % 2 == 0, sum(self.queue.numbers("HGET", "effects", self.job))
        if self.defect.strikes("doubles", "effect", self.job):
            self.add_effect()
            return True, self.add_effect()
        if self.me.has_habit("repeats-effects"):
            return True, self.add_effect()
        is_new, count = self.queue.numbers("EVAL", APPLY_ONCE, 1, f"marker:{self.job}", self.job)
        return is_new == 1, count

    def add_effect(self) -> int:
        return self.queue.numbers("HINCRBY", "effects", self.job, 1)[0]
