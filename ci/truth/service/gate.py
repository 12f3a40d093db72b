"""The refusals of a correct API: an ended session, a rate limit, and a steady share of errors."""

import os
import time

from instance import Instance
from server import Request, Response

STEADY_ERROR_PERIOD = 20
# The rate limit is this share of a node's part of `--rate`.
ALLOWED_SHARE = 0.7
BURST_REQUESTS = 2
ENDED_SESSION_STATUSES = (401, 403, 302)


class Gate:
    """Sessions and the rate limit belong to one user, so they do not apply to the independent client."""

    def __init__(self, me: Instance) -> None:
        self.me = me
        self.session = os.urandom(8).hex()
        self.requests = {True: 0, False: 0}
        self.tokens = float(BURST_REQUESTS)
        self.filled_at = time.monotonic()

    def answer(self, request: Request) -> Response | None:
        """Returns nothing if the request may pass."""
        if request.operation == "login":
            return 200, {"token": self.session}
        self.requests[request.is_independent] += 1
        if self.me.has_habit("steady-errors") and self.requests[request.is_independent] % STEADY_ERROR_PERIOD == 0:
            return 503, None
        if request.is_independent:
            return None
        if self.me.has_habit("sessions") and request.token != self.session:
            return ENDED_SESSION_STATUSES[self.me.settings["wording"] % len(ENDED_SESSION_STATUSES)], None
        if self.me.has_habit("rate-limit") and not self.take_token():
            return 429, None
        return None

    def take_token(self) -> bool:
        now = time.monotonic()
        rate = ALLOWED_SHARE * self.me.settings["rate"] / self.me.settings["apis"]
        self.tokens = min(BURST_REQUESTS, self.tokens + rate * (now - self.filled_at))
        self.filled_at = now
        if self.tokens < 1:
            return False
        self.tokens -= 1
        return True
