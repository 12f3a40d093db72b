#!/usr/bin/env python3
"""Measures how much of a hunt's time its system spends under a fault, and where the rest goes.

Usage: ci/measure/hunt_time.py STORMGLASS TARGET [FLAGS OF HUNT]

The hunt performs one run at a time. The shares are those of its whole wall time.
"""

import contextlib
import json
import subprocess
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path
from typing import IO, Any

TIMEOUT_SECONDS = 3600
POLL_SECONDS = 0.2
HISTORIES = "*/running/**/history.jsonl"
UNDER_FAULTS = "under at least one fault"
OUTSIDE_RUNS = "checking and clean-up"
ACTIVITIES = {
    "deploy": "starting",
    "setup": "starting",
    "load": "load without a fault",
    "heal": "recovery and final reads",
    "recovery": "recovery and final reads",
    "final-reads": "recovery and final reads",
}


def histories_of_hunt(command: list[str], out: Path) -> list[IO[str]]:
    """A hunt deletes the runs that pass, so this opens each history while its run lasts."""
    opened: dict[Path, IO[str]] = {}
    deadline = time.monotonic() + TIMEOUT_SECONDS
    with subprocess.Popen([*command, "--jobs", "1", "--out", str(out)], stdout=sys.stderr) as hunt:
        while hunt.poll() is None and time.monotonic() < deadline:
            with contextlib.suppress(FileNotFoundError):
                for path in set(out.glob(HISTORIES)) - set(opened):
                    opened[path] = path.open()
            time.sleep(POLL_SECONDS)
        hunt.terminate()
    return list(opened.values())


def activity(phase: str, faults: set[int]) -> str:
    return UNDER_FAULTS if faults else ACTIVITIES.get(phase, OUTSIDE_RUNS)


def nanoseconds_by_activity(history: IO[str]) -> Counter[str]:
    """The last line of a history that was cut short is left out."""
    spent: Counter[str] = Counter()
    phase, since = "deploy", 0
    faults: set[int] = set()
    events: list[dict[str, Any]] = [json.loads(line) for line in history if line.endswith("\n")]
    for event in (event for event in events if event["process"] == "nemesis"):
        spent[activity(phase, faults)] += event["time"] - since
        since = event["time"]
        value = event["value"] if isinstance(event["value"], dict) else {}
        if event["f"] == "phase":
            phase = value["phase"]
        elif value.get("action") == "install" and event.get("outcome") == "installed":
            faults.add(value["id"])
        elif value.get("action") == "heal":
            # The healing at the end of the load has no id, and ends all faults.
            faults = faults - {value["id"]} if "id" in value else set()
    return spent


def main() -> None:
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory() as out:
        began = time.monotonic_ns()
        histories = histories_of_hunt([sys.argv[1], "hunt", *sys.argv[2:]], Path(out))
        whole = time.monotonic_ns() - began
        spent = sum(map(nanoseconds_by_activity, histories), Counter[str]())
    spent[OUTSIDE_RUNS] += whole - spent.total()
    print(f"{len(histories)} runs in {whole / 1e9:.0f} s")
    for name, nanoseconds in spent.most_common():
        print(f"{nanoseconds / whole:4.0%}  {name}")


if __name__ == "__main__":
    main()
