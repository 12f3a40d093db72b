"""What an administrator can do with the servers of any topology."""

from abc import ABC, abstractmethod

from operators.case import Case
from operators.lab import Lab, Process

USER_KEYS = {f"app:{number}:name": f"value {number}" for number in range(40)}
PROBE_PREFIX = "probe:"


class Store(ABC):
    def __init__(self, case: Case, lab: Lab) -> None:
        self.case = case
        self.lab = lab
        self.shards: list[list[Process]] = []
        # The servers whose addresses an application gets if there is no front.
        self.entries: list[Process] = []

    @property
    def servers(self) -> list[Process]:
        return [server for shard in self.shards for server in shard]

    @abstractmethod
    def start(self) -> None: ...

    @abstractmethod
    def primary(self, shard: int) -> Process:
        """Returns the server that has the shard's current data. It may be down."""

    @abstractmethod
    def fail_over(self, shard: int) -> None: ...

    @abstractmethod
    def contents(self, server: Process) -> dict[str, str]:
        """Returns all keys. The value of a key that expires differs from what was written."""

    def keys(self, server: Process) -> set[str]:
        return set(self.contents(server))

    def replica(self, shard: int) -> Process:
        primary = self.primary(shard)
        return next(server for server in self.shards[shard] if server is not primary)

    def probe_keys(self) -> list[str]:
        """Returns keys for the independent client, at least one on each shard."""
        return [f"{PROBE_PREFIX}0"]

    def restart_empty(self, server: Process) -> None:
        server.kill()
        server.remove_data()
        server.start()

    def make_readable(self) -> None:
        for shard in range(len(self.shards)):
            self.primary(shard).revive()
