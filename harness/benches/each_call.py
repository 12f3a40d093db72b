#!/usr/bin/env python3
"""Measures what one trial of `each_call` costs on a local Redis, with pytest's set-up and teardown.

STORMGLASS names the program; use a release build. The goal is less than 50 ms.
"""

import itertools
import statistics
import subprocess
import tempfile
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


def main() -> None:
    with tempfile.TemporaryDirectory() as directory:
        Path(directory, "test_calls.py").write_text(TEST)
        subprocess.run([RUN_PYTEST, "--quiet"], cwd=directory, check=True, timeout=LIMIT_SECONDS)
        starts = map(float, Path(directory, "starts").read_text().split())
    times_ms = [(later - earlier) * 1000 for earlier, later in itertools.pairwise(starts)]
    print(f"{len(times_ms)} trials: median {statistics.median(times_ms):.1f} ms, max {max(times_ms):.1f} ms")


if __name__ == "__main__":
    main()
