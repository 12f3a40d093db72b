"""A lock without a lease, which the kernel frees when its holder dies. The first argument is its file.

With the argument `loses`, the program reports a loss after each grant. With `child`, it starts a child
process that is named like the file.
"""

import fcntl
import json
import os
import subprocess
import sys
import time

PATH, MODE = sys.argv[1:]
lock = os.open(PATH, os.O_CREAT)
if MODE == "child":
    subprocess.Popen([PATH, "600"], executable="sleep", stdout=subprocess.DEVNULL)

for request in map(json.loads, sys.stdin):
    answer, f = {"id": request["id"], "type": "ok"}, request["f"]
    # A fault must have time to arrive within the operation.
    time.sleep(0.005)
    try:
        if f in ("acquire", "release"):
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB if f == "acquire" else fcntl.LOCK_UN)
    except BlockingIOError:
        answer |= {"type": "fail", "error": "held"}
    print(json.dumps(answer), flush=True)
    if MODE == "loses" and f == "acquire":
        print(json.dumps({"event": "lost"}), flush=True)
