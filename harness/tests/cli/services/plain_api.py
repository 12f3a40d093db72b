"""An API that keeps registers in Redis: plain_api.py DB HOST HABIT."""

import os
import select
import socket
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

DB, HOST, HABIT = sys.argv[1:]
lock = threading.Lock()
last_request = time.monotonic()
allowed_at = 0
under_way = 0
has_tripped = False
has_lost_db = False
has_written = False


def connect():
    host, port = DB.rsplit(":", 1)
    return socket.create_connection((host, int(port)), timeout=1)


def encoded(command):
    words = [f"${len(word)}\r\n{word}\r\n" for word in command.split()]
    return f"*{len(words)}\r\n{''.join(words)}".encode()


def ask(command):
    with connect() as connection:
        connection.sendall(encoded(command) + encoded("QUIT"))
        lines = connection.makefile().read().split()
    if HABIT == "answer-crash" and command.startswith("SET") and not lines:
        print("unhandled loss of an answer", flush=True)
        os._exit(1)
    if lines[-1:] != ["+OK"] or lines[0].startswith("-"):
        raise OSError("no answer")
    return next((line for line in lines if line.isdigit()), "null")


def watch_idle_connection():
    """Like a pool without a listener for errors: a request handles a lost connection, and nothing else does."""
    while True:
        try:
            with connect() as connection:
                select.select([connection], [], [])
        except OSError:
            time.sleep(0.05)
            continue
        if time.monotonic() - last_request > 0.15:
            print("unhandled error of an idle connection", flush=True)
            os._exit(1)


def is_over_rate():
    """Lets 40 requests a second through."""
    global allowed_at
    with lock:
        if allowed_at > time.monotonic():
            return True
        allowed_at = max(allowed_at, time.monotonic() - 0.1) + 0.025
    return False


def is_shed(is_write):
    """Trips once when more than two requests overlap, and refuses its kind of them until the file `cooled` exists."""
    global under_way, has_tripped, has_written
    is_of_kind = {"sheds-writes": is_write, "sheds-reads": not is_write}.get(HABIT, True)
    # Before a fault, no write may have succeeded yet, and failures of one kind would pass for usual.
    has_written |= is_write
    can_trip = (HABIT == "sheds-at-once" and has_written) or has_lost_db
    with lock:
        under_way += 1
        has_tripped |= under_way > 2 and is_of_kind and can_trip
    time.sleep(0.05)
    with lock:
        under_way -= 1
    return has_tripped and is_of_kind and not os.path.exists(os.path.join(os.path.dirname(__file__), "cooled"))


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        global last_request, has_lost_db
        last_request = time.monotonic()
        _, key, *value = self.path.split("/")
        try:
            if HABIT == "rate-limit" and is_over_rate():
                status, body = 429, ""
            elif HABIT.startswith("sheds") and is_shed(bool(value)):
                status, body = 503, ""
            else:
                status, body = 200, ask(f"SET {key} {value[0]}" if value else f"GET {key}")
        except OSError:
            has_lost_db = True
            status, body = 500, ""
        self.send_response(status)
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body.encode())

    do_PUT = do_GET

    def log_message(self, *_):
        pass


if HABIT == "idle-crash":
    threading.Thread(target=watch_idle_connection, daemon=True).start()
ThreadingHTTPServer.request_queue_size = 128
ThreadingHTTPServer((HOST, 8000), Handler).serve_forever()
