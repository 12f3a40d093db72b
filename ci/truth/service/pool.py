"""The API's pool of connections to Redis."""

from random import Random

from store import Redis

SIZE = 20
TIMEOUT_SECONDS = 1.0


class Pool:
    """A request gets a random slot. If that is in use, it opens a further connection."""

    def __init__(self, address: str, *, checks_connections: bool) -> None:
        self.address = address
        self.checks_connections = checks_connections
        self.idle: dict[int, Redis] = {}
        self.random = Random(0)
        self.is_down = False

    def choose_slot(self) -> int:
        return self.random.randrange(SIZE)

    def take(self, slot: int) -> Redis:
        """Raises `OSError` before anything is sent. An outage leaves the idle connections in the pool."""
        if self.is_down:
            self.idle.setdefault(slot, self.open())
            self.is_down = False
        connection = self.idle.pop(slot, None) or self.open()
        if self.checks_connections:
            connection.drop_if_closed()
        connection.connect()
        return connection

    def open(self) -> Redis:
        connection = Redis(self.address, TIMEOUT_SECONDS)
        connection.connect()
        return connection

    def give_back(self, slot: int, connection: Redis) -> None:
        if self.idle.setdefault(slot, connection) is not connection:
            connection.close()
