"""A store of versioned documents. It logs each flaw that has really done harm, as a line `truth: NAME`."""

import itertools
import threading
from typing import Any

from web import Answer, Handler, serve

LOCK = threading.Lock()
DOCUMENTS: dict[str, tuple[int, Any]] = {}
NUMBERS = itertools.count(1)


class Store(Handler):
    def answer(self, body: dict[str, Any]) -> Answer:
        with LOCK:
            if self.path == "/number":
                return Answer(200, next(NUMBERS))
            version, document = DOCUMENTS.get(self.path, (0, None))
            if self.command == "GET":
                return Answer(200, [version, document])
            if version != body["version"]:
                if not body["flaw"]:
                    return Answer(200, False)
                print("truth:", body["flaw"], flush=True)
            DOCUMENTS[self.path] = (version + 1, body["document"])
            return Answer(200, True)


serve(Store)
