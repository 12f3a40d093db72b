"""What the files of the protocols have in common.

Each `*_calls.py` has `CASES`, and `observe(url)`, which sets the server up and returns a `Count`.
"""

import asyncio
import contextlib
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from typing import Any, TypeVar
from urllib.parse import urlsplit

# Makes the call, and raises an error unless the driver reports success.
Action = Callable[[], object]
# Asks the server how many writes it has for a key.
Count = Callable[[str], int]
Prepare = TypeVar("Prepare", bound=Callable[..., Action])

# The time that a slow call works between its first output and its write.
WORK_SECONDS = 0.1
HANG_SECONDS = 20
BATCH = 2000
wait = asyncio.Runner().run


@dataclass
class Trial:
    url: str
    key: str
    cleanup: contextlib.ExitStack = field(default_factory=contextlib.ExitStack)

    @property
    def host(self) -> str:
        return str(urlsplit(self.url).hostname)

    @property
    def port(self) -> int:
        return urlsplit(self.url).port or 0

    def closing(self, resource: Any) -> Any:
        self.cleanup.callback(resource.close)
        return resource


@dataclass
class Case:
    # Runs before the fault is set, and returns what runs under it.
    prepare: Callable[[Trial], Action]
    names: tuple[str, ...]
    # False if the action makes another real call first, which a bare point rightly takes.
    bare: bool = True
    # A call without an answer has no `after`, and one that already waits has no `before`.
    sides: tuple[str, ...] = ("before", "after")
    # The key's count without the call, and after one execution.
    counts: tuple[int, int] = (0, 1)
    uncertain: bool = False
    # The case also runs between roles and under Compose.
    sample: bool = False


class Cases(dict[str, Case]):
    def add(self, drivers: str, *names: str, **traits: Any) -> Callable[[Prepare], Prepare]:
        """Adds a function of a driver's name and a trial, once for each word of `drivers`."""

        def register(prepare: Prepare) -> Prepare:
            for driver in drivers.split():
                self[f"{driver}/{prepare.__name__}"] = Case(partial(prepare, driver), names, **traits)
            return prepare

        return register


def in_order(*steps: Action) -> Action:
    return lambda: [step() for step in steps]


def expect(answer: object, expected: object) -> None:
    assert answer == expected, f"the answer is {answer!r:.80}, not {expected!r:.80}"
