"""Seats that one request can take, and a list with pages. Usage: notes.py MODE [loopback]"""

import collections
import gzip
import itertools
import json
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

MODE = sys.argv[1]
PAGE = 10
NOTES = []
TAKEN_TWICE = []
POSTS = itertools.count()
SEATS = collections.Counter()
LOCK = threading.Condition()


def take_later(seat):
    """A job that takes longer than the pause between two looks."""
    is_free = not SEATS[seat]
    time.sleep(2)
    with LOCK:
        SEATS[seat] += is_free if MODE == "racy-jobs" else not SEATS[seat]


class Notes(BaseHTTPRequestHandler):
    def answer(self, status, value, headers=()):
        body = json.dumps(value).encode()
        if MODE == "gzip-behind-redirect":
            body, headers = gzip.compress(body), [*headers, ("Content-Encoding", "gzip")]
        self.send_response(status)
        for header in [("Content-Length", len(body)), *headers]:
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(body)

    def do_POST(self):
        if self.path.startswith("/notes/"):
            NOTES.append(int(self.path[7:]))
            return self.answer(201, None)
        if MODE in ("racy-jobs", "locked-jobs"):
            threading.Thread(target=take_later, args=[self.path], daemon=True).start()
            return self.answer(202, None)
        if MODE == "form":
            if LOCK.acquire(blocking=False):
                time.sleep(0.05)
                SEATS[self.path] += 1
                LOCK.release()
            return self.answer(303, None)
        if MODE in ("leaks-lock", "frees-lock"):
            return self.answer(self.take_or_label(), None)
        if self.path in TAKEN_TWICE:
            return self.answer(423 if MODE == "stays-locked" else 500, None)
        if MODE == "drops" and next(POSTS) % 7 == 6:
            return None
        if MODE in ("hidden-duplicate", "stays-locked"):
            if not SEATS[self.path]:
                time.sleep(0.1)
                TAKEN_TWICE.extend([self.path] * SEATS[self.path])
            SEATS[self.path] = 1
            return self.answer(200, None)
        with LOCK:
            is_free = not SEATS[self.path]
            if is_free and MODE in ("racy", "gone", "breaks"):
                LOCK.wait(0.1)
            SEATS[self.path] = 1 if MODE == "gone" else SEATS[self.path] + is_free
            if MODE == "rare" and is_free and len(SEATS) % 25 == 0:
                SEATS[self.path] = 7
        return self.answer(201 if is_free else 410 if (MODE, self.command) == ("gone", "POST") else 409, {"api_key": "never-stored"})

    def take_or_label(self):
        if self.path in TAKEN_TWICE:
            return 409
        if self.command == "PUT":
            SEATS[self.path] |= 2
            return 200
        if not LOCK.acquire(blocking=False):
            TAKEN_TWICE.extend([self.path] * (MODE == "leaks-lock"))
            return 409
        is_taken = SEATS[self.path] & 1
        time.sleep(0.1)
        SEATS[self.path] |= 1
        LOCK.release()
        return 409 if is_taken else 201

    def do_PUT(self):
        self.do_POST()

    def do_GET(self):
        if MODE == "breaks" and SEATS[self.path] > 1:
            return self.answer(503, None)
        if not self.path.startswith("/notes"):
            return self.answer(200 if self.path.startswith("/seats/") else 404, SEATS[self.path])
        notes = NOTES[:]
        if MODE == "gzip-behind-redirect":
            status = 200 if self.headers["Cookie"] == "seen=1" else 302
            return self.answer(status, notes, [("Location", "/notes"), ("Set-Cookie", "seen=1")])
        if MODE == "counts-later":
            time.sleep(0.05)
            return self.answer(200, notes, [("X-Total-Count", len(NOTES))])
        end = int(self.path.partition("=")[2] or 0) + PAGE
        signs = {"correct": [("Link", f'</notes?from={end}>; rel="next"')], "total": [("X-Total-Count", len(notes))]}
        return self.answer(200, notes[end - PAGE : end], signs.get(MODE, []) if notes[end:] else [])


ThreadingHTTPServer.request_queue_size = 128
server = ThreadingHTTPServer(("127.0.0.1", 0) if sys.argv[2:] else ("", 8000), Notes)
print(f"http://127.0.0.1:{server.server_port}", flush=True)
server.serve_forever()
