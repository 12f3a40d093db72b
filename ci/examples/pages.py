"""Runs the commands of each page in order, in a directory with the files that the page shows.

A command must exit with the code of its trailing comment, such as `# exits with 1`, or with 0 if it has none. Commands
run as written and only once, as a reader runs them. A block with output runs completely, and must show its verdict.
Of the other blocks, only the `stormglass` commands run, with the servers and files that they assume.

The argument is one page, or `--list`, which prints the pages that have such commands.
"""

import os
import re
import shutil
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

import hosts
import manual
import outputs
import shell
from manual import ROOT, Command, File, Output, PageError, Script

SAMPLE = "stormglass run raft-kv --nodes 3 --faults none --rate 100 --time-limit 1s"
STALE_READ = (
    "stormglass run raft-kv --backend simulated --seed 1 --time-limit 10s --rate 100"
    " --faults partition@primaries --bug raft.leader-reads-locally"
)
# The user's own files that the examples assume, by the text that refers to them.
ASSUMED = {
    "counterexample.jsonl": f"{STALE_READ}; test -e runs/latest/counterexample.jsonl",
    "runs/latest": f"test -e runs/latest || {SAMPLE}",
    "stormglass serve": SAMPLE,
    "/var/lib/prometheus": "mount -t tmpfs tmpfs /var/lib/prometheus && mkdir /var/lib/prometheus/node-exporter",
    "runs/suite-night": "stormglass suite night.toml",
    "last-night": "stormglass suite night.toml --out earlier && stormglass merge earlier --out last-night",
}


def is_runnable(line: str) -> bool:
    # ci/engines/run submits suites to Kubernetes.
    needs_cluster = "--on kubernetes" in line and "--print" not in line
    return line.startswith(("stormglass ", "source <(stormglass ", "cd ")) and not needs_cluster


def adapted(line: str) -> str:
    """Supplies the servers and the engine that a command assumes, and ends `serve` once it answers."""
    line = re.sub(r"/opt/(\w+-[\d.]+)/", r"$STORMGLASS_SERVERS/\1/bin/", line)
    if line.startswith("stormglass serve"):
        line = f"({line} & curl -sf --retry 30 --retry-delay 1 --retry-connrefused localhost:7878 || exit 9; kill $!)"
    if "--backend docker" in line or line.startswith("stormglass clean") and "--endpoint" not in line:
        line = f"ci/docker {line}"
    return line


def run_example(bash: shell.Shell, command: Command) -> None:
    line = re.sub(r"\s+#.*", "", command.text.replace("\\\n", " "))
    with hosts.serving(line):
        for name, make in ASSUMED.items():
            if name in line:
                bash.run(Command(make, exit_code=0))
        bash.run(Command(adapted(line), command.exit_code))


def run_sample(bash: shell.Shell, command: Command, shown: Output | None) -> None:
    """Compares only the verdict. ci/samples compares all of an exact output, without the page's other commands."""
    engine = "ci/docker " if "--backend docker" in command.text else ""
    actual = bash.run(Command(engine + command.text, command.exit_code))
    if shown and (missing := outputs.missing_verdicts(shown.text, actual)):
        raise PageError(f"the output lacks {', '.join(missing)}, which line {shown.line} shows:\n{actual}")


def run_page(page: Path, folder: Path) -> Iterator[bool]:
    shutil.copytree(ROOT / "ci/examples/files", folder, dirs_exist_ok=True)
    shutil.copy(hosts.HOME / "ca.pem", folder)
    for name in ("ci", "targets"):
        (folder / name).symlink_to(ROOT / name)
    (folder / "target").mkdir()
    (folder / "target/servers").symlink_to(os.environ["STORMGLASS_SERVERS"])
    with shell.started(Path(os.environ["STORMGLASS"]), folder) as bash:
        for step in manual.steps(page.read_text()):
            if isinstance(step, File):
                bash.write(step)
                continue
            for command in step.commands:
                began = time.monotonic()
                problem = ""
                try:
                    if step.output:
                        run_sample(bash, command, step.output if command is step.commands[-1] else None)
                    elif is_runnable(command.text):
                        run_example(bash, command)
                    else:
                        continue
                except PageError as error:
                    problem = f"\n{error}"
                result = "FAILED" if problem else "ok"
                seconds = time.monotonic() - began
                # One write, because other pages print at the same time.
                sys.stdout.write(f"{result:6} {seconds:3.0f} s  {page.relative_to(ROOT)}: {command.text}{problem}\n")
                sys.stdout.flush()
                yield not problem
                if bash.is_stuck:
                    return


def count_commands(page: Path) -> int:
    scripts = [step for step in manual.steps(page.read_text()) if isinstance(step, Script)]
    return sum(bool(script.output) or is_runnable(it.text) for script in scripts for it in script.commands)


def list_pages() -> None:
    """Begins with the longest pages, so that none runs alone at the end."""
    counts = {page: count_commands(page) for page in manual.pages()}
    for page in sorted(counts, key=lambda page: -counts[page]):
        if counts[page]:
            print(page.relative_to(ROOT))


def main() -> int:
    [argument] = sys.argv[1:]
    if argument == "--list":
        list_pages()
        return 0
    if "STORMGLASS_ISOLATED" not in os.environ:
        sys.exit("examples: start ci/examples/run, which keeps the commands away from real hosts")
    hosts.prepare()
    os.environ.update(NODE_PATH=f"{ROOT}/ci/linters/node_modules")
    os.environ.update(REDIS_PASSWORD=hosts.PASSWORD, STAGING_PASSWORD=hosts.PASSWORD)
    os.environ.update(ETCDCTL_ENDPOINTS=f"{hosts.ETCD}:2379")
    with tempfile.TemporaryDirectory(dir=hosts.HOME) as folder:
        results = list(run_page(ROOT / argument, Path(folder)))
    print(f"examples: {argument}: {sum(results)} of {len(results)} commands passed")
    return 0 if results and all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
