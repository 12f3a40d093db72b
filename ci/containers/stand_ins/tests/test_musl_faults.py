"""Injects the faults that enter a process into a server that links to musl. Its own log shows their effect.

    STORMGLASS=target/release/stormglass ci/docker python3 -B ci/containers/stand_ins/tests/test_musl_faults.py
"""

import json
import os
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

CONTAINERS = Path(__file__).resolve().parents[2]
PROGRAM = Path(os.environ.get("STORMGLASS") or CONTAINERS.parents[1] / "target/release/stormglass").resolve()
# Only a hung test reaches it.
LIMIT_SECONDS = 600
PROJECT = "services: { store: { image: stand-in/musl, restart: always } }"
TARGET = """
name = "musl"
compose = "compose.yaml"
workloads = ["set"]

[client]
protocol = "http"
service = "store"
address = "{{ node.client_ip }}:8080"
add = { path = "/{{ element }}" }
elements = { path = "/", value = "json" }
"""


class Faults(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        subprocess.run([CONTAINERS / "stand-ins", "musl"], check=True, timeout=LIMIT_SECONDS)

    def log_after(self, fault):
        """Performs a run that must be valid, and returns the log of the server."""
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        step = {"id": 0, "at_ms": 2000, "for_ms": 3000, "fault": {"aim": "one", "nodes": ["store-1"], **fault}}
        (directory / "compose.yaml").write_text(PROJECT)
        (directory / "target.toml").write_text(TARGET)
        (directory / "schedule.json").write_text(json.dumps({"format": 1, "steps": [step]}))
        command = [PROGRAM, "run", "target.toml", "--schedule=schedule.json", "--time-limit=12s", "--rate=30"]
        done = subprocess.run(command, cwd=directory, capture_output=True, text=True, timeout=LIMIT_SECONDS, check=False)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return (directory / "runs/latest/nodes/store-1/server.log").read_text()

    def test_a_pause_stops_its_threads(self):
        log = self.log_after({"class": "pause"})
        self.assertGreater(max(map(int, re.findall(r"stood still for (\d+) ms", log)), default=0), 2500, log)

    def test_a_clock_fault_moves_its_clock_and_back(self):
        log = self.log_after({"class": "clock", "clock": {"kind": "offset", "offset_ms": 60_000}})
        jumps = [round(int(ms) / 1000) for ms in re.findall(r"the clock jumped by (-?\d+) ms", log)]
        self.assertEqual(jumps, [60, -60], log)

    def test_a_crash_starts_it_again(self):
        log = self.log_after({"class": "crash"})
        self.assertEqual(log.count("started with"), 2, log)


if __name__ == "__main__":
    unittest.main(verbosity=2)
