"""The client library: one object with one HTTP connection, which it opens again after an error."""

import json
import socket
import time

from instance import Instance

TIMEOUT_SECONDS = 2.0
BACK_OFF_SECONDS = 0.7
# Each error leaks one connection of a pool of this size.
POOL_SIZE = 2


class Refused(Exception):
    """The request certainly had no effect."""


class Library:
    def __init__(self, me: Instance, address: str) -> None:
        host, _, port = address.rpartition(":")
        self.me = me
        self.address = (host, int(port))
        self.connection: socket.socket | None = None
        self.has_connected = False
        self.refuses_until = 0.0
        self.errors = 0

    def request(self, method: str, path: str) -> list[int]:
        """Raises `OSError` if the effect is unknown."""
        if time.monotonic() < self.refuses_until:
            raise Refused("not connected")
        try:
            connection = self.connect()
        except OSError as error:
            self.lose_connection()
            raise Refused(str(error)) from error
        try:
            connection.sendall(f"{method} {path} HTTP/1.1\r\nHost: api\r\n\r\n".encode())
            status, ids = self.read_response()
        except OSError:
            self.lose_connection()
            raise
        if status == 503:
            raise Refused("status 503")
        if status != 200:
            raise OSError(f"status {status}")
        return ids

    def connect(self) -> socket.socket:
        if self.connection is None:
            self.connection = socket.create_connection(self.address, TIMEOUT_SECONDS)
            self.responses = self.connection.makefile("rb")
            self.has_connected = True
        return self.connection

    def read_response(self) -> tuple[int, list[int]]:
        status, _length, _blank, body = (self.responses.readline() for _ in range(4))
        if not body.endswith(b"\n"):
            raise ConnectionResetError("the API closed the connection")
        return int(status.split()[1]), json.loads(body)

    def lose_connection(self) -> None:
        if self.connection is not None:
            self.responses.close()
            self.connection.close()
            self.connection = None
        if not self.has_connected:
            return
        self.errors += 1
        if self.me.has_habit("client-back-off"):
            self.refuses_until = time.monotonic() + BACK_OFF_SECONDS
        is_pool_empty = self.errors >= POOL_SIZE and self.me.fires("client-leaks-pool")
        if is_pool_empty or self.me.fires("client-never-reconnects"):
            self.refuses_until = self.me.end
            self.me.log("stuck", cause="fault")
        if self.me.fires("client-hangs"):
            self.me.log("stuck", cause="fault")
            self.me.hang()
