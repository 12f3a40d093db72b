#!/usr/bin/env python3
"""Measures what one trial of `each_call` costs on a local Redis, with pytest's set-up and teardown.

It then measures the full form on a block of five calls, with a timeout of 200 ms and no retries.
STORMGLASS names the program; use a release build. The goals are less than 50 ms and less than 10 s.
"""

import itertools
import statistics
import subprocess
import tempfile
import time
from pathlib import Path

RUN_PYTEST = Path(__file__).resolve().parents[1] / "testing/python/run-pytest"
LIMIT_SECONDS = 600
TEST = """
import time, pytest, redis

@pytest.fixture
def db(storm):
    with open("starts", "a") as starts:
        print(time.perf_counter(), file=starts)
    with redis.Redis.from_url(storm.url()) as db:
        db.flushall()
        yield db

@pytest.mark.stormglass("redis")
def test_calls(storm, db):
    with storm.each_call():
        for _ in range(5):
            db.incr("count")
            db.rpush("list", 1)
            db.sadd("set", 1)
            db.hset("hash", "field", 1)
    assert db.llen("list") <= int(db.get("count") or 0)
"""
FULL_FORM = """
import time, pytest, redis

@pytest.mark.stormglass("redis")
def test_calls(storm):
    with open("starts", "a") as starts:
        print(time.perf_counter(), file=starts)
    with redis.Redis.from_url(storm.url(), socket_timeout=0.2, retry=None) as db:
        db.flushall()
        with storm.each_call(faults="all") as block:
            db.incr("count")
            db.rpush("list", 1)
            db.sadd("set", 1)
            db.hset("hash", "field", 1)
            db.set("done", 1)
        assert db.exists("done") or not block.succeeded
"""


def starts_of(test: str) -> list[float]:
    """Runs the test, and returns when each of its trials began."""
    with tempfile.TemporaryDirectory() as directory:
        Path(directory, "test_calls.py").write_text(test)
        subprocess.run([RUN_PYTEST, "--quiet"], cwd=directory, check=True, timeout=LIMIT_SECONDS)
        return [float(start) for start in Path(directory, "starts").read_text().split()]


def main() -> None:
    times_ms = [(later - earlier) * 1000 for earlier, later in itertools.pairwise(starts_of(TEST))]
    print(f"{len(times_ms)} trials: median {statistics.median(times_ms):.1f} ms, max {max(times_ms):.1f} ms")
    began = time.perf_counter()
    trials = len(starts_of(FULL_FORM))
    print(f"the full form: {trials} trials in {time.perf_counter() - began:.1f} s, with the start of pytest and Redis")


if __name__ == "__main__":
    main()
