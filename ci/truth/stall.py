"""Stops Stormglass for a moment during the load, as a busy machine would.

Stormglass forwards the packets of local nodes, so the independent client waits too. The log therefore has the stall.
"""

import json
import os
import signal
import time
from contextlib import suppress
from pathlib import Path

STALL_SECONDS = 0.8
POLL_SECONDS = 0.2
MOST_POLLS = 150
# Stormglass runs below two processes that set up its namespaces.
DEPTH = 3


def stall_during_load(pid: int, program: Path, log: Path) -> None:
    for _ in range(MOST_POLLS):
        time.sleep(POLL_SECONDS)
        if log.read_text().count('"stored"') >= 10:
            break
    harness = [process for process in family(pid, DEPTH) if Path(f"/proc/{process}/exe").resolve() == program]
    began = time.monotonic()
    # The last one has the clients.
    for process in harness[-1:]:
        with suppress(ProcessLookupError):
            os.kill(process, signal.SIGSTOP)
            try:
                time.sleep(STALL_SECONDS)
            finally:
                os.kill(process, signal.SIGCONT)
    with log.open("a") as file:
        file.write(json.dumps({"time": time.monotonic(), "event": "stalled", "began": began}) + "\n")


def family(pid: int, depth: int) -> list[int]:
    try:
        children = Path(f"/proc/{pid}/task/{pid}/children").read_text().split() if depth > 1 else []
    except OSError:
        return []
    return [pid, *(member for child in children for member in family(int(child), depth - 1))]
