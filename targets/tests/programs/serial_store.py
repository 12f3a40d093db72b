"""A client program that is its own in-memory store and serves every workload.

It is correct unless its argument names a bug.
"""

import json
import sys

BUG = sys.argv[1]
registers, lists, elements, queue, events, held = {}, {}, [], [], [], set()


def ok(value):
    return {"type": "ok", "value": value}


def fail(error):
    return {"type": "fail", "error": error}


def transact(steps, bug):
    done = []
    for kind, key, element in steps:
        items = lists.setdefault(key, [])
        if kind == "append":
            items.append(element)
        done.append([kind, key, list(items) if kind == "r" else element])
    if bug == "commits-aborted":
        return fail("aborted")
    return ok(done[1:] if BUG == "omits-step" else done)


def perform(f, value, number):
    bug = BUG if number % 5 == 0 else None
    match f, value:
        case (("write" | "add" | "increment" | "enqueue"), _) if bug == "forgets":
            pass
        case "read", None:
            return ok(elements)
        case "final-read", [key, _] if bug == "diverges":
            return ok([key, -number])
        case (("read" | "final-read"), [key, _]):
            return ok([key, registers.get(key)])
        case "write", [key, new]:
            registers[key] = new
        case "cas", [key, [old, new]]:
            if BUG == "lacks-cas" or registers.get(key) != old:
                return fail("not replaced")
            registers[key] = new
        case "increment", [key, amount]:
            registers[key] = registers.get(key, 0) + amount
        case "add", _:
            elements.append(value)
        case "enqueue", _:
            queue.append(value)
        case "dequeue", _ if not queue:
            return fail("empty") if BUG == "redelivers" else ok(None)
        case "dequeue", _:
            return ok(queue[0] if bug == "redelivers" else queue.pop(0))
        case "txn", _:
            return transact(value, bug)
        case "write", int():
            events.append([len(events) + 1, value])
            return ok(len(events))
        case "watch", {"from": first}:
            return ok(events[first if bug == "skips" else first - 1 :])
        case "leader", _:
            return ok({"leader": "n2" if bug == "splits" else "n1", "term": number // 20})
        case "acquire", _:
            if str(value) in held and bug != "shares":
                return fail("held")
            held.add(str(value))
            return ok({} if BUG == "lacks-tokens" else {"token": number})
        case "release", _:
            held.discard(str(value))
    return {"type": "ok"}


for line in sys.stdin:
    request = json.loads(line)
    answer = perform(request["f"], request["value"], request["id"])
    print(json.dumps({"id": request["id"], **answer}), flush=True)
