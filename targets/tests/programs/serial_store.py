"""A client program that is its own in-memory store and serves every workload.

It is correct unless its last argument names a bug. For `g-counter` and `pn-counter`, pass that name too.
"""

import json
import sys

BUG = sys.argv[-1]
registers, lists, elements, queue, events, held = {}, {}, [], [], [], set()
balances, inserted, rows, logs, outcomes = {}, set(), [], {}, {}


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


def transact_on_registers(steps, bug):
    done = []
    for kind, key, value in steps:
        if kind == "w":
            registers[key] = value
        misses = (bug == "forks" and not done) or (bug == "snapshots" and steps[-1][0] == "w")
        done.append([kind, key, None if kind == "r" and misses else registers.get(key)])
    return fail("aborted") if bug == "commits-aborted" else ok(done)


def perform(f, value, number):
    bug = BUG if number % 5 == 0 else None
    match f, value:
        case (("write" | "add" | "increment" | "enqueue" | "submit"), _) if bug == "forgets":
            pass
        case "open", _ if BUG == "cannot-open":
            return fail("no such table")
        case "open", _:
            balances.update(value | balances)
        case "read", dict():
            stale = BUG == "vanishes" or (BUG == "lags" and number < 9)
            return ok({name: None if stale else balances.get(name) for name in value})
        case "transfer", {"from": source, "to": target, "amount": amount}:
            if balances[source] < amount and not value.get("overdraft") and BUG != "overdraws":
                return fail("insufficient funds")
            balances[source] -= amount
            balances[target] += 0 if bug == "loses-update" else amount
        case "insert", [key, _]:
            if key in inserted and bug != "snapshots":
                return fail("conflict: the key already has a row")
            inserted.add(key)
        case (("add" | "generate"), None):
            if bug == "truncates" and rows:
                rows.pop()
            seen = rows[:-1] if bug == "snapshots" else rows
            new = max((row["val"] for row in seen), default=0) + 1
            rows.append({"val": new, "sts": number - 3 if bug == "backdates" else number})
            return ok(new)
        case "read", "rows":
            return ok(rows)
        case "send", {"key": key, "message": message}:
            offsets = {"forgets": [], "redelivers": [2 * number, 2 * number + 1]}.get(bug, [2 * number])
            logs.setdefault(key, []).extend([offset, message] for offset in offsets)
            return ok(2 * number)
        case "poll", {"key": key, "from": first}:
            if "pass" in value and BUG == "truncates":
                logs.clear()
            found = [entry for entry in logs.get(key, []) if entry[0] >= first]
            return ok(found[1:] if bug == "skips" else found[:10])
        case "txn", [[_, int(), _], *_]:
            return transact_on_registers(value, bug)
        case "read", None:
            return ok(sum(elements) if {"g-counter", "pn-counter"} & set(sys.argv) else elements)
        case "echo", _:
            return ok(value[1:] if bug == "garbles" else value)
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
        case (("enqueue" | "submit"), _):
            queue.append(value)
        case "pending", _:
            return ok(queue)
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
        case "commit", _:
            outcomes[value] = "aborted" if bug == "aborts" else "committed"
        case "outcome", _:
            return ok([{"txn": txn, "outcome": state} for txn, state in outcomes.items() if value in (None, txn)])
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


if __name__ == "__main__":
    for line in sys.stdin:
        request = json.loads(line)
        answer = perform(request["f"], request["value"], request["id"])
        print(json.dumps({"id": request["id"], **answer}), flush=True)
