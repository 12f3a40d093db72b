"""One attempt at a job: its reports to Stormglass, and its effect in Redis."""

import os
import socket
import time

from instance import Instance
from store import Redis

# Sets the marker and has the effect in one step. Returns whether it did so, and the number of the job's effects.
APPLY_ONCE = """
local is_new = redis.call('SETNX', KEYS[1], 1)
if is_new == 1 then redis.call('HINCRBY', 'effects', ARGV[1], 1) end
return {is_new, redis.call('HGET', 'effects', ARGV[1]) or 0}
"""
# The time between a marker and an effect that are not atomic.
WINDOW_SECONDS = 0.15


class Attempt:
    def __init__(self, me: Instance, queue: Redis, job: int) -> None:
        self.me = me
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
        marker = f"marker:{self.job}"
        if self.me.hits("reports-without-work", self.job):
            return True, self.count()
        if self.me.hits("applies-twice", self.job):
            self.add_effect()
            return True, self.add_effect()
        if self.me.has_habit("repeats-effects") or self.me.fires("no-marker"):
            return True, self.add_effect()
        if self.me.fires("marks-first"):
            return self.mark_first(marker)
        if self.me.fires("marks-last"):
            return self.mark_last(marker)
        if self.me.fires("shared-marker"):
            marker = "marker"
        is_new, count = self.queue.numbers("EVAL", APPLY_ONCE, 1, marker, self.job)
        return is_new == 1, count

    def mark_first(self, marker: str) -> tuple[bool, int]:
        if not self.queue.call("SET", marker, 1, "NX"):
            return False, self.count()
        time.sleep(WINDOW_SECONDS)
        self.me.log("applying", job=self.job)
        return True, self.add_effect()

    def mark_last(self, marker: str) -> tuple[bool, int]:
        if self.queue.call("GET", marker):
            return False, self.count()
        count = self.add_effect()
        time.sleep(WINDOW_SECONDS)
        self.queue.call("SET", marker, 1)
        return True, count

    def add_effect(self) -> int:
        return self.queue.numbers("HINCRBY", "effects", self.job, 1)[0]

    def count(self) -> int:
        return sum(self.queue.numbers("HGET", "effects", self.job))
