#!/usr/bin/env python3
"""Prints three tables of ci/measure/README.md.

Usage: ci/measure/scorecard.py STORMGLASS systems|stampede|clients

systems   the textbook systems as real processes: verdicts and availability under partitions, latency without faults
stampede  the reads of one popular key of `cache` in the simulation, with and without the lock
clients   the client options in the simulation: success, latency and load under faults
"""

import json
import statistics
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

Json = dict[str, Any]
TIMEOUT_SECONDS = 300
REAL_SEEDS = range(1, 4)
SIMULATED_SEEDS = range(1, 21)
# A failed compare-and-set would count as a failed operation.
REGISTER = "-w register --opt cas=false"
# Each with whether it has registers that can be checked for linearizability.
SYSTEMS = [
    ("paxos-kv", True),
    ("paxos-kv --opt mode=log --opt proposer=distinguished", True),
    ("commit -w atomic-commit --opt protocol=2pc", False),
    ("commit -w atomic-commit --opt protocol=3pc", False),
    ("commit -w atomic-commit --opt protocol=replicated", False),
    ("commit -w bank --opt protocol=2pc", False),
    ("commit -w bank --opt protocol=saga", False),
    ("commit -w bank --opt protocol=saga-events", False),
    ("multi-leader", True),
    ("shards", True),
    ("cache", True),
    ("cache --opt pattern=behind", True),
    ("pbft", True),
]
CLIENTS = [
    "",
    "--retries 3",
    "--retries 3 --idempotency-keys",
    "--retries 3 --idempotency-keys --backoff 200ms",
    "--hedge 50ms",
    "--hedge 50ms --idempotency-keys",
    "--circuit-breaker",
    "--bulkhead 2",
]


def run(flags: str, seed: int) -> Json:
    """Returns the results of a run, with the counts of its `attempts` event if it has one."""
    with tempfile.TemporaryDirectory() as out:
        command = [sys.argv[1], "run", *flags.split(), "--seed", str(seed), "--json", "--quiet", "--out", out]
        done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False)
        if not done.stdout:
            sys.exit(f"{flags}: {done.stderr}")
        lines = (Path(out) / "latest/history.jsonl").read_text().splitlines()
    events = [json.loads(line)["value"] for line in lines if '"f":"attempts"' in line]
    results: Json = json.loads(done.stdout)
    return results | {"attempts": events[0] if events else None}


def runs(flags: str, seeds: range) -> list[Json]:
    with ThreadPoolExecutor(len(REAL_SEEDS)) as pool:
        return list(pool.map(lambda seed: run(flags, seed), seeds))


def valid(results: list[Json]) -> str:
    unknown = sum(it["verdict"] == "unknown" for it in results)
    text = f"{sum(it['verdict'] == 'valid' for it in results)} of {len(results)}"
    return f"{text}, {unknown} unknown" if unknown else text


def succeeded(results: list[Json]) -> str:
    totals = [it["stats"]["all"] for it in results]
    return f"{100 * sum(it['ok']['count'] for it in totals) / sum(it['count'] for it in totals):.1f} %"


def latency(results: list[Json], percentile: str) -> str:
    return f"{statistics.median(it['stats']['all']['ok']['latency'][percentile] for it in results):.0f} ms"


def latency_of(results: list[Json], operation: str, percentile: str) -> float:
    return float(statistics.median(it["stats"]["by_f"][operation]["ok"]["latency"][percentile] for it in results))


def row(*cells: str) -> None:
    print("| " + " | ".join(cells) + " |", flush=True)


def quiet_latency(flags: str) -> str:
    # One at a time, because concurrent runs would wait for each other's fsyncs.
    results = [run(f"{flags} --faults none --time-limit 3s", seed) for seed in REAL_SEEDS]
    names = ("read", "write") if REGISTER in flags else ("transfer" if "bank" in flags else "commit",)
    return ", ".join(f"{name} {latency_of(results, name, 'p50_ms'):.0f} ms" for name in names)


def systems() -> None:
    row("system", "keeps its promise", "linearizable", "succeeded", "p50, real", "p50, simulated")
    for system, has_registers in SYSTEMS:
        flags = f"{system} {REGISTER if has_registers else ''} --rate 100 --keep-going"
        faults = f"{flags} --faults partition --fault-interval 2s --op-timeout 1s --time-limit 8s"
        own = runs(faults, REAL_SEEDS)
        is_weaker = system.startswith(("multi-leader", "cache"))
        strict = runs(f"{faults} --opt promise=linearizable --opt keys=20", REAL_SEEDS) if is_weaker else own
        linearizable = valid(strict) if has_registers else "n/a"
        real, simulated = (quiet_latency(flags + backend) for backend in ("", " --backend simulated"))
        row(f"`{system}`", valid(own), linearizable, succeeded(own), real, simulated)


def stampede() -> None:
    row("`stampede-lock`", "valid", "reads that succeeded", "p50", "p99")
    load = "--nodes 2 --concurrency 100 --opt keys=1 --rate 2000 --faults none --time-limit 3s"
    for has_lock in ("true", "false"):
        results = runs(f"cache --backend simulated {load} --opt stampede-lock={has_lock}", SIMULATED_SEEDS)
        reads = sum(it["stats"]["by_f"]["read"]["ok"]["count"] for it in results) // len(results)
        latencies = (f"{latency_of(results, 'read', name):.0f} ms" for name in ("p50_ms", "p99_ms"))
        row(f"`{has_lock}`", valid(results), str(reads), *latencies)


def clients() -> None:
    row("options", "valid", "succeeded", "p50", "p99", "attempts per operation")
    target = "paxos-kv --opt mode=log --opt proposer=distinguished -w counter --backend simulated"
    load = "--faults partition,pause,network --fault-interval 2s --concurrency 20 --rate 100 --time-limit 20s"
    for options in CLIENTS:
        results = runs(f"{target} {load} {options}", SIMULATED_SEEDS)
        counts = [it["attempts"] or {"attempts": 1, "operations": 1} for it in results]
        attempts = sum(it["attempts"] for it in counts) / sum(it["operations"] for it in counts)
        figures = (succeeded(results), latency(results, "p50_ms"), latency(results, "p99_ms"), f"{attempts:.2f}")
        row(f"`{options}`" if options else "none", valid(results), *figures)


if __name__ == "__main__":
    tables = {"systems": systems, "stampede": stampede, "clients": clients}
    if len(sys.argv) != 3 or sys.argv[2] not in tables:
        sys.exit(__doc__)
    tables[sys.argv[2]]()
