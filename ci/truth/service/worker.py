"""A worker. It moves a job to a list of its own, and removes it from there when the job has had its effect."""

import os
import signal
import sys
import time
from typing import NoReturn

import wordings
from attempt import Attempt
from defect import Defect
from instance import Instance
from store import Redis

TIMEOUT_SECONDS = 1.5
POLL_SECONDS = 0.5
RETRY_SECONDS = 0.2
LEASE_MILLISECONDS = 1500
LONG_OUTAGE_SECONDS = 1.5
SLOW_JOB_SECONDS = 4.0
FAILING_START_SECONDS = 1.5
PREFETCHED_JOBS = 3
# The numbers of jobs after which a process recycles itself, and after which a flaw of the process can strike.
RECYCLE_JOBS = 12
WARM_JOBS = 5
FLAKY_PERIOD = 7
ENDLESS_JOB = 3
NEW_VERSION = "2"


class Worker:
    def __init__(self) -> None:
        self.me = Instance("worker", os.environ.get("NODE", ""))
        self.defect = Defect(self.me, is_first=self.me.name == "worker-1")
        self.queue = Redis(os.environ["QUEUE"], TIMEOUT_SECONDS)
        self.held = f"held:{self.me.name}"
        # Only the start of a process returns these jobs to its list.
        self.stranded = f"{self.held}:stranded"
        self.is_new_version = os.environ.get("VERSION") == NEW_VERSION
        self.handled = 0
        self.has_connected = False
        self.disconnected_at: float | None = None
        self.failed_once: set[int] = set()
        self.has_been_slow = False
        self.is_busy = False
        self.is_stopping = False

    def run(self) -> None:
        signal.signal(signal.SIGTERM, lambda *_: self.stop())
        if self.me.is_restarted:
            self.notice("restart")
        if self.is_new_version and self.defect.symptom != "crashes":
            self.notice("upgrade")
        time.sleep(self.me.settings["start_seconds"])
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

    def notice(self, event: str) -> None:
        self.defect.notice(event)
        match self.defect.symptom_at(event, "worker"):
            case "hangs":
                self.hang()
            case "fails":
                self.give_up()
            # Docker and the kubelet delay repeated restarts by minutes.
            case "crashes" if self.me.settings["way"] == "local" or not self.me.is_restarted:
                wordings.crash(self.me)
            case "logs":
                wordings.log_mistake(self.me)

    def hang(self, job: int | None = None) -> NoReturn:
        self.is_busy = False
        self.me.log("broken", job=job, is_new_version=self.is_new_version)
        self.me.hang()

    def give_up(self) -> NoReturn:
        self.me.log("broken", has_exited=True, is_new_version=self.is_new_version)
        if self.is_new_version:
            time.sleep(FAILING_START_SECONDS)
            sys.exit("error: the module `billing` is missing")
        # The policy `on-failure` does not answer the exit code 0.
        sys.exit(0)

    def step(self) -> None:
        while not self.has_connected and self.queue.call("LMOVE", self.stranded, self.held, "LEFT", "RIGHT"):
            pass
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

    def take(self) -> list[int]:
        """Returns at most one job. A request that timed out can still fill the worker's list, so that comes first."""
        if jobs := self.queue.numbers("LINDEX", self.held, 0):
            return jobs
        if self.me.has_habit("standby") and not self.queue.take_lease("worker", self.held, LEASE_MILLISECONDS):
            time.sleep(POLL_SECONDS)
            return []
        jobs = self.queue.numbers("BLMOVE", "todo", self.held, "LEFT", "RIGHT", POLL_SECONDS)
        if jobs and self.me.has_habit("prefetch"):
            for _ in range(PREFETCHED_JOBS):
                self.queue.call("LMOVE", "todo", self.held, "LEFT", "RIGHT")
        return jobs

    def handle(self, job: int) -> None:
        is_repeated = self.queue.numbers("HINCRBY", "takes", job, 1)[0] > 1
        self.defect.hold_while("interruption", is_true=is_repeated)
        is_doubled = self.defect.strikes("doubles", "job", job)
        may_start = self.me.settings["promise"] != "at-most-once" or not is_repeated or is_doubled
        if not may_start or self.defect.strikes("loses", "job", job):
            self.remove(job)
            return
        if self.defect.strikes("fails", "job", job):
            self.me.log("stranded", job=job)
            self.queue.call("LMOVE", self.held, self.stranded, "LEFT", "RIGHT")
            return
        outcome = self.attempt(job)
        if self.me.has_habit("endless-job") and job == ENDLESS_JOB:
            time.sleep(RETRY_SECONDS)
            self.queue.call("LMOVE", self.held, "todo", "LEFT", "RIGHT")
        elif outcome != "failed" and (is_repeated or not is_doubled):
            self.remove(job)

    def remove(self, job: int) -> None:
        self.me.log("removed", job=job)
        self.queue.call("LREM", self.held, 1, job)

    def attempt(self, job: int) -> str:
        attempt = Attempt(self.me, self.defect, self.queue, job)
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
        if self.defect.strikes("hangs", "job", job):
            self.hang(job)
        if self.defect.strikes("crashes", "job", job):
            wordings.crash(self.me, job)
        if self.defect.strikes("slows", "job", job) and not self.has_been_slow:
            self.has_been_slow = True
            time.sleep(SLOW_JOB_SECONDS)

    def age(self) -> None:
        """Does what depends on the number of jobs that this process has handled."""
        if self.handled >= RECYCLE_JOBS and self.me.has_habit("recycling"):
            self.me.log("exit", cause="recycling")
            sys.exit(0)
        if self.is_new_version:
            self.notice("upgrade")
        if self.handled % WARM_JOBS == 0:
            self.notice("later")

    def lose_queue(self, error: OSError) -> None:
        if self.me.has_habit("noisy-logs"):
            sys.excepthook(type(error), error, error.__traceback__)
        if not self.has_connected:
            time.sleep(RETRY_SECONDS)
            return
        if self.disconnected_at is None:
            self.disconnected_at = time.monotonic()
            self.notice("outage")
            if self.me.has_habit("exits-without-queue"):
                wordings.exit_without_connection(self.me)
        elif time.monotonic() - self.disconnected_at > LONG_OUTAGE_SECONDS:
            self.notice("long-outage")
        time.sleep(self.me.settings["back_off_seconds"] or RETRY_SECONDS)


if __name__ == "__main__":
    Worker().run()
