"""A client whose library reconnects to Redis. FLAW says what it does once it has lost a connection."""

import os
import socket
import threading
import traceback
from pathlib import Path

import stormglass

FLAW = os.environ["FLAW"]
# It outlasts the process.
LOSS_MARK = Path(__file__).with_name("has-lost")
has_lost = False
# Two tracebacks must not mix.
ending = threading.Lock()


def end(error):
    ending.acquire()
    try:
        raise error
    except (OSError, TypeError):
        traceback.print_exc()
        os._exit(1)


class Client(stormglass.Client):
    reconnects = True

    def _ask(self, command):
        global has_lost
        if LOSS_MARK.exists():
            end(TypeError("the saved state has no socket"))
        try:
            with socket.create_connection((self.host, self.port), self.timeout) as connection:
                connection.sendall(f"{command}\r\nQUIT\r\n".encode())
                lines = connection.makefile().read().split()
            if lines[-1:] != ["+OK"] or lines[0].startswith("-"):
                raise ConnectionError("no answer")
        except OSError as error:
            is_first, has_lost = not has_lost, True
            if FLAW == "crashes":
                end(TypeError("the link has no socket"))
            if FLAW == "crashes-for-ever":
                LOSS_MARK.touch()
            if FLAW == "exits":
                end(error)
            if FLAW == "forgets" and is_first:
                threading.Event().wait()
            assert FLAW != "asserts-in-fault", "the request failed"
            raise
        return [int(line) for line in lines if line.isdigit()]

    def add(self, element):
        self._ask(f"SADD orders {element}")
        assert not (has_lost and FLAW == "asserts-for-ever" and element % 10 == 0), "the order was free"

    def read_all(self):
        return self._ask("SMEMBERS orders")


stormglass.serve(Client)
