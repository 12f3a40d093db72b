#!/usr/bin/env python3
"""Holds the carriers of network faults against table.toml, and exits with 1 if one differs.

`queue` needs an engine with an image: ci/docker sh -c 'ci/stand-ins python && ci/carriers/behaviour.py FILE queue'
"""

import argparse
import contextlib
import fnmatch
import json
import os
import re
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
import time
import tomllib
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from plain_socket import Caller

Json = dict[str, Any]
Perform = Callable[[str, float], str]
HERE = Path(__file__).resolve().parent
TABLE: dict[str, Json] = tomllib.loads((HERE / "table.toml").read_text())
# A busy machine cannot fail a row: an event may take long, and only its absence is concluded from a short wait.
EVENT_SECONDS = 40
ABSENCE_SECONDS = 0.4
LATE_SECONDS = 0.2
RUN_SECONDS = 600
# The protocol has one kind of error, also for a fault that was tried and had no effect.
REFUSAL = re.compile("is unavailable|can get only|no sandbox")


@dataclass
class Setup:
    carrier: str
    target: str
    sandbox: str


SETUPS = {
    "switch": Setup("switch", "roles.toml", "required"),
    "proxy": Setup("proxy", "roles.toml", "required"),
    "proxy-unsandboxed": Setup("proxy", "roles.toml", "off"),
    "relays": Setup("relays", "roles.toml", "off"),
    "queue": Setup("queue", "compose.yaml", "required"),
}


class RequestError(Exception):
    pass


@dataclass
class Run:
    """Speaks harness/testing/PROTOCOL.md, one request at a time."""

    process: subprocess.Popen[str]

    def ask(self, op: str, **fields: object) -> Json:
        assert self.process.stdin
        assert self.process.stdout
        print(json.dumps({"id": 1, "op": op, **fields}), file=self.process.stdin, flush=True)
        line = self.process.stdout.readline()
        if not line:
            raise ConnectionError(f"the run has ended without an answer to `{op}`")
        answer = json.loads(line)
        if "error" in answer:
            raise RequestError(f"{op}: {answer['error']}")
        return dict(answer["result"])


@contextlib.contextmanager
def driven(program: str, setup: Setup, out: str) -> Iterator[Run]:
    command = [program, "drive", str(HERE / setup.target), "--seed=1", "--keep", f"--out={out}"]
    environment = os.environ | {"STORMGLASS_SANDBOX": setup.sandbox}
    with subprocess.Popen(command, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as child:
        watchdog = threading.Timer(RUN_SECONDS, child.kill)
        watchdog.daemon = True
        watchdog.start()
        run = Run(child)
        run.ask("start", protocol=1)
        yield run
        run.ask("stop")


def caller_of(run: Run, carrier: str) -> Perform:
    if carrier == "proxy":
        return Caller(run.ask("address", name="callee")["address"]).perform
    role = run.ask("address", name="caller")
    control = socket.create_connection((role["host"], role["port"]), 2 * EVENT_SECONDS).makefile("rw")

    def perform(action: str, seconds: float) -> str:
        print(json.dumps([action, seconds]), file=control, flush=True)
        return control.readline().strip()

    return perform


def placed(fault: str, carrier: str) -> str:
    if fault in ("kill", "pause"):
        return f"{fault}@callee"
    return f"{fault}@clients+callee" if carrier == "proxy" else f"{fault}@caller+callee"


def compare(perform: Perform, what: str, action: str, expected: str) -> Iterator[str]:
    allowed = expected.split("|")
    began = time.monotonic()
    seen = perform(action, ABSENCE_SECONDS if {"timeout", "silence"} & set(allowed) else EVENT_SECONDS)
    if seen == "answer" and "late" in allowed and time.monotonic() - began >= LATE_SECONDS:
        seen = "late"
    if seen not in allowed:
        yield f"{what}: expected {expected}, but got {seen}"


def check_row(run: Run, perform: Perform, carrier: str, fault: str) -> Iterator[str]:
    row = TABLE[fault] | TABLE[fault].get("on", {}).get(carrier, {})
    must_refuse = carrier in row.get("refused_by", [])
    yield from compare(perform, "before the fault", "open", "answer")
    try:
        run.ask("inject", fault=placed(row.get("fault", fault), carrier), when=row.get("when"))
    except RequestError as error:
        if not (must_refuse and (REFUSAL.search(str(error)) or "needs a call" in str(error))):
            raise
        yield from compare(perform, "after the refusal", "request", "answer")
        return
    if must_refuse:
        yield "the fault was not refused"
        return
    yield from compare(perform, "open", "request", row["open"])
    yield from compare(perform, "connect", "connect", row["connect"])
    run.ask("recover")
    if {"EOF", "reset"}.isdisjoint(row["open"].split("|")):
        yield from compare(perform, "healed", "request", row.get("healed", "answer"))
    yield from compare(perform, "a new connection after healing", "open", "answer")


def check_setup(program: str, name: str, faults: list[str]) -> bool:
    setup = SETUPS[name]
    out = tempfile.mkdtemp(prefix=f"carrier-{name}-")
    began = time.monotonic()
    problems: list[str] = []
    with driven(program, setup, out) as run:
        perform = caller_of(run, setup.carrier)
        for fault in faults:
            run.ask("begin", name=fault)
            try:
                problems.extend(f"{fault}: {it}" for it in check_row(run, perform, setup.carrier, fault))
            except RequestError as error:
                problems.append(f"{fault}: {error}")
            outcome = run.ask("end")
            if not outcome["passed"]:
                problems.append(f"{fault}: {outcome['text']}")
    result = f"FAILED; the run is in {out}" if problems else "passed"
    print("\n  ".join([f"{name}: {len(faults)} faults in {time.monotonic() - began:.0f} s: {result}", *problems]))
    if not problems:
        shutil.rmtree(out)
    return not problems


def has_every_variety(program: str) -> bool:
    listed = subprocess.check_output([program, "list", "faults"], text=True, timeout=EVENT_SECONDS)
    varieties = set(re.findall(r"- (network:[\w-]+)", listed))
    different = varieties ^ {fault.partition("=")[0] for fault in TABLE if fault.startswith("network:")}
    if different:
        print(f"table.toml and `list faults` differ in {', '.join(sorted(different))}")
    return not different


def main() -> int:
    parser = argparse.ArgumentParser(prog="ci/carriers/behaviour.py", description=__doc__)
    parser.add_argument("program", metavar="STORMGLASS")
    parser.add_argument("setups", nargs="+", choices=SETUPS)
    parser.add_argument("--only", default="*", metavar="GLOB", help="test only these faults")
    parser.add_argument("--tries", type=int, default=1, metavar="N", help="tries of each fault (default: 1)")
    parser.add_argument("--jobs", type=int, default=2, metavar="N", help="carriers to test at once (default: 2)")
    options = parser.parse_args()
    faults = fnmatch.filter(TABLE, options.only)
    if not faults:
        parser.error(f"no fault matches {options.only}; expected one of: {', '.join(TABLE)}")
    if options.tries < 1:
        parser.error("--tries must be at least 1")
    faults *= options.tries
    with ThreadPoolExecutor(options.jobs) as pool:
        passed = list(pool.map(lambda name: check_setup(options.program, name, faults), options.setups))
    return 0 if has_every_variety(options.program) and all(passed) else 1


if __name__ == "__main__":
    sys.exit(main())
