from typing import Any

import pymysql
import stormglass


class Database(stormglass.Client):
    reconnects = False

    def connect(self) -> None:
        self.server = pymysql.connect(host=self.host, user="root", database="storm", autocommit=True)
        self.cursor = self.server.cursor()

    def is_definite(self, error: BaseException) -> bool:
        # The row has changed, the node has no quorum, or the transaction lost a conflict.
        return isinstance(error, pymysql.Error) and error.args[0] in (1020, 1047, 1213)

    def _list(self, key: str) -> list[int]:
        self.cursor.execute("SELECT v FROM items WHERE k LIKE %s", key)
        return [int(number) for (text,) in self.cursor for number in text.split()]

    def read(self, key: str) -> int | None:
        return next(iter(self._list(key)), None)

    def write(self, key: str, value: int, merge: str = "VALUE(v)") -> None:
        self.cursor.execute(f"INSERT items VALUE (%s, %s) ON DUPLICATE KEY UPDATE v = {merge}", (key, value))

    def cas(self, key: str, old: int, new: int) -> bool:
        return bool(self.cursor.execute("UPDATE items SET v = %s WHERE k = %s AND v = %s", (new, key, old)))

    def increment(self, key: str, amount: int) -> None:
        self.write(key, amount, "v + VALUE(v)")

    def add(self, element: int) -> None:
        self.write(str(element), element)

    def read_all(self) -> list[int]:
        return self._list("%")

    def txn(self, steps: list[list[Any]]) -> list[list[Any]]:
        with stormglass.no_effect():
            self.server.begin()
            for step in steps:
                if step[0] == "r":
                    step[2] = self._list(step[1])
                else:
                    self.write(step[1], step[2], "CONCAT(v, ' ', VALUE(v))")
        self.server.commit()
        return steps


stormglass.serve(Database)
