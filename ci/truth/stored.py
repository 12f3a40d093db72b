#!/usr/bin/env python3
"""Keeps live runs with the oracle's answers, and holds `stormglass check` against them. No result depends on timing.

  ci/truth/stored.py PROGRAM              checks every run in stored/
  ci/truth/stored.py PROGRAM FOLDER...    adds the cases that run.py has kept in these folders

Exits with 1 if a run does not get a right verdict. Such a run is not added.
"""

import argparse
import io
import json
import subprocess
import sys
import tarfile
import tempfile
from dataclasses import asdict
from pathlib import Path

sys.dont_write_bytecode = True

import deploy
import oracle
from oracle import record
from oracle.harm import INVALID, NOT_RECOVERED, VALID, Harm, Truth
from trial import HISTORY, RIGHT, Answer, grade

STORED = Path(__file__).resolve().parent / "stored"
SUFFIX = ".tar.xz"
TRUTH = "truth.json"
# All that `check` reads.
FILES = ("history.jsonl", "plan.json", "log-times.jsonl", "nodes/*/*.log")
OF_MACHINE = ("context", "git", "kernel", "sandbox")
CHECK_SECONDS = 120


def without_machine(path: Path, folder: Path) -> bytes:
    text = path.read_text(errors="replace")
    if path.name == "plan.json":
        plan = {name: value for name, value in json.loads(text).items() if name not in OF_MACHINE}
        plan["rerun"] = "stormglass " + plan["rerun"].partition(" ")[2]
        text = json.dumps(plan, indent=1)
    return text.replace(str(folder), "/case").replace(sys.base_prefix, "/usr").encode()


def pack(folder: Path) -> bytes:
    truth = oracle.judge(record.read(folder / deploy.LOG, folder / HISTORY))
    run = (folder / HISTORY).parent
    files = {TRUTH: json.dumps([asdict(harm) for harm in dict.fromkeys(truth.harms)], indent=1).encode()}
    for path in sorted(path for pattern in FILES for path in run.glob(pattern)):
        files[str(path.relative_to(run))] = without_machine(path, folder)
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w:xz") as archive:
        for name, content in files.items():
            member = tarfile.TarInfo(name)
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))
    return packed.getvalue()


def check(program: Path, name: str, packed: bytes) -> int | None:
    """Returns the exit code if it is right."""
    with tempfile.TemporaryDirectory() as run:
        subprocess.run(["tar", "-xJmC", run], input=packed, check=True, timeout=CHECK_SECONDS)
        harms = json.loads(Path(run, TRUTH).read_text())
        words = [str(program), "check", run, "--json"]
        ended = subprocess.run(words, capture_output=True, text=True, check=False, timeout=CHECK_SECONDS)
    truth = Truth(tuple(Harm(harm["text"], tuple(harm["codes"]), harm["doubt"]) for harm in harms))
    results = json.loads(ended.stdout) if ended.stdout else {}
    answer = Answer(ended.returncode, results.get("reason", ended.stderr), results)
    if grade(answer, truth) == RIGHT:
        return answer.code
    print(f"{grade(answer, truth)}: {name}\n  oracle: {truth.reason}\n  exit code {answer.code}: {answer.reason}")
    return None


def add(program: Path, folder: Path) -> bool:
    packed = pack(folder.resolve())
    seed = folder.name.partition("-")[0]
    is_right = check(program, str(folder), packed) is not None
    if is_right:
        (STORED / f"{seed}{SUFFIX}").write_bytes(packed)
    return is_right


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=Path, help="the stormglass binary")
    parser.add_argument("folders", nargs="*", type=Path, metavar="FOLDER", help="a case that run.py has kept")
    arguments = parser.parse_args()
    for folder in arguments.folders:
        if not (folder / HISTORY).exists():
            parser.error(f"{folder} has no {HISTORY}; name a folder that run.py has kept")
    if arguments.folders:
        added = [add(arguments.program, folder) for folder in arguments.folders]
        print(f"added {sum(added)} of {len(added)} runs")
        return 0 if all(added) else 1
    codes = [check(arguments.program, path.name, path.read_bytes()) for path in sorted(STORED.glob(f"*{SUFFIX}"))]
    print(f"{len(codes) - codes.count(None)} of {len(codes)} stored runs have a right verdict")
    return 0 if None not in codes and {VALID, INVALID, NOT_RECOVERED} <= set(codes) else 1


if __name__ == "__main__":
    sys.exit(main())
