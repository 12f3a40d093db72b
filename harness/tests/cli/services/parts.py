"""A worker on Redis (`parts.py ADDRESS NAME`), or its client for `jobs` and `set`. FLAWS lists how they behave."""

import contextlib
import json
import os
import socket
import sys
import time


class Link:
    def __init__(self, address):
        host, port = address.rsplit(":", 1)
        self.file = socket.create_connection((host, int(port))).makefile("rw", newline="")

    def say(self, line):
        self.file.write(line + "\r\n")
        self.file.flush()
        return self.reply()

    def reply(self):
        line = self.file.readline().strip()
        if line[:1] in ("", "-"):
            raise ConnectionError(line)
        if line[1:] == "-1":
            return None
        if line[0] == "*":
            return [self.reply() for _ in range(int(line[1:]))]
        return self.file.readline().strip() if line[0] == "$" else line[1:]


def perform(redis, job, flaws):
    key = "seen" if "shared-key" in flaws else f"seen:{job}"
    if not redis.say(f"SET {key} 1 NX") and {"marks-first", "shared-key"} & flaws:
        return "skipped"
    if "marks-first" in flaws and job == "7":
        return "failed"
    redis.say(f"RPUSH effects {job}")
    return "done"


def attempt(redis, job, flaws):
    if "STORMGLASS_JOBS" not in os.environ:
        return perform(redis, job, flaws)
    report = Link(os.environ["STORMGLASS_JOBS"])
    with report.file:
        report.say(f"start {job}")
        end = perform(redis, job, flaws)
        report.say(end)
    return end


def take_jobs(redis, name, flaws, is_standby):
    while True:
        redis.say(f"SET alive:{name} 1 PX 1500")
        held = redis.say(f"LINDEX held:{name} 0")
        if is_standby and not held and redis.say("GET alive:worker-1"):
            time.sleep(0.1)
            continue
        job = held or redis.say(f"BLMOVE todo held:{name} LEFT RIGHT 0.2")
        if not job:
            continue
        if "strands" in flaws and job == "9" and redis.say("SET has-stranded 1 NX"):
            redis.say(f"LMOVE held:{name} stranded LEFT RIGHT")
            continue
        end = "done" if "drops" in flaws and job == "9" else attempt(redis, job, flaws)
        if end == "failed" or "loops" in flaws and job == "3":
            time.sleep(0.05)
            redis.say(f"RPUSH todo {job}")
        redis.say(f"DEL held:{name}")


def serve_reports(redis, flaws):
    while True:
        attempt(redis, redis.say("BLPOP reports 0")[1], flaws)


def work(address, name, flaws):
    if os.environ["VERSION"] == "idle" or {"idle", f"{name}-idles"} & flaws:
        time.sleep(600)
    if name == "report-1":
        serve_reports(Link(address), flaws)
    if "slow-start" in flaws:
        time.sleep(4)
    if "strands" in flaws:
        with contextlib.suppress(OSError):
            Link(address).say("LMOVE stranded todo LEFT RIGHT")
    is_standby = False
    while True:
        with contextlib.suppress(OSError):
            take_jobs(Link(address), name, flaws, is_standby)
        if {"all-hang", f"{name}-hangs"} & flaws:
            time.sleep(600)
        is_standby = "standby" in flaws and name == "worker-2"
        time.sleep(2 if is_standby else 0.1)


def answer(redis, f, value, flaws):
    if f in ("submit", "add"):
        queue = "reports" if "routes" in flaws and value == 5 else "todo"
        redis.say(f"RPUSH {queue} {value}")
        return value
    lists = ["todo", "held:worker-1", "held:worker-2"] if f == "pending" else ["effects"]
    ids = [int(job) for key in lists for job in redis.say(f"LRANGE {key} 0 -1")]
    return sorted(set(ids)) if f == "read" else ids


def serve():
    greeting = json.loads(input())["value"]
    flaws = set(greeting["options"]["flaws"].split("+"))
    offer = {"operations": ["submit", "pending", "add", "read", *(flaws & {"effects"})]}
    if "declares" in flaws:
        offer["reconnects"] = True
    print(json.dumps({"id": 0, "type": "ok", "value": offer}), flush=True)
    redis = None
    for request in map(json.loads, sys.stdin):
        if "keeps-chattering" in flaws and os.path.exists("has-failed"):
            print("using the fallback", flush=True)
        try:
            redis = redis or Link(greeting["address"])
            reply = {"type": "ok", "value": answer(redis, request["f"], request["value"], flaws)}
        except OSError as error:
            reply = {"type": "info" if redis else "fail", "error": repr(error)}
            redis = redis if "never-reconnects" in flaws else None
            if flaws & {"chatters", "keeps-chattering"}:
                print("the broker is away", flush=True)
                open("has-failed", "w").close()
        print(json.dumps({"id": request["id"], **reply}), flush=True)


if len(sys.argv) == 1:
    serve()
else:
    work(sys.argv[1], sys.argv[2], set(os.environ["FLAWS"].split("+")))
