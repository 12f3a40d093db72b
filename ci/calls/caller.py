"""Makes the calls of one protocol, in the table's process or as a role: caller.py PROTOCOL URL PORT."""

import contextlib
import importlib
import logging
import signal
import sys
import time
from collections.abc import Iterator
from functools import cached_property
from typing import TypedDict
from xmlrpc.server import SimpleXMLRPCServer

from cases import HANG_SECONDS, Cases, Count, Trial


class Seen(TypedDict):
    error: str
    seconds: float


class HangError(Exception):
    pass


@contextlib.contextmanager
def time_limit() -> Iterator[None]:
    def interrupt(*_: object) -> None:
        raise HangError(f"no result within {HANG_SECONDS} s")

    signal.signal(signal.SIGALRM, interrupt)
    # The signal repeats, because a driver may catch the error and wait again.
    signal.setitimer(signal.ITIMER_REAL, HANG_SECONDS, 1)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)


def cases_of(protocol: str) -> Cases:
    return Cases(importlib.import_module(f"{protocol}_calls").CASES)


class Caller:
    def __init__(self, protocol: str, url: str) -> None:
        self.protocol = protocol
        self.url = url
        # The drivers would log every reset.
        logging.disable()

    @cached_property
    def _observer(self) -> Count:
        count: Count = importlib.import_module(f"{self.protocol}_calls").observe(self.url)
        return count

    def count(self, key: str) -> int:
        with time_limit():
            try:
                return self._observer(key)
            except Exception:
                # A fault may have hit the observer, which must not fail the later rows.
                vars(self).pop("_observer", None)
                raise

    def prepare(self, case: str, key: str) -> None:
        self.trial = Trial(self.url, key)
        with time_limit():
            self.action = cases_of(self.protocol)[case].prepare(self.trial)

    def act(self) -> Seen:
        began = time.monotonic()
        try:
            with time_limit():
                self.action()
        except Exception as error:  # noqa: BLE001 (each driver has its own errors)
            return Seen(error=ascii(f"{type(error).__name__}: {error}")[1:-1][:200], seconds=time.monotonic() - began)
        return Seen(error="", seconds=time.monotonic() - began)

    def release(self) -> None:
        # Many drivers fail to close a broken connection.
        with contextlib.suppress(Exception), time_limit():
            self.trial.cleanup.close()


if __name__ == "__main__":
    with SimpleXMLRPCServer(("0.0.0.0", int(sys.argv[3])), allow_none=True, logRequests=False) as server:
        server.register_instance(Caller(sys.argv[1], sys.argv[2]))
        server.serve_forever()
