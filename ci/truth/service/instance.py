"""What every process of the service shares: the drawn settings, its name, and the log of what really happened.

The modules of the service import little, because many of their processes start at once on a small machine.
"""

import fcntl
import json
import os
import time
from typing import NoReturn

# No process outlives a driver that was killed by more than this.
LIFETIME_SECONDS = 1800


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
        trace = f"{self.folder}/{self.name}.has-run"
        self.is_restarted = os.path.exists(trace)
        os.close(os.open(trace, os.O_CREAT))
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

    def hang(self) -> NoReturn:
        time.sleep(LIFETIME_SECONDS)
        os._exit(0)
