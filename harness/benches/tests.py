#!/usr/bin/env python3
"""Measures how long a test waits for a local Redis, and for a fault to be in force.

The times are those of the calls of the pytest plugin. STORMGLASS names the program; use a release build.
"""

import argparse
import contextlib
import socket
import statistics
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "testing/python"))

from pytest_stormglass import Endpoint, Storm, StormglassError
from pytest_stormglass.deployment import Deployment

SILENCE_SECONDS = 0.1
ANSWER_SECONDS = 30


@contextlib.contextmanager
def redis(nodes: int) -> Iterator[Storm]:
    with tempfile.TemporaryDirectory() as directory:
        deployment = Deployment(["redis", f"--nodes={nodes}"], Path(directory))
        try:
            deployment.await_start()
            deployment.begin("benchmark")
            yield Storm(deployment)
        finally:
            deployment.stop()


def answers(server: Endpoint, seconds: float) -> bool:
    try:
        with socket.create_connection((server.host, server.port), seconds) as connection:
            connection.sendall(b"PING\r\n")
            return connection.recv(1) == b"+"
    except OSError:
        return False


def time_start() -> float:
    """Counts from before the process exists to the first answer of Redis."""
    began = time.perf_counter()
    with redis(nodes=1) as storm:
        if not answers(storm.endpoint(), ANSWER_SECONDS):
            sys.exit("Redis did not answer after its start")
        return time.perf_counter() - began


def time_fault(storm: Storm, text: str) -> tuple[float, bool]:
    """Also returns whether the fault was verified by then, and not only at its healing."""
    server = storm.endpoint()
    began = time.perf_counter()
    fault = storm.inject(text)
    seconds = time.perf_counter() - began
    # A partition among several nodes leaves the test's own connections alone.
    if len(storm.nodes) == 1 and answers(server, SILENCE_SECONDS):
        sys.exit(f"Redis answered during `{text}`")
    storm.recover()
    return seconds, fault.evidence is not None


def show(name: str, seconds: list[float], note: str = "") -> None:
    median_ms = statistics.median(seconds) * 1000
    print(f"{name:<22}{median_ms:>10.1f}{max(seconds) * 1000:>10.1f}  {note}".rstrip(), flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("rounds", type=int, nargs="?", default=21, help="samples for each line (default: 21)")
    rounds = parser.parse_args().rounds
    if rounds < 1:
        parser.error("rounds must be at least 1")
    print(f"{'':<22}{'median ms':>10}{'max ms':>10}")
    show("ready, nodes=1", [time_start() for _ in range(rounds)])
    for text, nodes in [("pause", 1), ("partition", 1), ("partition", 3)]:
        with redis(nodes) as storm:
            samples = [time_fault(storm, text) for _ in range(rounds)]
        verified = sum(is_verified for _, is_verified in samples)
        times = [seconds for seconds, _ in samples]
        show(f"{text}, nodes={nodes}", times, f"{verified} of {rounds} verified on return")


if __name__ == "__main__":
    try:
        main()
    except StormglassError as error:
        sys.exit(str(error))
