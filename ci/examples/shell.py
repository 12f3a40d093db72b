"""Runs the samples of one page in one Bash, as a reader would type them."""

import os
import shlex
import shutil
import subprocess
import tempfile
from pathlib import Path

from manual import ROOT, Command, File, PageError, Script

LIMIT_SECONDS = 900
# `serve` runs until Ctrl-C.
INTERRUPT = "timeout --preserve-status --signal INT 3 "


def environment(binary: Path, folder: Path) -> dict[str, str]:
    """Puts the binary on PATH as `stormglass`, because it repeats its own name in the commands that it prints."""
    (folder / "bin").mkdir()
    (folder / "bin/stormglass").symlink_to(binary)
    variables = dict(os.environ)
    for name in ("GITHUB_ACTIONS", "GITHUB_STEP_SUMMARY", "CLICOLOR_FORCE"):
        variables.pop(name, None)
    variables.update(PATH=f"{folder}/bin:{os.environ['PATH']}", COLUMNS="80", PYTHONDONTWRITEBYTECODE="1")
    return variables


def writing(file: File) -> str:
    name = shlex.quote(file.name)
    return f'mkdir -p "$(dirname {name})" && printf %s {shlex.quote(file.text)} >{name}\n'


def running(command: Command, record: Path) -> str:
    """Returns Bash code that stores the command's output, and stops at an unexpected exit code."""
    prefix = INTERRUPT if command.text.startswith("stormglass serve") else ""
    path = shlex.quote(str(record))
    return (
        f"{{ {prefix}{command.text}\n}} >{path}.out 2>{path}.err\n"
        f"echo $? >{path}.code\n"
        f'[ "$(<{path}.code)" = {command.exit_code} ] || exit\n'
    )


def output_of(command: Command, record: Path) -> str:
    def stored(suffix: str) -> str:
        file = record.with_suffix(suffix)
        return file.read_text(errors="replace") if file.exists() else ""

    code = stored(".code").strip()
    if code != str(command.exit_code):
        problem = f"exited with {code}, not {command.exit_code}" if code else "did not finish"
        raise PageError(f"this command {problem}:\n{command.text}\n{stored('.out')[-2000:]}{stored('.err')[-2000:]}")
    return stored(".out")


def run(steps: list[Script | File], binary: Path, directory: Path) -> list[str]:
    """Returns the output of each script's last command. `directory` must be empty, and keeps what they wrote."""
    shutil.copytree(ROOT / "examples", directory / "examples", ignore=shutil.ignore_patterns("target", "runs"))
    with tempfile.TemporaryDirectory(prefix="samples-") as name:
        folder = Path(name)
        # A sample may start a server in the background.
        program = "trap 'jobs -p | xargs -r kill' EXIT\n"
        scripts: list[list[tuple[Command, Path]]] = []
        for position, step in enumerate(steps):
            if isinstance(step, File):
                program += writing(step)
                continue
            records = [(command, folder / f"{position}-{index}") for index, command in enumerate(step.commands)]
            program += "".join(running(command, record) for command, record in records)
            scripts.append(records)
        (folder / "page.sh").write_text(program)
        subprocess.run(
            ["timeout", "--kill-after", "30", str(LIMIT_SECONDS), "bash", folder / "page.sh"],
            cwd=directory,
            env=environment(binary, folder),
            stdin=subprocess.DEVNULL,
            check=False,
        )
        printed = [[output_of(command, record) for command, record in records] for records in scripts]
    return [texts[-1].replace(str(directory), "/home/you") for texts in printed]
