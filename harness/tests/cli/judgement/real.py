"""A set in memory, over HTTP: real.py HOST BEHAVIORS"""

import json
import os
import socketserver
import sys

behaviors = sys.argv[2].split(",")
elements = []
reads = 0


def report(message, kind, holds, must_hit=True):
    fields = {"message": message, "assert_type": kind, "hit": True, "must_hit": must_hit, "condition": holds}
    with open(os.environ["ANTITHESIS_SDK_LOCAL_OUTPUT"], "a") as file:
        print(json.dumps({"antithesis_assert": fields}), file=file)


def answer(path):
    global reads
    if path != b"/":
        elements.append(int(path[1:]))
        if "never-syncs" in behaviors:
            log.write(path + b"\n")
        if "quits" in behaviors and not os.path.exists("has-quit"):
            open("has-quit", "w").close()
            os._exit(0)
        return b""
    reads += bool(elements)
    return json.dumps(["\0\0\0"] if "garbles" in behaviors and reads == 1 else elements).encode()


class Handler(socketserver.StreamRequestHandler):
    disable_nagle_algorithm = True

    def handle(self):
        while request := self.rfile.readline():
            while self.rfile.readline().strip():
                pass
            body = answer(request.split()[1])
            self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))


if "cannot-start" in behaviors:
    sys.exit("panic: the header is missing")
if "never-syncs" in behaviors:
    if os.path.exists("data/elements.log"):
        print("elements.log has no end marker", flush=True)
    log = open("data/elements.log", "ab+", buffering=0)  # noqa: SIM115
    os.fsync(log.fileno())
    log.seek(0)
    elements = [int(line[1:]) for line in log]
if "true-assertions" in behaviors:
    report("the log has no gaps", "always", True)
    report("a snapshot is sent", "sometimes", False)
if "asserts" in behaviors:
    report("the log has no gaps", "always", False)
if "unreachable" in behaviors:
    report("a second commit", "reachability", False, must_hit=False)
if "races" in behaviors:
    print("WARNING: DATA RACE\nWrite at 0x00c0 by goroutine 7:\n      /src/index.go:12 +0x3c", flush=True)
socketserver.ThreadingTCPServer.allow_reuse_address = True
socketserver.ThreadingTCPServer((sys.argv[1], 7000), Handler).serve_forever()
