"""Processes and connection faults on loopback, for the scripts that repeat a bug."""

from __future__ import annotations

import atexit
import contextlib
import os
import select
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, NoReturn

HOST = "127.0.0.1"
SHOWN = 10
IDLE_SECONDS = 600


def finish(*, is_shown: bool) -> NoReturn:
    print("the bug has shown" if is_shown else "the bug has not shown")
    sys.exit(SHOWN if is_shown else 0)


def within(seconds: float, condition: Callable[[], bool]) -> bool:
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        if condition():
            return True
        time.sleep(0.05)
    return False


def free_port() -> int:
    with socket.create_server((HOST, 0)) as listener:
        return int(listener.getsockname()[1])


def directory(owner: str | None = None) -> str:
    path = tempfile.mkdtemp(prefix="stormglass-bug-")
    atexit.register(shutil.rmtree, path, ignore_errors=True)
    if owner:
        shutil.chown(path, owner)
    return path


def greeting(port: int) -> dict[str, Any]:
    """Returns the argument with which a script creates the client of its case."""
    return {"home": "n1", "address": f"{HOST}:{port}", "nodes": [], "options": {}, "op_timeout_ms": 5000}


class Process:
    """A process group, which is killed when the script ends. It is ready once it has logged `ready`."""

    def __init__(self, command: list[str], ready: str = "", user: str | None = None) -> None:
        self.command = command
        self.ready = ready
        self.user = user
        self.log = Path(directory()) / "log"
        atexit.register(self.kill)
        self.start()

    def start(self) -> None:
        with self.log.open("w") as log:
            self.child = subprocess.Popen(
                self.command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, user=self.user, start_new_session=True
            )
        self.expect(self.ready)

    def logs(self, text: str, seconds: float) -> bool:
        return within(seconds, lambda: text in self.log.read_text())

    def expect(self, text: str) -> None:
        if not self.logs(text, seconds=180):
            sys.exit(f"{self.command} has not logged {text!r}")

    def pause(self) -> None:
        os.killpg(self.child.pid, signal.SIGSTOP)

    def resume(self) -> None:
        os.killpg(self.child.pid, signal.SIGCONT)

    def kill(self, how: signal.Signals = signal.SIGKILL) -> None:
        if self.child.returncode is None:
            os.killpg(self.child.pid, how)
            self.child.wait(timeout=60)
            print(f"The log of {self.command} ends with:\n{self.log.read_text()[-3000:]}")


def redis(port: int) -> Process:
    storage = ["--dir", directory(), "--appendonly", "yes", "--appendfsync", "always"]
    return Process(["redis-server", "--bind", HOST, "--port", str(port), *storage], ready="Ready to accept")


def postgres(port: int) -> Process:
    programs = max(Path("/usr/lib/postgresql").glob("*/bin"))
    user = "nobody" if os.getuid() == 0 else None
    data = directory(user)
    subprocess.run([programs / "initdb", "--no-sync", "--username=postgres", data], user=user, check=True, timeout=180)
    command = [f"{programs}/postgres", "-D", data, "-h", HOST, "-p", str(port), "-k", ""]
    server = Process(command, ready="ready to accept", user=user)
    # SIGKILL would leave its shared memory behind.
    atexit.register(server.kill, signal.SIGQUIT)
    return server


class Relay:
    """Forwards TCP connections to a port."""

    def __init__(self, server_port: int) -> None:
        #: The next request or answer with these bytes is dropped, and its connection is closed.
        self.cut_at: bytes | None = None
        self.server_port = server_port
        self.listener = socket.create_server((HOST, 0))
        self.port: int = self.listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self) -> None:
        for client, _address in iter(self.listener.accept, None):
            threading.Thread(target=self._forward, args=[client], daemon=True).start()

    def _forward(self, client: socket.socket) -> None:
        with contextlib.suppress(OSError), client, socket.create_connection((HOST, self.server_port)) as server:
            peers = {client: server, server: client}
            while senders := select.select(peers, [], [], IDLE_SECONDS)[0]:
                sender = senders[0]
                chunk = sender.recv(65536)
                if not chunk or self._cuts(chunk):
                    return
                peers[sender].sendall(chunk)

    def _cuts(self, chunk: bytes) -> bool:
        if self.cut_at is None or self.cut_at not in chunk:
            return False
        self.cut_at = None
        return True
