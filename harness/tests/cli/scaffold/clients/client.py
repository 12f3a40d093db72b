"""The client of helpers.rs. A key, or the option `mode` in `connect`, selects how a method ends."""

import asyncio
import json
import os
import threading
import unittest

import stormglass

gate, writes = threading.Event(), []
RULE = "the rule\n\ud800" + "x" * 1_000_000


def act(how):
    print("noise")
    match how:
        case "refused":
            raise ConnectionRefusedError(how)
        case "definite":
            raise PermissionError(how)
        case "rejected":
            raise stormglass.Fail(how)
        case "early" | "early-bug":
            with stormglass.no_effect():
                act("refused" if how == "early" else "bug")
        case "bug":
            len(None)
        case "library":
            json.loads(None)
        case "hang":
            gate.wait()
        case "violation":
            stormglass.violation(RULE)
        case "assertion":
            assert not how, RULE
        case "early-assertion":
            with stormglass.no_effect():
                unittest.TestCase().fail(RULE)
        case "library-assertion":
            threading.Thread(group=how)
        case "late-assertion":
            act("hang")
            act("assertion")
        case "background-assertion":
            thread = threading.Thread(target=act, args=["assertion"])
            thread.start()
            thread.join()


class Scripted(stormglass.Client):
    definite_errors = (PermissionError,)
    reconnects = json.loads(os.environ.get("RECONNECTS", "null"))
    calls = 0

    def connect(self):
        act(self.options["mode"])

    def close(self):
        act(self.options["closing"])

    def read(self, key):
        act(key)
        return {"k": 7, "bytes": b"7"}.get(key)

    def write(self, key, value):
        writes.append(value)
        act(key)

    async def cas(self, key, old, new):
        act(key)
        return None if key == "silent" else old < new

    async def enqueue(self, element):
        asyncio.sleep(0)

    def read_all(self):
        return set()

    def txn(self, steps):
        act(steps[0][1])
        return [[f, key, 7 if f == "r" else value] for f, key, value in steps]

    def acquire(self):
        return {"lease_ms": 5}

    def balances(self, accounts):
        return dict.fromkeys(accounts, 1)

    def poll(self, key, offset):
        act(key)
        return [[offset, 1]]

    def echo_all(self, *items):
        return items

    def effects(self):
        act(self.options.get("listing"))
        return [3, 3]

    def age(self):
        self.calls += 1
        return self.calls

    def unblock(self):
        gate.set()
        return len(writes)


stormglass.serve(Scripted)
