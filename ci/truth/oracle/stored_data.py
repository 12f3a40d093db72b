"""Was a value of a key lost, doubled or wrong? Every written value is unique, and every increment is positive."""

import math
from collections import defaultdict
from collections.abc import Iterator

from oracle.harm import INVALID, OUT_OF_REACH, Harm
from oracle.record import Call, Record


def harms(record: Record) -> Iterator[Harm]:
    by_key: dict[str, list[Call]] = defaultdict(list)
    for call in record.calls("read", "write", "cas", "increment"):
        by_key[call.arguments[0]].append(call)
    is_wrong = is_wrong_sum if record.plan.workload == "counter" else is_wrong_value
    for key, calls in by_key.items():
        changes = [call for call in calls if call.operation != "read"]
        for value, began, ended in observations(record, key, calls):
            if is_wrong(value, began, ended, changes):
                verb = "holds" if began == math.inf else "was read as"
                yield Harm(f"the key {key} {verb} {value}, which its changes cannot explain", (INVALID,))
                break
    if any(call.outcome == "ok" and call.value == 0 for call in record.calls("order")):
        yield Harm("an order was free", (INVALID,))
    if record.all("misread") or not all(event["is_as_answered"] for event in record.all("stored")):
        yield Harm("an answer of the API differed from what it had stored", (INVALID,), OUT_OF_REACH)


def observations(record: Record, key: str, calls: list[Call]) -> Iterator[tuple[int | None, float, float]]:
    """Yields each value that a client saw, with its period. The last is what a read at the end would see."""
    for call in calls:
        if call.outcome == "ok" and call.operation in ("read", "cas"):
            yield call.value if call.operation == "read" else call.arguments[1], call.began, call.ended
    stored = [event for event in record.all("stored") if event["key"] == key]
    # A change without an answer may also be missing from the log.
    if stored and not any(call.outcome == "info" and call.operation != "read" for call in calls):
        yield max(stored, key=lambda event: event["version"])["value"], math.inf, math.inf


def is_wrong_value(value: int | None, began: float, ended: float, changes: list[Call]) -> bool:
    """Returns whether no change wrote the value, or a later one had been acknowledged before the read."""
    written = -math.inf
    if value is not None:
        writes = [call for call in changes if call.arguments[-1] == value and call.outcome != "fail"]
        if not any(call.began < ended for call in writes):
            return True
        written = max(call.ended for call in writes)
    return any(call.outcome == "ok" and written < call.began and call.ended < began for call in changes)


def is_wrong_sum(value: int | None, began: float, ended: float, changes: list[Call]) -> bool:
    least: int = sum(call.arguments[1] for call in changes if call.outcome == "ok" and call.ended < began)
    most: int = sum(call.arguments[1] for call in changes if call.outcome != "fail" and call.began < ended)
    return not least <= (value or 0) <= most
