"""Runs the commands of one page in one Bash, as a reader would type them."""

import contextlib
import os
import select
import shlex
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from manual import ROOT, Command, File, PageError

LIMIT_SECONDS = 900
BAD_INPUT = 254
# `serve` runs until Ctrl-C.
INTERRUPT = "timeout --preserve-status --signal INT 3 "


@dataclass
class Shell:
    bash: subprocess.Popen[str]
    scratch: Path
    count: int = 0
    is_stuck: bool = False
    """A command did not finish, so no further one can run."""

    def write(self, file: File) -> None:
        # An earlier command may have changed the directory.
        path = Path(f"/proc/{self.bash.pid}/cwd", file.name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(file.applied_to(path.read_text() if path.exists() else ""))

    def run(self, command: Command) -> str:
        """Returns the standard output, or the error of a refusal. Raises `PageError` at an unexpected exit code."""
        assert self.bash.stdin and self.bash.stdout
        self.count += 1
        out = self.scratch / f"{self.count}.out"
        err = self.scratch / f"{self.count}.err"
        prefix = INTERRUPT if command.text.startswith("stormglass serve") else ""
        streams = f"</dev/null >{shlex.quote(str(out))} 2>{shlex.quote(str(err))}"
        print(f"{{ {prefix}{command.text}\n}} {streams}; echo $?", file=self.bash.stdin, flush=True)
        answered, _, _ = select.select([self.bash.stdout], [], [], LIMIT_SECONDS)
        code = self.bash.stdout.readline().strip() if answered else ""
        self.is_stuck = not code
        printed = out.read_text(errors="replace")
        if code != str(command.exit_code):
            problem = f"exited with {code}, not {command.exit_code}" if code else "did not finish"
            ending = printed[-1500:] + err.read_text(errors="replace")[-1500:]
            raise PageError(f"this command {problem}:\n{command.text}\n{ending}")
        return printed or (err.read_text(errors="replace") if command.exit_code == BAD_INPUT else "")


def environment(binary: Path, scratch: Path) -> dict[str, str]:
    """Puts the binary on PATH as `stormglass`, because it repeats its own name in the commands that it prints."""
    (scratch / "bin").mkdir()
    (scratch / "bin/stormglass").symlink_to(binary)
    variables = dict(os.environ)
    for name in ("GITHUB_ACTIONS", "GITHUB_STEP_SUMMARY", "CLICOLOR_FORCE"):
        variables.pop(name, None)
    variables.update(PATH=f"{scratch}/bin:{os.environ['PATH']}", COLUMNS="80", PYTHONDONTWRITEBYTECODE="1")
    # This takes the place of the wheel, which needs a release build.
    variables.update(PYTHONPATH=str(ROOT / "harness/testing/python"), PYTEST_PLUGINS="pytest_stormglass.plugin")
    variables.update(STORMGLASS=str(binary))
    return variables


@contextlib.contextmanager
def started(binary: Path, directory: Path) -> Iterator[Shell]:
    """Copies examples/ into `directory`, and starts Bash there."""
    generated = shutil.ignore_patterns("target", "runs", "node_modules")
    shutil.copytree(ROOT / "examples", directory / "examples", ignore=generated)
    with (
        tempfile.TemporaryDirectory(prefix="samples-") as scratch,
        subprocess.Popen(
            ["bash"],
            cwd=directory,
            env=environment(binary, Path(scratch)),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            start_new_session=True,
        ) as bash,
    ):
        try:
            yield Shell(bash, Path(scratch))
        finally:
            # This also ends the servers that a page started in the background.
            os.killpg(bash.pid, signal.SIGTERM)
