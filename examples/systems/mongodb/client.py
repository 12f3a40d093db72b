from typing import Any

import pymongo
import stormglass
from pymongo.read_concern import ReadConcern


class NodeRecorder(pymongo.monitoring.CommandListener):  # type: ignore[misc]
    """The driver chooses the node, and the history must name it."""

    def __init__(self, client: stormglass.Client) -> None:
        self.client = client

    def started(self, event: Any) -> None:
        self.client.node = event.connection_id[0]

    succeeded = failed = started


# No error is declared definite: a primary that steps down reports errors for writes that may survive.
class Database(stormglass.Client):
    reconnects = True

    def connect(self) -> None:
        write = self.options["write"]
        self.server = pymongo.MongoClient(
            [node["name"] for node in self.nodes], replicaSet="storm",
            retryWrites=False, retryReads=False, timeoutMS=self.timeout * 1000,
            w=int(write) if write.isdigit() else write, event_listeners=[NodeRecorder(self)],
            readConcernLevel=self.options["read"], readPreference=self.options["from"])
        self.db = self.server.storm
        self.db.command("ping")

    def read(self, key: str, session: Any = None) -> Any:
        return (self.db.items.find_one(key, session=session) or {}).get("v")

    def write(self, key: str, value: int) -> None:
        self.db.items.update_one({"_id": key}, {"$set": {"v": value}}, upsert=True)

    def cas(self, key: str, old: int, new: int) -> bool:
        return bool(self.db.items.update_one({"_id": key, "v": old}, {"$set": {"v": new}}).matched_count)

    def add(self, element: int) -> None:
        self.db.elements.insert_one({"_id": element})

    def read_all(self) -> list[int]:
        return [document["_id"] for document in self.db.elements.find()]

    def txn(self, steps: list[list[Any]]) -> list[list[Any]]:
        level = ReadConcern(self.options["read"].replace("linearizable", "snapshot"))
        with self.server.start_session() as session:
            with stormglass.no_effect():
                session.start_transaction(level, read_preference=pymongo.ReadPreference.PRIMARY)
                for step in steps:
                    if step[0] == "r":
                        step[2] = self.read(step[1], session)
                    else:
                        self.db.items.update_one({"_id": step[1]}, {"$push": {"v": step[2]}}, upsert=True, session=session)
            session.commit_transaction()
        return steps


stormglass.serve(Database)
