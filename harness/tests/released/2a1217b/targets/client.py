"""A client for protocol 1 that keeps its registers in memory, so a run must have one client only."""

import json
import sys

registers = {}
for line in sys.stdin:
    request = json.loads(line)
    answer = {"id": request["id"], "type": "ok"}
    if request["f"] == "hello":
        assert request["value"]["protocol"] == 1
        assert {"address", "op_timeout_ms"} <= request["value"].keys()
    else:
        key, value = request["value"]
        if request["f"] == "read":
            answer["value"] = [key, registers.get(key)]
        elif request["f"] == "write":
            registers[key] = value
        elif registers.get(key) == value[0]:
            registers[key] = value[1]
        else:
            answer |= {"type": "fail", "error": "another value"}
    print(json.dumps(answer), flush=True)
