#!/usr/bin/env python3
"""Measures the router of Maelstrom programs: its throughput, its added delay, and the time to the first request.

Usage: run.py BINARY
"""

import os
import re
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

SECONDS = 10
LATENCY_MS = 100
STARTS = 5


def test(binary: str, folder: Path, flags: str) -> Path:
    """Performs a run, and returns its directory."""
    command = [binary, "maelstrom", "test", "--bin", "./node", *flags.split()]
    ended = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    if ended.returncode != 0:
        sys.exit(ended.stdout + ended.stderr)
    return folder / "store/latest"


def logged(run: Path, word: str) -> list[int]:
    """Returns the times after a word in the logs of the nodes, sorted, in ns."""
    logs = "".join(log.read_text() for log in run.glob("node-logs/*.log"))
    return sorted(int(number) for number in re.findall(rf"{word} (\d+)\n", logs))


def measure(binary: str, folder: Path) -> None:
    subprocess.run(["rustc", "-O", "--edition=2024", Path(__file__).resolve().with_name("node.rs")], cwd=folder, check=True)
    print(f"{os.cpu_count()} cores, load {os.getloadavg()[0]:.1f}")

    run = test(binary, folder, f"-w echo --node-count 5 --rate 20 --time-limit {SECONDS} --opt storm=0 -- ring")
    count = int(re.findall(r":servers \{[^}]*:recv-count (\d+)", (run / "results.edn").read_text())[0])
    times = logged(run, "request")
    seconds = max(SECONDS, (times[-1] - times[0]) / 1e9)
    print(f"throughput: {count / seconds:,.0f} messages a second (goal: 60,000)")

    flags = f"-w broadcast --node-count 25 --rate 100 --latency {LATENCY_MS} --time-limit {SECONDS} --opt settle=2"
    added = [delay / 1e6 - LATENCY_MS for delay in logged(test(binary, folder, flags), "delay")]
    median, p99 = statistics.median(added), added[len(added) * 99 // 100]
    print(f"added from node to node: median {median:.2f} ms, p99 {p99:.2f} ms, of {len(added):,} messages (goal: 5 ms)")

    starts = []
    for _ in range(STARTS):
        began = time.time_ns()
        starts.append((logged(test(binary, folder, "-w echo --rate 100 --time-limit 1"), "request")[0] - began) / 1e9)
    print(f"first request: median {statistics.median(starts):.2f} s, at most {max(starts):.2f} s (goal: 0.5 s)")


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory() as temporary:
        measure(os.path.abspath(sys.argv[1]), Path(temporary))
