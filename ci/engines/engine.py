"""Starts servers, awaits conditions and runs the tests of an engine, inside ci/engines/isolate."""

import os
import subprocess
import sys
import time
import traceback
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TypeVar

if "STORMGLASS_ISOLATED" not in os.environ:
    sys.exit("engines run only in private namespaces; use ci/engines/run")

T = TypeVar("T")
REPOSITORY = Path(__file__).resolve().parents[2]
SCRATCH = Path.home()
_servers: dict[str, subprocess.Popen[bytes]] = {}


def run(*command: str | Path, stdin: str = "", code: int | None = 0, timeout: float = 300) -> str:
    """Returns the command's standard output. Fails unless it exits with `code`; None accepts any."""
    done = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=timeout, check=False)
    assert code in (None, done.returncode), f"{command} exited with {done.returncode}:\n{done.stdout}{done.stderr}"
    return done.stdout


def start(name: str, *command: str | Path) -> int:
    """Starts a server that runs until the namespace ends, and returns its pid."""
    with (SCRATCH / f"{name}.log").open("wb") as log:
        _servers[name] = subprocess.Popen(command, cwd=SCRATCH, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
    return _servers[name].pid


def wait_for(what: str, condition: Callable[[], T | None], timeout: float = 300) -> T:
    """Returns the first true value of `condition`. Fails at once if a server has exited."""
    deadline = time.monotonic() + timeout
    while not (value := condition()):
        for name, server in _servers.items():
            assert server.poll() is None, f"{name} exited:\n{(SCRATCH / f'{name}.log').read_text()[-3000:]}"
        assert time.monotonic() < deadline, f"waited {timeout} s for {what}"
        time.sleep(0.3)
    return value


def run_tests(tests: Sequence[Callable[[T], None]], set_up: Callable[[], T], filters: Sequence[str]) -> int:
    """Runs the tests whose names match, each on a new result of `set_up`, and returns the exit code."""
    chosen = [test for test in tests if not filters or any(part in test.__name__ for part in filters)]
    failed = 0
    for test in chosen:
        began, result = time.monotonic(), "ok"
        try:
            test(set_up())
        except Exception:  # noqa: BLE001
            traceback.print_exc()
            failed, result = failed + 1, "FAILED"
        print(f"{result:6} {test.__name__} ({time.monotonic() - began:.0f} s)")
    print(f"{len(chosen) - failed} passed, {failed} failed")
    return int(failed > 0 or not chosen)
