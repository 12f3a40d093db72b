"""A small HTTP server. A request is `/OPERATION/ARGUMENT/...`, and an answer is a status and a JSON value."""

import _thread
import json
import os
import socket
from collections.abc import Callable
from typing import NamedTuple

from instance import Instance

PORT = 8000
# A paused process must not refuse the connections of the independent client.
BACKLOG = 1024


class Request(NamedTuple):
    operation: str
    arguments: list[str]
    token: str
    # Whether the independent client sent it, and not a client of Stormglass.
    is_independent: bool


Response = tuple[int, object]
# Without a response, the request is never answered.
Handler = Callable[[Request], Response | None]


def listen(me: Instance, handler: Handler) -> None:
    """The independent client has a socket in `$TRUTH`, which it can reach however the service is deployed."""
    # The path of a socket has at most 107 bytes.
    path = f"/proc/self/fd/{os.open(me.folder, os.O_RDONLY)}/{me.name}.socket"
    if os.path.exists(path):
        os.unlink(path)
    private = socket.socket(socket.AF_UNIX)
    private.bind(path)
    os.chmod(path, 0o666)
    private.listen(BACKLOG)
    _thread.start_new_thread(accept, (me, private, handler))
    accept(me, socket.create_server(("", PORT), backlog=BACKLOG), handler)


def accept(me: Instance, listener: socket.socket, handler: Handler) -> None:
    while me.is_in_time():
        connection, _ = listener.accept()
        _thread.start_new_thread(serve, (connection, handler))


def serve(connection: socket.socket, handler: Handler) -> None:
    words: list[str] = []
    token = ""
    try:
        for line in connection.makefile("rb"):
            if line.startswith((b"GET /", b"POST /")):
                words = line.decode().split(" ")[1].split("/")[1:]
                token = ""
            elif line.lower().startswith(b"authorization:"):
                token = line.decode().split()[-1]
            elif line == b"\r\n" and words:
                response = handler(Request(words[0], words[1:], token, connection.family == socket.AF_UNIX))
                if response:
                    connection.sendall(encode(response))
    except OSError:
        # The client has left.
        pass
    connection.close()


def encode(response: Response) -> bytes:
    status, value = response
    body = json.dumps(value) + "\n"
    header = "Location: /login" if status == 302 else "Content-Type: application/json"
    return f"HTTP/1.1 {status} \r\n{header}\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()
