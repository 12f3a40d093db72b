"""The ways in which one thing can be said. The drawn `wording` selects one of each, and changes no behaviour."""

import os
import sys
from typing import NoReturn

from instance import Instance

PHRASES = {
    409: "Conflict",
    429: "Too Many Requests",
    500: "Internal Server Error",
    502: "Bad Gateway",
    503: "Service Unavailable",
}
STATUSES = (
    "HTTP {status}",
    "Request failed with status code {status}",
    "{status} {phrase}",
    "{phrase}",
    "the shop answered with the code E{status}",
    "Anfrage fehlgeschlagen ({status})",
    "request failed",
)
LOST_CONNECTIONS = (
    "Connection reset by peer",
    "Heartbeat timeout",
    "socket hang up",
    "the broker went away",
    "Verbindung verloren",
)
MISTAKES = (
    TypeError("object of type 'int' has no len()"),
    KeyError("customer"),
    RuntimeError("release unlocked lock"),
    AttributeError("'NoneType' object has no attribute 'connection'"),
    ValueError("timeout must not be negative"),
    IndexError("pop from empty list"),
)
# One wording in so many makes a crash a segmentation fault.
SEGFAULT_PERIOD = 4


def status_text(me: Instance, status: int) -> str:
    template: str = STATUSES[me.settings["wording"] % len(STATUSES)]
    return template.format(status=status, phrase=PHRASES.get(status, "Error"))


def lost_connection_text(me: Instance) -> str:
    text: str = LOST_CONNECTIONS[me.settings["wording"] % len(LOST_CONNECTIONS)]
    return text


def print_traceback(error: Exception) -> None:
    """Inside an `except` block, the traceback begins with the error that is being handled."""
    try:
        raise error
    except type(error):
        sys.excepthook(type(error), error, error.__traceback__)
    sys.stderr.flush()


def print_mistake(me: Instance) -> None:
    mistake = MISTAKES[me.settings["wording"] % len(MISTAKES)]
    print_traceback(type(mistake)(*mistake.args))


def log_mistake(me: Instance) -> None:
    me.log("mistake")
    print_mistake(me)


def crash(me: Instance, job: int | None = None) -> NoReturn:
    """Ends the whole process from any thread, as an uncaught exception does in most runtimes."""
    is_segfault = me.settings["wording"] % SEGFAULT_PERIOD == 0
    me.log("crash", job=job)
    if is_segfault:
        import ctypes

        ctypes.string_at(0)
    print_mistake(me)
    os._exit(1)


def exit_without_connection(me: Instance) -> NoReturn:
    """Ends a correct process that leaves reconnecting to its supervisor."""
    me.log("exit", cause="lost connection")
    text = lost_connection_text(me)
    if me.settings["wording"] % 3 == 0:
        print(f"exiting: {text}", file=sys.stderr, flush=True)
    else:
        print_traceback(ConnectionError(text))
    os._exit(1)
