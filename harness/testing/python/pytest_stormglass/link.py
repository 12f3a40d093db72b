"""The process `stormglass drive` and its pipes; see harness/testing/PROTOCOL.md."""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import itertools
import json
import os
import shutil
import subprocess
import tempfile
import threading
import traceback
from collections.abc import Sequence
from concurrent import futures
from pathlib import Path
from types import FrameType
from typing import Any

from .catching import catches_exactly
from .environment import original_environment
from .program import installed_program

# pytest leaves out the frames of such a module, so an error points at the user's line.
__tracebackhide__ = True

Json = dict[str, Any]

MAX_REQUEST_BYTES = 1 << 20
MAX_STDERR_BYTES = 8000
# Removing the containers of a Compose project can take this long.
EXIT_SECONDS = 60
SIGNAL_SECONDS = 10


class StormglassError(Exception):
    """Stormglass has refused a call, or could not carry it out."""

    _is_expected = False

    def expect(self) -> None:
        """Keeps a fault that did not happen from failing the test, as `except StormglassError` does."""
        self._is_expected = True


class StormglassWarning(UserWarning):
    """A test may have tried less than it seems to."""


def find_program() -> str:
    named = os.environ.get("STORMGLASS")
    if named:
        found = shutil.which(named)
        problem = f"STORMGLASS is `{named}`, which is not an executable file; correct or unset the variable"
    else:
        found = installed_program()
        problem = "cannot find the program `stormglass`; install its wheel, add it to PATH, or set STORMGLASS"
    if not found:
        raise StormglassError(problem)
    return os.path.abspath(found)


class Request:
    """A request that was sent. Its answer can be awaited again after an interruption."""

    def __init__(self, operation: str) -> None:
        self._operation = operation
        self.answer: futures.Future[Json] = futures.Future()
        self.error: StormglassError | None = None
        self._callers: list[tuple[FrameType, int]] = []
        # Cancelling an asyncio task must not discard the answer.
        self.answer.set_running_or_notify_cancel()

    def wait(self, seconds: float | None = None) -> Json:
        futures.wait([self.answer], seconds)
        return self._result(seconds)

    async def wait_async(self, seconds: float | None = None) -> Json:
        answer = asyncio.wrap_future(self.answer)
        try:
            await asyncio.wait([answer], timeout=seconds)
        finally:
            # The loop may be closed when a late answer arrives.
            answer.cancel()
        return self._result(seconds)

    def _result(self, seconds: float | None) -> Json:
        if not self.answer.done():
            raise StormglassError(f"Stormglass did not answer `{self._operation}` within {seconds} s")
        answer = self.answer.result()
        if "error" in answer:
            self.error = StormglassError(answer["error"])
            self._callers = list(traceback.walk_stack(inspect.currentframe()))
            raise self.error
        result: Json = answer["result"]
        return result

    def has_expected_error(self) -> bool:
        if self.error is None:
            return False
        # The traceback ends where the error was caught, but `assertRaises` removes it.
        places = list(traceback.walk_tb(self.error.__traceback__)) or self._callers
        return self.error._is_expected or any(catches_exactly(frame, line, StormglassError) for frame, line in places)


class Link:
    """One process. Any thread may send requests, and one thread of its own reads the answers."""

    def __init__(self, arguments: Sequence[str], directory: Path) -> None:
        program = find_program()
        self._owner = os.getpid()
        self._numbers = itertools.count(1)
        self._lock = threading.RLock()
        self._unanswered: dict[int, Request] = {}
        #: The requests whose answers say that a fault did not happen, by the number of the complaint.
        self.complaints: dict[int, Request] = {}
        self._exit_reason: str | None = None
        # A pipe could fill, and pytest's own stderr would keep its caller waiting after a kill.
        self._stderr = tempfile.TemporaryFile()  # noqa: SIM115
        try:
            self._process = subprocess.Popen(
                [program, "drive", *arguments],
                cwd=directory,
                env=original_environment(),
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=self._stderr,
                start_new_session=True,
            )
        except (OSError, ValueError) as error:
            self._stderr.close()
            raise StormglassError(f"cannot start {program}: {error}") from None
        assert self._process.stdin and self._process.stdout
        self._input = self._process.stdin
        self._output = self._process.stdout
        self._reader = threading.Thread(target=self._read, name="stormglass", daemon=True)
        self._reader.start()

    def send(self, operation: str, **fields: object) -> Request:
        if os.getpid() != self._owner:
            raise StormglassError("a forked process cannot use `storm`; pass it the address instead")
        request = Request(operation)
        with self._lock:
            number = next(self._numbers)
            text = json.dumps({"id": number, "op": operation, **fields}, ensure_ascii=False)
            # A message can have lone surrogates, which Stormglass would not accept as JSON.
            line = f"{text}\n".encode(errors="replace")
            if len(line) >= MAX_REQUEST_BYTES:
                raise StormglassError(f"the arguments of `{operation}` have more than 1 MiB")
            if self._exit_reason:
                request.answer.set_result({"error": self._exit_reason})
                return request
            self._unanswered[number] = request
        # The buffer keeps lines whole. If the process has exited, the reader answers with the reason.
        with contextlib.suppress(OSError, ValueError):
            self._input.write(line)
            self._input.flush()
        return request

    def close(self) -> None:
        """Ends the run if it is still going, and waits until the process has cleaned up."""
        with self._lock:
            self._exit_reason = self._exit_reason or "the deployment has stopped; give the marker a wider `scope`"
        with contextlib.suppress(OSError):
            self._input.close()
        self._reader.join(EXIT_SECONDS)
        # Both do nothing after the exit.
        for send_signal in (self._process.terminate, self._process.kill):
            send_signal()
            self._reader.join(SIGNAL_SECONDS)

    def _read(self) -> None:
        with self._output, self._stderr:
            for line in self._output:
                self._deliver(line)
            reason = self._describe_exit(self._process.wait())
        with self._lock:
            self._exit_reason = self._exit_reason or reason
        for request in self._unanswered.values():
            request.answer.set_result({"error": reason})

    def _deliver(self, line: bytes) -> None:
        try:
            answer = json.loads(line)
            request = self._unanswered.pop(answer["id"])
        except (ValueError, KeyError, TypeError):
            # A wrapper script can print lines of its own.
            return
        if answer.get("complaint") is not None:
            self.complaints[answer["complaint"]] = request
        request.answer.set_result(answer)

    def _describe_exit(self, code: int) -> str:
        size = self._stderr.seek(0, os.SEEK_END)
        self._stderr.seek(max(0, size - MAX_STDERR_BYTES))
        output = self._stderr.read().decode(errors="replace")
        ending = f"was killed by signal {-code}" if code < 0 else f"exited with code {code}"
        return f"Stormglass {ending}\n{output}".strip()
