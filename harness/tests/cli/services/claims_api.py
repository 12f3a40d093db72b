"""An API that keeps a set in Redis: claims_api.py DB HOST NODE FLAW. The flaw begins when Redis was unavailable."""

import itertools
import socket
import subprocess
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

DB, HOST, NODE, FLAW = sys.argv[1:]
SESSION = f"session=s{time.time_ns()}"
requests = itertools.count()
reads = itertools.count()
logins = itertools.count()
connections = itertools.count()
has_lost_db = False
lost_db_at = 0
allowed_at = 0


def ask(command):
    global has_lost_db, lost_db_at
    host, port = DB.rsplit(":", 1)
    try:
        with socket.create_connection((host, int(port)), timeout=2) as connection:
            connection.sendall(f"{command}\r\nQUIT\r\n".encode())
            lines = connection.makefile().read().split()
        if lines[-1:] != ["+OK"] or lines[0].startswith("-"):
            raise OSError("no answer")
    except OSError:
        has_lost_db = True
        lost_db_at = time.monotonic()
        raise
    return [int(line) for line in lines if line.isdigit()]


def is_over_rate(interval=0.1, burst=5):
    """Lets one request through in each interval, and a burst after a pause."""
    global allowed_at
    if allowed_at > time.monotonic():
        return True
    allowed_at = max(allowed_at, time.monotonic() - burst * interval) + interval
    return False


def refuses(is_change):
    number = next(requests)
    if FLAW == "rate-limit":
        return has_lost_db and is_over_rate()
    if FLAW == "silent-connections" and number in (30, 31):
        time.sleep(11)
    if FLAW == "breaker":
        return has_lost_db and time.monotonic() < lost_db_at + 25
    if FLAW == "steady-errors":
        return number % 10 == 9
    if FLAW == "standby":
        return is_change and (NODE == "api-1") == has_lost_db
    if FLAW == "closed-standby":
        return (NODE == "api-1") == has_lost_db
    flaws = {"one-node": is_change and NODE == "api-2", "pool": number % 2 == 0}
    flaws["all-reads"] = not is_change
    flaws["reads"] = not is_change and next(reads) % 4 > 0
    if FLAW == "child" and number == 5:
        print("[7] [ERROR] Worker (pid:9) was sent SIGSEGV!", flush=True)
    if FLAW in ("worker", "converter") and number == 5:
        subprocess.run([sys.executable, "-S", "-c", "import os; os.kill(os.getpid(), 11)"], check=False)
    if FLAW in ("worker", "recycles") and number == 5:
        print("INFO:     Child process [9] died", flush=True)
    return has_lost_db and flaws.get(FLAW, False)


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1" if FLAW.startswith("process") or FLAW in ("connection-rate", "old-friends") else "HTTP/1.0"

    def setup(self):
        super().setup()
        # Two processes share the port, and one of them never connects to Redis again.
        self.is_fragile = FLAW.startswith("process") and next(connections) % 2 == 1

    def reply(self, status, body="", **headers):
        self.send_response(status)
        for name, value in {"Content-Length": len(body), **headers}.items():
            self.send_header(name.replace("_", "-"), value)
        self.end_headers()
        self.wfile.write(body.encode())

    def answer(self, command, is_change):
        if self.path == "/login" and FLAW == "one-time-code":
            return self.reply(401 if next(logins) else 200, Set_Cookie=SESSION)
        if self.path == "/login" and FLAW == "expiring-code":
            return self.reply(401 if next(logins) > 1 else 200, Set_Cookie=SESSION)
        if self.path == "/login" and has_lost_db and NODE == "api-2":
            if FLAW == "lost-users":
                return self.reply(401)
            if FLAW == "login":
                return self.reply(200 if next(logins) % 2 else 401, Set_Cookie=SESSION)
            return self.reply(503, Retry_After=60)
        if self.path == "/login":
            return self.reply(200, Set_Cookie=SESSION)
        if FLAW.startswith("ends-") and self.headers["Cookie"] != SESSION:
            return self.reply(int(FLAW[5:]), "please log in", Location="/login?next=/")
        if FLAW == "quota" and next(requests) >= 60:
            return self.reply(429)
        if FLAW == "full" and is_change and next(requests) >= 60:
            return self.reply(507)
        if self.is_fragile and has_lost_db and FLAW == "process-hangs":
            time.sleep(600)
        is_spared = FLAW == ("process-reads" if is_change else "process-changes")
        if self.is_fragile and has_lost_db and not is_spared:
            return self.reply(500, Connection="close")
        try:
            # A standby, too, notices that Redis is gone.
            ask("SCARD orders")
            if FLAW == "long-list" and not is_change and len(ask(command)) > 150:
                return self.reply(500)
            return self.reply(503) if refuses(is_change) else self.reply(200, str(ask(command)))
        except OSError:
            return self.reply(500)

    def do_GET(self):
        self.answer("SMEMBERS orders", is_change=False)

    def do_POST(self):
        self.answer(f"SADD orders {self.path[1:]}", is_change=True)


class Server(ThreadingHTTPServer):
    request_queue_size = 1 if FLAW == "deaf" else 5

    def verify_request(self, request, client_address):
        if FLAW == "deaf" and has_lost_db:
            time.sleep(600)
        if FLAW in ("lockout", "old-friends") and has_lost_db:
            # A server that closes after the request has come leaves the client no choice of errors.
            request.recv(4096)
            return False
        return not (FLAW == "connection-rate" and is_over_rate(interval=0.25, burst=10))


Server((HOST, 8000), Handler).serve_forever()
