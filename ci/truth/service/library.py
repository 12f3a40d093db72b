"""The client library. One object keeps its idle HTTP connections, and allows overlapping calls."""

import json
import socket
import time
from typing import Any

import wordings
from defect import Defect
from instance import Instance

TIMEOUT_SECONDS = 2.0
BACK_OFF_SECONDS = 0.7
UNKNOWN_STATUSES = (500, 502)


class Refused(Exception):
    """The request certainly had no effect."""

    def __init__(self, text: str, status: int | None = None, reason: object = None) -> None:
        super().__init__(text)
        self.status = status
        self.reason = reason


class Library:
    def __init__(self, me: Instance, address: tuple[str, int], *, is_first: bool) -> None:
        self.me = me
        self.defect = Defect(me, is_first=is_first)
        self.address = address
        self.idle: list[socket.socket] = []
        self.has_connected = False
        self.refuses_until = 0.0
        self.is_hung = False

    def close(self) -> None:
        for connection in self.idle:
            connection.close()

    def request(self, method: str, path: str) -> Any:
        """Raises `OSError` if the effect is unknown."""
        self.check_health()
        try:
            connection = self.connect()
        except OSError as error:
            self.lose_connection()
            raise Refused(str(error)) from error
        waits = path.startswith("/watch/") or self.me.has_habit("no-timeout")
        connection.settimeout(None if waits else TIMEOUT_SECONDS)
        try:
            connection.sendall(f"{method} {path} HTTP/1.1\r\nHost: api\r\n\r\n".encode())
            status, value = read_response(connection)
        except OSError as error:
            connection.close()
            self.lose_call(error)
            raise OSError(wordings.lost_connection_text(self.me)) from error
        self.idle.append(connection)
        if status in UNKNOWN_STATUSES:
            raise OSError(wordings.status_text(self.me, status))
        if status != 200:
            raise Refused(wordings.status_text(self.me, status), status, value)
        return value

    def check_health(self) -> None:
        if self.defect.is_later():
            self.notice("later")
        if self.is_hung:
            self.me.hang()
        if time.monotonic() < self.refuses_until:
            raise Refused("not connected")
        if self.defect.strikes("fails", "calls", self.defect.count("calls")):
            raise Refused("no free connection in the pool")

    def connect(self) -> socket.socket:
        try:
            return self.idle.pop()
        except IndexError:
            connection = socket.create_connection(self.address, TIMEOUT_SECONDS)
        self.has_connected = True
        return connection

    def lose_call(self, error: OSError) -> None:
        is_closed = not isinstance(error, TimeoutError)
        if is_closed and self.defect.symptom_at("outage", "calls") == "hangs":
            # The library forgets this call, and serves the later ones.
            self.me.log("broken")
            self.me.hang()
        if is_closed and self.me.has_habit("client-exits"):
            wordings.exit_without_connection(self.me)
        self.lose_connection()

    def lose_connection(self) -> None:
        if not self.has_connected:
            return
        if self.me.has_habit("client-back-off"):
            self.refuses_until = time.monotonic() + BACK_OFF_SECONDS
        self.notice("outage")

    def notice(self, event: str) -> None:
        if self.defect.notice(event) and self.defect.shows("fails", "calls"):
            self.me.log("broken")
        match self.defect.symptom_at(event, "library"):
            case "fails":
                self.me.log("broken")
                self.refuses_until = self.me.end
            case "hangs":
                self.me.log("broken")
                self.is_hung = True
            case "crashes":
                wordings.crash(self.me)


def read_response(connection: socket.socket) -> tuple[int, object]:
    with connection.makefile("rb") as lines:
        status, _type, _length, _blank, body = (lines.readline() for _ in range(5))
    if not body.endswith(b"\n"):
        raise ConnectionResetError("the API closed the connection")
    return int(status.split()[1]), json.loads(body)
