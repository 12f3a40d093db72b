"""Holds points at network calls against the server's state, and exits with 1 if a row differs.

A row is named PROTOCOL/DRIVER/CASE/FAULT/POINT, as in `redis/glide/command/reset/after:call(INCRBY)`.
`--carrier compose` needs an engine and images: ci/docker sh -c 'ci/stand-ins python redis postgres && ci/calls/run ...'
"""

import argparse
import fnmatch
import json
import shlex
import shutil
import sys
import tempfile
import time
import uuid
from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import groupby, product
from pathlib import Path

from caller import Caller, Seen, cases_of
from cases import HANG_SECONDS, WORK_SECONDS, Case
from deployments import CARRIERS, Json, Run, deployed

LATE_MS = 100
FAULTS = {"reset": "network:reset", "late": f"network:late={LATE_MS}ms", "status": "network:status=503"}


@dataclass
class Row:
    case_name: str
    case: Case
    # `none` is the control, which shows that the case itself is right.
    fault: str = "none"
    point: str = "control"
    # A server whose packets are held stops sending, so Stormglass may have to say that it saw no end.
    may_be_uncertain: bool = False
    # The problems of each try, by its key.
    tries: dict[str, list[str]] = field(default_factory=dict)

    def name(self, protocol: str) -> str:
        return f"{protocol}/{self.case_name}/{self.fault}/{self.point}"

    @property
    def count(self) -> int:
        untouched, executed = self.case.counts
        return untouched if self.point.startswith("before:") else executed


def rows_of(protocol: str, carrier: str) -> Iterator[Row]:
    faults = [("reset", "before"), ("reset", "after"), ("late", "after")]
    if protocol == "http":
        faults.append(("status", "after"))
        if carrier != "compose":
            faults.append(("status", "before"))
    holds_packets = protocol == "http" and carrier != "proxy"
    for case_name, case in cases_of(protocol).items():
        if carrier != "proxy" and not case.sample:
            continue
        yield Row(case_name, case)
        calls = ["call"] if case.bare else []
        calls += [f"call({name})" for name in case.names]
        for (fault, side), call in product(faults, calls):
            # A call without a name is encrypted, so it cannot be answered with a status.
            if side in case.sides and (case.names or fault != "status"):
                yield Row(case_name, case, fault, f"{side}:{call}", side == "after" and holds_packets)


def check_caller(row: Row, seen: Seen) -> Iterator[str]:
    error = seen["error"]
    if seen["seconds"] >= HANG_SECONDS:
        yield "the caller hung"
    if row.fault in ("none", "late"):
        if error:
            yield "the caller saw no success"
    elif not error:
        yield "the caller saw a success"
    elif row.fault == "status" and error != "StatusError: 503":
        yield "the caller did not get the status 503"
    if row.fault == "late" and seen["seconds"] < LATE_MS / 1000:
        yield "the answer was not late"


def check_state(row: Row, caller: Caller, key: str) -> Iterator[str]:
    count = caller.count(key)
    if count != row.count:
        yield f"the server's count is {count}, not {row.count}"


def check_evidence(row: Row, healed: Json) -> Iterator[str]:
    is_uncertain = '"is_uncertain": true' in json.dumps(healed)
    if is_uncertain and row.may_be_uncertain:
        return
    if is_uncertain != (row.case.uncertain and row.point.startswith("after:")):
        yield f"`is_uncertain` is {is_uncertain}"


def try_row(run: Run, caller: Caller, row: Row, key: str, carrier: str) -> list[str]:
    place = "" if carrier == "proxy" else "@caller+callee"
    problems: list[str] = []
    details: list[str] = []
    run.ask("begin", name=row.case_name)
    try:
        caller.prepare(row.case_name, key)
        fault = None if row.fault == "none" else run.ask("inject", fault=FAULTS[row.fault] + place, when=row.point)
        seen = caller.act()
        details.append(f"caller: {seen['error'] or 'success'}, after {seen['seconds']:.3f} s")
        problems += check_caller(row, seen)
        if fault:
            healed = run.ask("heal", fault=fault["fault"])
            details.append(f"heal: {json.dumps(healed)}")
            problems += check_evidence(row, healed)
        # Once the server has answered, its write must be there without any wait.
        if row.point.startswith("after:"):
            problems += check_state(row, caller, key)
    except Exception as error:  # noqa: BLE001 (an error of a driver fails only its row)
        problems.append(f"{type(error).__name__}: {error}")
    outcome = run.ask("end")
    caller.release()
    if not outcome["passed"] and not problems:
        problems.append(outcome["text"])
    return problems + details if problems else []


def try_case(run: Run, caller: Caller, rows: list[Row], options: argparse.Namespace) -> None:
    for row, _ in product(rows, range(options.tries)):
        key = f"k{uuid.uuid4().hex[:12]}"
        row.tries[key] = try_row(run, caller, row, key, options.carrier)
    # A request that got through, or got through twice, may still be running.
    time.sleep(2 * WORK_SECONDS)
    for row in rows:
        for key, problems in row.tries.items():
            problems.extend(f"in the end, {it}" for it in check_state(row, caller, key))


def report(protocol: str, row: Row, options: argparse.Namespace) -> None:
    failures = [problems for problems in row.tries.values() if problems]
    if failures:
        name = row.name(protocol)
        command = shlex.join(["ci/calls/run", options.program, "--carrier", options.carrier, "--only", name])
        print(f"FAILED {name}: {len(failures)} of {options.tries}", *failures[0], command, sep="\n    ", flush=True)


def check_protocol(protocol: str, rows: list[Row], options: argparse.Namespace) -> bool:
    out = Path(tempfile.mkdtemp(prefix=f"calls-{protocol}-"))
    began = time.monotonic()
    try:
        with deployed(options.program, protocol, options.carrier, out) as (run, caller):
            for _, group in groupby(rows, lambda row: row.case_name):
                case_rows = list(group)
                try_case(run, caller, case_rows, options)
                for row in case_rows:
                    report(protocol, row, options)
    except Exception as error:  # noqa: BLE001 (the other protocols can still run)
        print(f"{protocol}: FAILED to finish: {error!r}; the run is in {out}", flush=True)
        return False
    failed = sum(any(row.tries.values()) for row in rows)
    result = f"{failed} FAILED; the run is in {out}" if failed else "passed"
    print(f"{protocol}: {len(rows)} rows in {time.monotonic() - began:.0f} s: {result}", flush=True)
    if not failed:
        shutil.rmtree(out)
    return not failed


def main() -> int:
    parser = argparse.ArgumentParser(prog="ci/calls/run", description=__doc__)
    parser.add_argument("program", metavar="STORMGLASS")
    parser.add_argument("--carrier", choices=CARRIERS, default="proxy", help="all but `proxy` test a sample")
    parser.add_argument("--tries", type=int, default=1, metavar="N", help="tries of each row (default: 1)")
    parser.add_argument("--only", action="append", metavar="GLOB", help="test only these rows; can be repeated")
    parser.add_argument("--list", action="store_true", help="only print the names of the rows")
    options = parser.parse_args()
    if options.tries < 1:
        parser.error("--tries must be at least 1")
    selected: dict[str, list[Row]] = {}
    for protocol in CARRIERS[options.carrier]:
        for row in rows_of(protocol, options.carrier):
            if any(fnmatch.fnmatch(row.name(protocol), glob) for glob in options.only or ["*"]):
                selected.setdefault(protocol, []).append(row)
    if not selected:
        parser.error("no row matches --only; --list prints their names")
    if options.list:
        print("\n".join(row.name(protocol) for protocol, rows in selected.items() for row in rows))
        return 0
    passed = [check_protocol(protocol, rows, options) for protocol, rows in selected.items()]
    return 0 if all(passed) else 1


if __name__ == "__main__":
    sys.exit(main())
