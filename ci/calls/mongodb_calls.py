"""MongoDB through PyMongo and the driver for Node.js. A key's count is the number of its committed documents."""

import json
import os
import subprocess
import sys
import time
from functools import cache, partial
from pathlib import Path
from typing import Any

import pymongo
from cases import BATCH, Action, Cases, Count, Trial, in_order

CASES = Cases()
BOTH = "pymongo node"
NAME = "insert orders"
# The drivers allow no shorter interval.
HEARTBEAT_MS = 500


class NodeError(Exception):
    pass


class PyMongo:
    """mongodb_driver.cjs has the same steps."""

    def connect(self, url: str) -> None:
        self.client = pymongo.MongoClient(url)
        self.orders = self.client.calls.orders
        self.session: Any = None

    def read(self, key: str) -> None:
        list(self.orders.find({"key": key}))

    def insert(self, key: str, count: int) -> None:
        self.orders.insert_many([{"key": key} for _ in range(count)], session=self.session)

    def take(self, key: str) -> None:
        self.orders.find_one_and_delete({"key": key})

    def begin(self) -> None:
        self.session = self.client.start_session()
        self.session.start_transaction()

    def commit(self) -> None:
        # The driver's own method always repeats a commit, and so hides what became of the first.
        self.client.admin.command("commitTransaction", session=self.session)

    def close(self) -> None:
        self.client.close()


@cache
def node_process() -> subprocess.Popen[str]:
    command = ["node", str(Path(__file__).with_name("mongodb_driver.cjs"))]
    environment = os.environ | {"NODE_PATH": str(Path(sys.prefix).with_name("node_modules"))}
    return subprocess.Popen(command, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


class Node:
    def __getattr__(self, step: str) -> Any:
        return partial(self.perform, step)

    def perform(self, *words: object) -> None:
        process = node_process()
        assert process.stdout
        print(json.dumps(words), file=process.stdin, flush=True)
        try:
            error = json.loads(process.stdout.readline())
        except Exception:
            # After a hang, the next step would get this one's answer.
            process.kill()
            node_process.cache_clear()
            raise
        if error:
            raise NodeError(error)


def observe(url: str) -> Count:
    orders = pymongo.MongoClient(url, directConnection=True).calls.orders
    orders.create_index("key")
    return lambda key: int(orders.count_documents({"key": key}))


def connect(driver: str, trial: Trial, options: str = "") -> Any:
    db = trial.closing(Node() if driver == "node" else PyMongo())
    db.connect(f"mongodb://{trial.host}:{trial.port}/?directConnection=true&retryWrites=false{options}")
    return db


def connected(driver: str, trial: Trial, options: str = "") -> Any:
    db = connect(driver, trial, options)
    db.read(trial.key)
    return db


@CASES.add(BOTH, NAME)
def pool(driver: str, trial: Trial) -> Action:
    return partial(connected(driver, trial, "&minPoolSize=3").insert, trial.key, 1)


@CASES.add(BOTH, NAME, sample=True)
def new_connection(driver: str, trial: Trial) -> Action:
    return lambda: connect(driver, trial).insert(trial.key, 1)


@CASES.add(BOTH, NAME)
def heartbeat(driver: str, trial: Trial) -> Action:
    db = connected(driver, trial, f"&heartbeatFrequencyMS={HEARTBEAT_MS}")
    return in_order(lambda: time.sleep(1.2 * HEARTBEAT_MS / 1000), lambda: db.insert(trial.key, 1))


@CASES.add(BOTH, NAME, counts=(0, BATCH))
def batch(driver: str, trial: Trial) -> Action:
    return partial(connected(driver, trial).insert, trial.key, BATCH)


@CASES.add(BOTH, "findAndModify orders", counts=(2, 1))
def find_and_modify(driver: str, trial: Trial) -> Action:
    db = connect(driver, trial)
    db.insert(trial.key, 2)
    return partial(db.take, trial.key)


@CASES.add(BOTH, NAME, bare=False, counts=(200, 201))
def after_cursor(driver: str, trial: Trial) -> Action:
    db = connect(driver, trial)
    # More than 101 documents need a `getMore`.
    db.insert(trial.key, 200)
    return in_order(lambda: db.read(trial.key), lambda: db.insert(trial.key, 1))


@CASES.add(BOTH, "commitTransaction", sample=True)
def commit(driver: str, trial: Trial) -> Action:
    db = connect(driver, trial)
    db.begin()
    db.insert(trial.key, 1)
    return in_order(db.commit)
