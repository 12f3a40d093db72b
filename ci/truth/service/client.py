"""The client program. It speaks the client protocol without a helper, so every release can run it."""

import json
import sys
import time

from instance import Instance
from library import Library, Refused

READS = {"read": "/done", "pending": "/pending", "effects": "/effects"}


def introduction(me: Instance) -> dict[str, object]:
    operations = ["add", "read"] if me.settings["workload"] == "set" else ["submit", "pending"]
    if me.settings["lists_effects"]:
        operations.append("effects")
    if me.settings["reconnects"]:
        return {"operations": operations, "reconnects": True}
    return {"operations": operations}


def perform(library: Library, operation: str, job: int | None) -> dict[str, object]:
    try:
        if operation in READS:
            return {"type": "ok", "value": library.request("GET", READS[operation])}
        library.request("POST", f"/jobs/{job}")
    except Refused as error:
        return {"type": "fail", "error": str(error)}
    except OSError as error:
        return {"type": "fail" if operation in READS else "info", "error": str(error)}
    return {"type": "ok", "value": job}


def main() -> None:
    hello = json.loads(sys.stdin.readline())
    me = Instance("client", f"client-{hello['value']['process'] + 1}")
    server = hello["value"]["address"]
    library = Library(me, server)
    print(json.dumps({"id": hello["id"], "type": "ok", "value": introduction(me)}), flush=True)
    # The extra client reads at one node only, so its failures are no outage of the service.
    is_of_workload = not hello["value"].get("keep")
    for request in map(json.loads, sys.stdin):
        job = None if request["f"] in READS else request["value"]
        began = time.monotonic()
        if is_of_workload:
            me.log("asked", job=job)
        answer = perform(library, request["f"], job)
        if is_of_workload:
            me.log("answered", job=job, operation=request["f"], began=began, outcome=answer["type"], server=server)
        print(json.dumps({"id": request["id"], **answer}), flush=True)


if __name__ == "__main__":
    main()
