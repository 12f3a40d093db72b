#!/usr/bin/env python3
"""Ends thirty runs without a sandbox in different ways, and exits with 1 if one leaves something behind.

It counts every new process, listener, System V object and file in /dev/shm, so it needs a container of its own.
"""

import argparse
import contextlib
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

START_SECONDS = 90
END_SECONDS = 60
CLEAN_UP_SECONDS = 15
POLL_SECONDS = 0.05
TCP_LISTEN = "0A"
SIGNALS = [
    (signal.SIGINT, "group"),
    (signal.SIGTERM, "stub"),
    (signal.SIGKILL, "stub"),
    (signal.SIGKILL, "guardian"),
    (signal.SIGKILL, "controller"),
    (signal.SIGKILL, "group"),
]


@dataclass
class Ending:
    target: str
    is_paused: bool
    sent: signal.Signals | None = None
    receiver: str = ""

    def __str__(self) -> str:
        how = f"{self.sent.name} to the {self.receiver}" if self.sent else "time limit"
        return f"{self.target}{', paused' if self.is_paused else ''}: {how}"


@dataclass
class Process:
    pid: int
    name: str
    state: str
    parent: int


def endings() -> Iterator[Ending]:
    # PostgreSQL has shared memory, and its children leave their process group. Redis has two servers on each node.
    for target in ("postgres", "redis --nodes 3"):
        yield Ending(target, is_paused=False)
        for is_paused in (False, True):
            yield from (Ending(target, is_paused, *it) for it in SIGNALS)
    for sent in (signal.SIGINT, signal.SIGTERM):
        for receiver in ("guardian", "controller"):
            yield Ending("postgres", is_paused=True, sent=sent, receiver=receiver)


def processes() -> Iterator[Process]:
    for file in Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(OSError):
            name, _, rest = file.read_text().partition("(")[2].rpartition(")")
            state, parent, *_ = rest.split()
            yield Process(int(file.parent.name), name, state, int(parent))


def rows(file: Path) -> list[list[str]]:
    return [line.split() for line in file.read_text().splitlines()[1:]]


def resources() -> set[str]:
    found = {f"process {it.pid} ({it.name})" for it in processes()}
    for file in Path("/proc/net").glob("tcp*"):
        found |= {f"listener {row[1]}" for row in rows(file) if row[3] == TCP_LISTEN}
    found |= {f"socket {row[7]}" for row in rows(Path("/proc/net/unix")) if row[7:]}
    for file in Path("/proc/sysvipc").iterdir():
        found |= {f"System V {file.name} {row[1]}" for row in rows(file)}
    return found | {str(file) for file in Path("/dev/shm").iterdir()}


def holds_within(seconds: float, condition: Callable[[], bool]) -> bool:
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(POLL_SECONDS)
    return True


def is_under_way(ending: Ending, out: Path) -> bool:
    if ending.is_paused:
        return any(it.state == "T" for it in processes())
    return any(file.stat().st_size for file in out.glob("*/history.jsonl"))


def send(sent: signal.Signals, receiver: str, stub: int) -> None:
    guardian = next(it.pid for it in processes() if it.parent == stub and it.name == "sg-guardian")
    # The guardian's other children are orphans of servers.
    controller = min(it.pid for it in processes() if it.parent == guardian)
    os.kill({"stub": stub, "guardian": guardian, "controller": controller, "group": -stub}[receiver], sent)


def check(program: str, ending: Ending, out: Path) -> Iterator[str]:
    before = resources()
    faults = "pause=100s@all" if ending.is_paused else "none"
    time_limit = "200s" if ending.sent else "2s"
    words = f"{ending.target} --workload set --rate 100 --faults {faults} --fault-interval 500ms -t {time_limit}"
    # A background job inherits SIGINT as ignored.
    command = ["env", "--default-signal", program, "run", *words.split(), f"--out={out}"]
    out.mkdir(parents=True)
    with (out / "output.log").open("w") as log:
        stub = subprocess.Popen(command, stdout=log, stderr=log, start_new_session=True)
    try:
        if ending.sent:
            is_in_time = holds_within(START_SECONDS, lambda: stub.poll() is not None or is_under_way(ending, out))
            if not is_in_time or stub.poll() is not None:
                yield "the run did not get that far"
                return
            send(ending.sent, ending.receiver, stub.pid)
        if not holds_within(END_SECONDS, lambda: stub.poll() is not None):
            yield f"the run did not end within {END_SECONDS} s"
        elif not ending.sent and stub.returncode != 0:
            yield f"the run ended with {stub.returncode}"
    finally:
        stub.kill()
        stub.wait()
    holds_within(CLEAN_UP_SECONDS, lambda: resources() <= before)
    yield from (f"left {it}" for it in sorted(resources() - before))


def main() -> int:
    parser = argparse.ArgumentParser(prog="ci/unprivileged/endings.py", description=__doc__)
    parser.add_argument("program", metavar="STORMGLASS")
    program = parser.parse_args().program
    passed = []
    for number, ending in enumerate(endings(), 1):
        out = Path(f"endings/{number}")
        problems = list(check(program, ending, out))
        print(f"{out}  {ending}: {'; '.join(problems) or 'clean'}", flush=True)
        passed.append(not problems)
    print(f"{sum(passed)} of {len(passed)} endings are clean")
    return 0 if all(passed) else 1


if __name__ == "__main__":
    sys.exit(main())
