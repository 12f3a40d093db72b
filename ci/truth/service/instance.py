"""What every process of the service shares: the drawn settings, its name, and the log of what really happened.

The modules of the service import little, because many of their processes start at once on a small machine.
"""

import fcntl
import json
import os
import time

# No process outlives a driver that was killed by more than this.
LIFETIME_SECONDS = 1800
# A flaw that fires rarely takes one of this many opportunities, or one of this many jobs.
RARE_OPPORTUNITIES = 3
RARE_JOBS = 17
FREQUENT_JOBS = 3


class Instance:
    """One process of a role. `$TRUTH` is a directory that no fault touches."""

    def __init__(self, role: str, name: str = "") -> None:
        self.folder = os.environ["TRUTH"]
        self.end = time.monotonic() + LIFETIME_SECONDS
        with open(f"{self.folder}/settings.json") as file:
            self.settings = json.load(file)
        self.role = role
        self.name = name or self.claim_name(self.settings["counts"][role])
        self.log_file = os.open(f"{self.folder}/log.jsonl", os.O_WRONLY | os.O_APPEND)
        # Instances differ in the first opportunity that a rare flaw takes.
        self.opportunities: int = self.settings["seed"] + int(self.name.rpartition("-")[2])
        self.log("started")

    def claim_name(self, count: int) -> str:
        """Containers of one service are alike, so each takes the first name that no running process has."""
        while self.is_in_time():
            for number in range(1, count + 1):
                name = f"{self.role}-{number}"
                lock = os.open(f"{self.folder}/{name}.lock", os.O_WRONLY | os.O_CREAT)
                try:
                    fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                except BlockingIOError:
                    os.close(lock)
                else:
                    return name
            time.sleep(0.2)
        raise SystemExit("every name is taken")

    def is_in_time(self) -> bool:
        return time.monotonic() < self.end

    def log(self, event: str, **fields: object) -> None:
        """Appends one line with one system call, so that a kill cannot tear it. All processes share the clock."""
        line = {"time": time.monotonic(), "event": event, "role": self.role, "node": self.name, **fields}
        os.write(self.log_file, json.dumps(line).encode() + b"\n")

    def has_habit(self, habit: str) -> bool:
        return habit in self.settings["habits"]

    def has_flaw(self, flaw: str) -> bool:
        is_affected = self.settings["is_everywhere"] or self.name.endswith("-1")
        return bool(self.settings["flaw"] == flaw and is_affected)

    def fires(self, flaw: str) -> bool:
        """Returns whether the flaw takes this opportunity."""
        if not self.has_flaw(flaw):
            return False
        self.opportunities += 1
        if self.settings["is_rare"] and self.opportunities % RARE_OPPORTUNITIES != 0:
            return False
        self.log("flaw", name=flaw)
        return True

    def hits(self, flaw: str, job: int) -> bool:
        """Returns whether the flaw affects this job. The answer for one job never changes."""
        period = RARE_JOBS if self.settings["is_rare"] else FREQUENT_JOBS
        if not self.has_flaw(flaw) or job % period != period - 1:
            return False
        self.log("flaw", name=flaw, job=job)
        return True

    def hang(self) -> None:
        time.sleep(LIFETIME_SECONDS)
        os._exit(0)
