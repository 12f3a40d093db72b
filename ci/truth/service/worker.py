"""A worker. It moves a job to a list of its own, and removes it from there when the job has had its effect."""

import os
import signal
import sys
import time

from attempt import Attempt
from instance import Instance
from store import Redis

TIMEOUT_SECONDS = 1.5
POLL_SECONDS = 0.5
RETRY_SECONDS = 0.2
LEASE_MILLISECONDS = 1500
PATIENCE_SECONDS = 2.0
LATE_SECONDS = 4.0
PREFETCHED_JOBS = 3
# The numbers of jobs after which a process recycles itself, and after which a flaw in it can fire.
RECYCLE_JOBS = 12
WARM_JOBS = 5
FLAKY_PERIOD = 7
ENDLESS_JOB = 3
POISON_JOB = 9
NEW_VERSION = "2"

TAKE_LEASE = """
local holder = redis.call('GET', 'lease')
if holder and holder ~= ARGV[1] then return false end
return redis.call('SET', 'lease', ARGV[1], 'PX', ARGV[2])
"""


class Worker:
    def __init__(self) -> None:
        self.me = Instance("worker", os.environ.get("NODE", ""))
        self.queue = Redis(os.environ["QUEUE"], TIMEOUT_SECONDS)
        self.held = f"held:{self.me.name}"
        self.is_new_version = os.environ.get("VERSION") == NEW_VERSION
        trace = f"{self.me.folder}/{self.me.name}.has-run"
        self.is_restarted = os.path.exists(trace)
        os.close(os.open(trace, os.O_CREAT))
        self.handled = 0
        self.has_connected = False
        self.disconnected_at: float | None = None
        self.failed_once: set[int] = set()
        self.is_busy = False
        self.is_stopping = False

    def run(self) -> None:
        signal.signal(signal.SIGTERM, lambda *_: self.stop())
        self.start()
        while self.me.is_in_time() and not self.is_stopping:
            try:
                self.step()
            except OSError as error:
                self.is_busy = False
                self.lose_queue(error)
        self.me.log("exit", cause="stopped")

    def stop(self) -> None:
        self.is_stopping = True
        if not (self.is_busy and self.me.has_habit("graceful-stop")):
            self.me.log("exit", cause="stopped")
            os._exit(0)

    def start(self) -> None:
        if self.is_new_version and self.me.fires("new-version-idles"):
            self.hang("upgrade")
        if self.is_new_version and self.me.fires("new-version-exits"):
            self.me.log("stuck", cause="upgrade")
            time.sleep(1.5)
            sys.exit("error: the module `billing` is missing")
        if self.is_restarted and self.me.fires("deadlocks-at-restart"):
            self.hang("fault")
        time.sleep(self.me.settings["start_seconds"])

    def hang(self, cause: str, job: int | None = None) -> None:
        self.is_busy = False
        self.me.log("stuck", cause=cause, job=job)
        self.me.hang()

    def step(self) -> None:
        if not self.has_connected and self.me.has_flaw("forgets-held-jobs"):
            self.forget_held_jobs()
        jobs = self.take()
        self.has_connected = True
        self.disconnected_at = None
        for job in jobs:
            self.me.log("took", job=job)
            self.is_busy = True
            self.handle(job)
            self.is_busy = False
            self.handled += 1
            self.age()

    def forget_held_jobs(self) -> None:
        for job in self.queue.numbers("LRANGE", self.held, 0, -1):
            self.me.log("flaw", name="forgets-held-jobs")
            self.me.log("removed", job=job)
            self.queue.call("LMOVE", self.held, "held:forgotten", "LEFT", "RIGHT")

    def take(self) -> list[int]:
        """Returns at most one job. A request that timed out can still fill the worker's list, so that comes first."""
        if jobs := self.queue.numbers("LINDEX", self.held, 0):
            return jobs
        if self.me.has_habit("standby") and not self.queue.call("EVAL", TAKE_LEASE, 0, self.held, LEASE_MILLISECONDS):
            time.sleep(POLL_SECONDS)
            return []
        jobs = self.queue.numbers("BLMOVE", "todo", self.held, "LEFT", "RIGHT", POLL_SECONDS)
        if jobs and self.me.has_habit("prefetch"):
            for _ in range(PREFETCHED_JOBS):
                self.queue.call("LMOVE", "todo", self.held, "LEFT", "RIGHT")
        return jobs

    def handle(self, job: int) -> None:
        if self.me.hits("drops-jobs", job) or (job != ENDLESS_JOB and self.me.hits("drops-beside-endless-job", job)):
            self.remove(job)
            return
        if not self.may_start(job):
            self.remove(job)
            return
        is_removed_early = self.me.fires("removes-before-work")
        if is_removed_early:
            self.remove(job)
        outcome = self.attempt(job)
        is_endless = self.me.has_flaw("endless-job") or self.me.has_flaw("drops-beside-endless-job")
        if is_endless and job == ENDLESS_JOB:
            self.me.log("flaw", name="endless-job")
            time.sleep(RETRY_SECONDS)
            self.queue.call("LMOVE", self.held, "todo", "LEFT", "RIGHT")
        elif outcome != "failed" and not is_removed_early:
            self.remove(job)

    def may_start(self, job: int) -> bool:
        if self.me.settings["promise"] != "at-most-once":
            return True
        is_first = bool(self.queue.call("SET", f"started:{job}", 1, "NX"))
        return is_first or self.me.fires("starts-again")

    def remove(self, job: int) -> None:
        self.me.log("removed", job=job)
        self.queue.call("LREM", self.held, 1, job)

    def attempt(self, job: int) -> str:
        attempt = Attempt(self.me, self.queue, job)
        attempt.begin()
        self.misbehave_in(job)
        time.sleep(self.me.settings["work_seconds"])
        outcome = "failed"
        try:
            if self.me.has_habit("flaky-jobs") and job % FLAKY_PERIOD == 0 and job not in self.failed_once:
                self.failed_once.add(job)
            else:
                outcome = attempt.work()
        finally:
            attempt.end(outcome)
        if self.me.has_habit("noisy-logs"):
            print(f"ERROR job {job}: no template for the locale, FATAL is not set; using the default", flush=True)
        return outcome

    def misbehave_in(self, job: int) -> None:
        if self.handled == WARM_JOBS and self.me.fires("hangs-in-job"):
            self.hang("itself", job)
        if job == POISON_JOB and self.me.fires("late-job"):
            time.sleep(LATE_SECONDS)
        if job == POISON_JOB and self.me.fires("poison-job"):
            self.me.log("crash", is_logged=True, job=job)
            raise KeyError("customer")

    def age(self) -> None:
        """Does what depends on the number of jobs that this process has handled."""
        if self.handled >= RECYCLE_JOBS and self.me.has_habit("recycling"):
            self.me.log("exit", cause="recycling")
            sys.exit(0)
        if self.is_new_version and self.me.fires("new-version-raises"):
            self.raise_type_error()
        if self.handled % WARM_JOBS != 0:
            return
        if self.me.fires("stops-polling"):
            self.hang("itself")
        # Docker and the kubelet delay repeated restarts by minutes.
        may_crash = self.me.settings["way"] == "local" or not self.is_restarted
        if may_crash and self.me.fires("raises"):
            self.raise_type_error()
        if may_crash and self.me.fires("segfaults"):
            import ctypes

            self.me.log("crash", is_logged=False)
            ctypes.string_at(0)
        if self.me.fires("swallows-errors"):
            self.me.log("mistake")
            try:
                raise KeyError("customer")
            except KeyError as error:
                sys.excepthook(KeyError, error, error.__traceback__)

    def raise_type_error(self) -> None:
        self.me.log("crash", is_logged=True)
        raise TypeError("object of type 'int' has no len()")

    def lose_queue(self, error: OSError) -> None:
        if self.me.has_habit("noisy-logs"):
            sys.excepthook(type(error), error, error.__traceback__)
        if not self.has_connected:
            time.sleep(RETRY_SECONDS)
            return
        if self.disconnected_at is None:
            self.disconnected_at = time.monotonic()
            self.begin_outage()
        if time.monotonic() - self.disconnected_at > PATIENCE_SECONDS and self.me.fires("loses-patience"):
            self.hang("fault")
        time.sleep(self.me.settings["back_off_seconds"] or RETRY_SECONDS)

    def begin_outage(self) -> None:
        if self.me.fires("never-reconnects"):
            self.hang("fault")
        if self.me.fires("exits-for-good"):
            # The policy `on-failure` does not answer the exit code 0.
            self.me.log("crash", is_logged=False, is_final=True)
            sys.exit(0)
        if self.me.has_habit("exits-without-queue"):
            self.me.log("exit", cause="no queue")
            sys.exit("the queue is unavailable")


if __name__ == "__main__":
    Worker().run()
