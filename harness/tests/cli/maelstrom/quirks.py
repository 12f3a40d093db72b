"""One node for the workload in its first argument. It is correct, apart from the quirks in the other arguments."""

import json
import sys
import time

workload, *quirks = sys.argv[1:]
data = {}
items = []


def refuse(code):
    return {"type": "error", "code": code}


def register(type, key, **request):
    if type == "write":
        if request["value"] != 0 or "skips-zero" not in quirks:
            data[key] = request["value"]
        return {}
    if type == "cas" and "upserts" in quirks:
        data.setdefault(key, request["from"])
    if key not in data:
        return refuse(20)
    if type == "read":
        return {"value": data[key]}
    if data[key] != request["from"] or "never-swaps" in quirks:
        return refuse(22)
    data[key] = request["to"]
    return {}


def logs(type, key=None, msg=None, offsets=None, **_):
    if type == "send":
        log = data.setdefault(key, [])
        if msg not in items or "one-dedup-table" not in quirks:
            log.append([2 * len(log), msg])
        items.append(msg)
        return {"offset": 2 * max(len(log) - 1, 0)}
    if type == "commit_offsets":
        return refuse(11) if "refuses-commits" in quirks else {}
    if type == "list_committed_offsets":
        return {"offsets": {}}
    found = {name: [it for it in data.get(name, []) if it[0] >= start] for name, start in offsets.items()}
    if "one-buffer" in quirks:
        found = {name: [it for log in found.values() for it in log] for name in found}
    if "small-replies" in quirks:
        found = dict([(name, log[:2]) for name, log in found.items() if log][:1])
    return {"msgs": found}


def transaction(txn, **_):
    view = dict(data) if "misses-own-writes" in quirks else data
    for step in txn:
        f, key, value = step
        if f == "r":
            step[2] = view.get(key)
        else:
            data[key] = value if f == "w" else [*data.get(key, []), value]
    return {"txn": txn}


def collection(type, **request):
    if type != "read":
        item = request.get("message", request.get("element", request.get("delta")))
        items.append(str(item) if "stringifies" in quirks else item)
        return {}
    held = items[len(items) // 2 :] if "forgets" in quirks else items
    if "lags" in quirks:
        # Only the repetition of the final reads gets beyond the requests of the load.
        with open("../../../history.jsonl") as history:
            held = items if '"settle"' in history.read().partition("final-reads")[2] else []
    if workload.endswith("counter"):
        return {"value": sum(map(abs, held)) + 1 if "miscounts" in quirks else sum(held)}
    return {"messages" if workload == "broadcast" else "value": held}


def serve(request):
    if request["type"] in ("init", "topology"):
        return {}
    if workload == "echo":
        return refuse(11) if "refuses-once" in quirks and request["msg_id"] == 3 else {"echo": request["echo"]}
    if workload == "unique-ids":
        return {"id": request["msg_id"] % 16 if "wraps" in quirks else request["msg_id"]}
    return {"lin": register, "kaf": logs, "txn": transaction}.get(workload[:3], collection)(**request)


if "banner" in quirks:
    print('Assertion output will be sent to: "assertions.jsonl"\n')
for line in sys.stdin:
    message = json.loads(line)
    request = message["body"]
    body = {"type": request["type"] + "_ok", "in_reply_to": request["msg_id"], **serve(request)}
    if "keeps-request" in quirks:
        body = {**request, **body}
    if "wrong-id" in quirks and request["type"] != "init":
        body["in_reply_to"] += 100
    if "unswapped" not in quirks:
        message["src"], message["dest"] = message["dest"], message["src"]
    print(json.dumps({**message, "body": body}), end="", flush=True)
    if "late-newline" in quirks:
        time.sleep(0.05)
    print(flush=True)
