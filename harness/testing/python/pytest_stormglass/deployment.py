"""The start, the tests and the stop of one system."""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from pathlib import Path

from .link import Json, Link, Request, StormglassError

__tracebackhide__ = True

PROTOCOL = 1
# These guard against a process that hangs. Stormglass has its own limits for recovery and checks.
ABORT_SECONDS = 60
END_SECONDS = 900


class Deployment:
    def __init__(self, arguments: Sequence[str], directory: Path, watch: Sequence[int] = ()) -> None:
        self.link = Link(arguments, directory)
        #: The faults of this test whose blocks an exception has left, each with that exception.
        self.aborted: dict[int, BaseException] = {}
        #: The blocks that this test has created and not entered, each with the message for that.
        self.unused_blocks: dict[object, str] = {}
        #: The block of `each_call` that this run of the test has entered.
        self.block: object = None
        #: Whether a test is between its first trial and its last one.
        self.is_repeating = False
        self.nodes: list[str] = []
        #: Whether a fault was injected since the last `settle`.
        self.is_disturbed = False
        self._start = self.link.send("start", protocol=PROTOCOL, watch=watch)
        self._begin: Request | None = None
        self._end: Request | None = None
        self._needs_stop = False

    def await_start(self) -> None:
        """Each test that shares the deployment gets the same answer, even if the first one has timed out."""
        self.nodes = self._start.wait()["nodes"]
        self._needs_stop = True

    def begin(self, name: str) -> None:
        self._finish_interrupted_test()
        self.aborted.clear()
        self.unused_blocks.clear()
        self.link.complaints.clear()
        self.block = None
        self._begin = self.link.send("begin", name=name)
        self._begin.wait()

    def _finish_interrupted_test(self) -> None:
        """A timeout can interrupt `begin` or `end`. It has failed that test, so the outcome is not needed."""
        with contextlib.suppress(StormglassError):
            if self._begin:
                self._begin.wait(END_SECONDS)
                self.end(None, stop=False)
            elif self._end:
                self._end.wait(END_SECONDS)

    def settle(self) -> None:
        """Protects a test that does not `begin` from a fault that a timeout or a teardown has left."""
        self._finish_interrupted_test()
        self.discard_faults()
        self.is_disturbed = False
        # The test of the fault has reported a server that does not recover.
        with contextlib.suppress(StormglassError):
            self.link.send("recover").wait(END_SECONDS)

    def discard_faults(self) -> None:
        """A fault that has met no traffic must not fail a skipped test. The second call takes that complaint."""
        try:
            self.link.send("heal", aborted=True).wait(END_SECONDS)
            self.link.send("heal").wait(END_SECONDS)
        except StormglassError as error:
            error.expect()

    def end(self, failure: Json | None, *, stop: bool, is_skipped: bool = False) -> Json:
        complaints = self.link.complaints.copy()
        expected = [number for number, request in complaints.items() if is_skipped or request.has_expected_error()]
        self._end = self.link.send("end", failure=failure, stop=stop, expected=expected)
        self._begin = None
        self._needs_stop = not stop
        try:
            return self._end.wait(END_SECONDS)
        except StormglassError:
            # The test reports that the process is gone or hangs, and `stop` would only repeat it.
            self._needs_stop = False
            raise

    def abandon(self) -> None:
        """After Ctrl-C, fixtures must be able to clean up, and the user does not want to wait for a check."""
        if self._needs_stop:
            self._needs_stop = False
            with contextlib.suppress(StormglassError):
                self.link.send("heal", aborted=True).wait(ABORT_SECONDS)

    def stop(self) -> Json | None:
        """Returns the outcome, unless the run has ended in another way."""
        try:
            return self.link.send("stop").wait(END_SECONDS) if self._needs_stop else None
        finally:
            self._needs_stop = False
            self.link.close()
