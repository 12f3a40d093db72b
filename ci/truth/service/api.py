"""An API node. After the statuses 500 and 502, the effect of a request is unknown. Any other refusal has none."""

import os
import signal
import time

import pool
import server
import wordings
from defect import Defect
from gate import Gate
from instance import Instance
from operations import READS, Operation, parts_of
from server import Request, Response
from store import Redis

CACHE_TIMEOUT_SECONDS = 0.2
SLOW_SECONDS = 0.5
LATE_RECOVERY_SECONDS = 5.0
FREEZE_PERIOD_SECONDS = 4.0
LONG_OUTAGE_SECONDS = 1.5
LEASE_MILLISECONDS = 800

REFUSED: Response = (503, None)
UNKNOWN: Response = (500, None)


class Api:
    def __init__(self) -> None:
        self.me = Instance("api", os.environ.get("NODE", ""))
        self.defect = Defect(self.me, is_first=self.me.name == "api-1")
        self.gate = Gate(self.me)
        self.pool = pool.Pool(os.environ["QUEUE"], checks_connections=not self.me.has_habit("stale-pool"))
        self.has_served = False
        self.disconnected_at: float | None = None
        self.refuses_until = 0.0

    def run(self) -> None:
        signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
        if self.me.is_restarted:
            self.notice("restart")
        server.listen(self.me, self.respond)

    def notice(self, event: str) -> None:
        if self.defect.notice(event) and self.defect.symptom in ("fails", "hangs"):
            self.me.log("broken")
        match self.defect.symptom_at(event, "node"):
            # Docker and the kubelet delay repeated restarts by minutes.
            case "crashes" if self.me.settings["way"] == "local" or not self.me.is_restarted:
                wordings.crash(self.me)
            case "logs":
                wordings.log_mistake(self.me)

    def respond(self, request: Request) -> Response | None:
        if not request.is_independent and self.defect.is_later():
            self.notice("later")
        if request.operation == "watch":
            # Only the first watch has an event. The others wait for a change that no client makes.
            return (200, 1) if request.arguments == ["1"] else None
        if answer := self.gate.answer(request):
            return answer
        if "CACHE" in os.environ:
            self.defect.hold_while("cache-outage", is_true=not self.has_cache())
        slot = self.pool.choose_slot()
        match self.symptom_of(request, slot):
            case "fails":
                return self.me.settings["failure_status"], None
            case "hangs":
                return None
            case "slows":
                time.sleep(SLOW_SECONDS)
        self.freeze()
        time.sleep(self.me.settings["request_seconds"])
        if time.monotonic() < self.refuses_until:
            return REFUSED
        return self.use_queue(request, slot)

    def symptom_of(self, request: Request, slot: int) -> str | None:
        defect = self.defect
        if not defect.has_begun:
            return None
        if defect.part == "pool":
            return defect.symptom if slot < defect.share * pool.SIZE else None
        if defect.part not in parts_of(request.operation, defect):
            return None
        # Each side has its own series, so that both meet the drawn share.
        number = defect.count("independent" if request.is_independent else "tested")
        return defect.symptom if defect.is_in_share(number) else None

    def freeze(self) -> None:
        """All nodes freeze at the same time, because they share the clock."""
        if self.defect.shows("freezes", "node"):
            time.sleep(max(0, self.defect.share * FREEZE_PERIOD_SECONDS - time.monotonic() % FREEZE_PERIOD_SECONDS))

    def has_cache(self) -> bool:
        cache = Redis(os.environ["CACHE"], CACHE_TIMEOUT_SECONDS)
        try:
            cache.call("PING")
        except OSError:
            return False
        cache.close()
        return True

    def use_queue(self, request: Request, slot: int) -> Response:
        try:
            queue = self.pool.take(slot)
        except OSError:
            self.lose_queue()
            return REFUSED
        try:
            if request.operation not in READS and self.is_standby(queue):
                response: Response = (503, "standby")
            else:
                response = Operation(self.me, self.defect, queue, request).perform()
        except OSError:
            self.lose_queue()
            return UNKNOWN
        self.pool.give_back(slot, queue)
        if self.disconnected_at and self.defect.symptom_at("outage", "node") == "recovers-late":
            self.refuses_until = time.monotonic() + LATE_RECOVERY_SECONDS
        self.has_served = True
        self.disconnected_at = None
        return response

    def is_standby(self, queue: Redis) -> bool:
        return self.me.has_habit("standby-api") and not queue.take_lease("api", self.me.name, LEASE_MILLISECONDS)

    def lose_queue(self) -> None:
        self.pool.is_down = True
        if not self.has_served:
            return
        now = time.monotonic()
        since = self.disconnected_at
        if since is None:
            self.disconnected_at = now
            self.notice("outage")
        elif now - since > LONG_OUTAGE_SECONDS:
            self.notice("long-outage")


if __name__ == "__main__":
    Api().run()
