"""Says what a plain socket sees. As a program, it is one of the two roles of ci/carriers/behaviour.py.

plain_socket.py callee PORT HOST...   echoes what it receives
plain_socket.py caller PORT HOST...   calls the callee at $CALLEE, as lines of JSON ask it to
"""

import contextlib
import errno
import json
import os
import socket
import socketserver
import sys
import threading
import time

# Several packets, because a rate limit can let the first one pass at once.
REQUEST = b"x" * 4000
LIFETIME_SECONDS = 900


class Caller:
    """Has one open connection, with at most one request under way."""

    def __init__(self, address: str) -> None:
        host, port = address.split(":")
        # The name of a container does not resolve while it is down.
        self.address = (socket.gethostbyname(host), int(port))
        self.connection = socket.socket()
        self.received: bytes | None = None

    def perform(self, action: str, seconds: float) -> str:
        return {"connect": self.connect, "open": self.open, "request": self.request}[action](seconds)

    def connect(self, seconds: float) -> str:
        try:
            socket.create_connection(self.address, seconds).close()
        except ConnectionRefusedError:
            return "refused"
        except TimeoutError:
            return "timeout"
        except ConnectionResetError:
            # The handshake was complete, and the reset came before this thread ran again.
            return "accepted"
        except OSError as error:
            return "unreachable" if error.errno == errno.EHOSTUNREACH else str(error)
        return "accepted"

    def open(self, seconds: float) -> str:
        """Replaces the open connection, and makes a request on it."""
        self.connection.close()
        self.received = None
        try:
            self.connection = socket.create_connection(self.address, seconds)
        except OSError as error:
            return str(error)
        return self.request(seconds)

    def request(self, seconds: float) -> str:
        """After silence, it waits for the earlier answer instead of asking again."""
        try:
            self.connection.settimeout(seconds)
            if self.received is None:
                self.received = b""
                self.connection.sendall(REQUEST)
            while len(self.received) < len(REQUEST):
                part = self.connection.recv(2 * len(REQUEST))
                if not part:
                    return "EOF"
                self.received += part
        except TimeoutError:
            return "silence"
        except ConnectionError:
            return "reset"
        is_intact = self.received == REQUEST
        self.received = None
        return "answer" if is_intact else "changed"


class Echo(socketserver.BaseRequestHandler):
    def handle(self) -> None:
        with contextlib.suppress(ConnectionError):
            while part := self.request.recv(len(REQUEST)):
                self.request.sendall(part)


class Control(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        caller = Caller(os.environ["CALLEE"])
        for line in self.rfile:
            self.wfile.write(f"{caller.perform(*json.loads(line))}\n".encode())


class Listener(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True


def main() -> None:
    role, port, *hosts = sys.argv[1:]
    for host in hosts:
        listener = Listener((host, int(port)), Echo if role == "callee" else Control)
        threading.Thread(target=listener.serve_forever, daemon=True).start()
    time.sleep(LIFETIME_SECONDS)


if __name__ == "__main__":
    main()
