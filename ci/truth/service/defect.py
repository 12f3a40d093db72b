"""Decides when the drawn flaw strikes in one process, or in one object of the client library."""

import time
from typing import Any

from instance import Instance

# A flaw that begins `later` lets the part work for this long first.
LATER_SECONDS = 2.0
# The multiples of this number spread evenly over 0 to 1, so that even a few requests have the drawn share.
GOLDEN_RATIO = 0.6180339887
NO_FLAW: dict[str, Any] = {"symptom": "", "part": "", "share": 0, "beginning": "", "operation": None}


class Defect:
    def __init__(self, me: Instance, *, is_first: bool) -> None:
        flaw = me.settings["flaw"]
        is_affected = flaw and flaw["role"] == me.role and (flaw["is_everywhere"] or is_first)
        flaw = flaw if is_affected else NO_FLAW
        self.me = me
        self.symptom: str = flaw["symptom"]
        self.part: str = flaw["part"]
        self.share: float = flaw["share"]
        self.beginning: str = flaw["beginning"]
        self.operation: str | None = flaw["operation"]
        self.has_begun = self.beginning == "start"
        self.counts: dict[str, int] = {}
        self.worked_since: float | None = None

    def notice(self, event: str) -> bool:
        """Returns whether the flaw begins now."""
        begins = event == self.beginning and not self.has_begun
        if begins:
            self.has_begun = True
            self.me.log("flaw", beginning=event)
        return begins

    def hold_while(self, event: str, *, is_true: bool) -> None:
        """For a beginning that also has an end."""
        if event == self.beginning:
            self.has_begun = is_true

    def is_later(self) -> bool:
        """Call it for each piece of work. It returns true once in `LATER_SECONDS`."""
        now = time.monotonic()
        self.worked_since = self.worked_since or now
        if now - self.worked_since < LATER_SECONDS:
            return False
        self.worked_since = now
        return True

    def shows(self, symptom: str, part: str) -> bool:
        return self.has_begun and symptom == self.symptom and part == self.part

    def strikes(self, symptom: str, part: str, number: int) -> bool:
        """Returns whether the flaw affects the request or job with this number."""
        return self.shows(symptom, part) and self.is_in_share(number)

    def symptom_at(self, event: str, part: str) -> str | None:
        """For a flaw of a whole process or object, whose share is one of the events that can begin it."""
        if event != self.beginning or part != self.part:
            return None
        return self.symptom if self.is_in_share(self.count(event) + self.me.settings["seed"] % 10) else None

    def count(self, series: str) -> int:
        self.counts[series] = self.counts.get(series, 0) + 1
        return self.counts[series]

    def is_in_share(self, number: int) -> bool:
        return number * GOLDEN_RATIO % 1 < self.share
