"""A connection to Redis, and the keys of the service.

`todo` is the queue, `held:WORKER` has the jobs that a worker has taken, and `effects` counts the effects of each job.
The keys of the independent client begin with `user:`.
"""

import select
import socket

TAKE_LEASE = """
local holder = redis.call('GET', ARGV[1])
if holder and holder ~= ARGV[2] then return false end
return redis.call('SET', ARGV[1], ARGV[2], 'PX', ARGV[3])
"""


class Redis:
    """Connects when it is needed, and drops its connection after any error. It never sends a command twice."""

    def __init__(self, address: str, timeout: float) -> None:
        host, _, port = address.rpartition(":")
        self.address = (host, int(port))
        self.timeout = timeout
        self.connection: socket.socket | None = None

    def connect(self) -> socket.socket:
        if self.connection is None:
            self.connection = socket.create_connection(self.address, self.timeout)
            self.replies = self.connection.makefile("rb")
        return self.connection

    def close(self) -> None:
        if self.connection is not None:
            self.replies.close()
            self.connection.close()
            self.connection = None

    def drop_if_closed(self) -> None:
        """An idle connection is readable only if Redis has closed it."""
        if self.connection is None:
            return
        poll = select.poll()
        poll.register(self.connection, select.POLLIN)
        if poll.poll(0):
            self.close()

    def call(self, *words: object) -> list[str]:
        """Returns the strings and numbers of the reply. A null reply has none."""
        encoded = [str(word).encode() for word in words]
        parts = [b"$%d\r\n%s\r\n" % (len(word), word) for word in encoded]
        try:
            self.connect().sendall(b"*%d\r\n" % len(parts) + b"".join(parts))
            return self.read_reply()
        except OSError:
            self.close()
            raise

    def numbers(self, *words: object) -> list[int]:
        return [int(word) for word in self.call(*words)]

    def take_lease(self, role: str, holder: str, milliseconds: int) -> bool:
        return bool(self.call("EVAL", TAKE_LEASE, 0, f"lease:{role}", holder, milliseconds))

    def read_reply(self) -> list[str]:
        line = self.read_line()
        kind = line[0]
        rest = line[1:]
        if kind == "-":
            raise ConnectionError(rest)
        if kind in "$*" and rest == "-1":
            return []
        if kind == "*":
            return [word for _ in range(int(rest)) for word in self.read_reply()]
        if kind == "$":
            return [self.read_line()]
        return [rest]

    def read_line(self) -> str:
        line = self.replies.readline()
        if not line.endswith(b"\r\n"):
            raise ConnectionResetError("Redis closed the connection")
        return line[:-2].decode()
