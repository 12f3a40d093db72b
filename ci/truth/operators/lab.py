"""The ports and processes of one case."""

import os
import shutil
import signal
import socket
import subprocess
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

from operators.case import HOST

WAIT_SECONDS = 120
POLL_SECONDS = 0.05
# The kernel kills the child when the thread that started it ends, even if the driver gets SIGKILL.
TIED_TO_DRIVER = ["setpriv", "--pdeathsig", "KILL"]


class StagingError(Exception):
    """The case could not be staged, which says nothing about Stormglass."""


class Process:
    def __init__(self, words: list[str], folder: Path, port: int) -> None:
        self.words = words
        self.folder = folder
        self.port = port
        self.start()

    @property
    def address(self) -> str:
        return f"{HOST}:{self.port}"

    @property
    def is_running(self) -> bool:
        return self.child.poll() is None and not self.is_frozen

    def start(self) -> None:
        self.is_frozen = False
        with (self.folder / "log.txt").open("a") as log:
            self.child: subprocess.Popen[bytes] = subprocess.Popen(
                TIED_TO_DRIVER + self.words, cwd=self.folder, stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )

    def kill(self) -> None:
        self.child.kill()
        self.child.wait()

    def freeze(self) -> None:
        self.child.send_signal(signal.SIGSTOP)
        self.is_frozen = True

    def revive(self) -> None:
        if self.child.poll() is None:
            self.child.send_signal(signal.SIGCONT)
            self.is_frozen = False
        else:
            self.start()

    def remove_data(self) -> None:
        shutil.rmtree(self.folder / "data", ignore_errors=True)
        (self.folder / "dump.rdb").unlink(missing_ok=True)


class Lab:
    def __init__(self, folder: Path, cleanup: ExitStack) -> None:
        self.folder = folder
        self.cleanup = cleanup

    def port(self) -> int:
        """Reserves a port: the kernel gives a bound port to no other case, but a server can still listen on it."""
        holder = self.cleanup.enter_context(socket.socket())
        holder.bind((HOST, 0))
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        return int(holder.getsockname()[1])

    def start(self, name: str, words: list[str], port: int, config: str = "") -> Process:
        program = shutil.which(words[0], path=f"{os.environ['PATH']}:/usr/sbin")
        if not program:
            raise StagingError(f"{words[0]} is missing; run `ci/setup.sh --operators` and `ci/servers valkey-9`")
        folder = self.folder / f"{name}-{port}"
        folder.mkdir()
        (folder / "config").write_text(config + "\n")
        process = Process([program, *words[1:]], folder, port)
        self.cleanup.callback(process.remove_data)
        self.cleanup.callback(process.kill)
        return process


def until(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + WAIT_SECONDS
    cause = ""
    while time.monotonic() < deadline:
        try:
            if condition():
                return
        except Exception as error:  # noqa: BLE001 - Each library has its own errors for a server that is starting.
            cause = f" ({error!r})"
        time.sleep(POLL_SECONDS)
    raise StagingError(f"waited {WAIT_SECONDS} s for {what}{cause}")
