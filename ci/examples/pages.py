"""Runs the commands of each page in order, in a directory with the files that the page shows.

A command must exit with the code of its trailing comment, such as `# exits with 1`, or with 0 if it has none. Commands
run as written, because a shorter run can miss a violation or test too little.
"""

import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import hosts

ROOT = Path(__file__).resolve().parents[2]
BIN = hosts.HOME / "bin"
VALID, INVALID, UNKNOWN = 0, 1, 2
# A run on real nodes can miss a violation or test too little by chance.
MAX_TRIES = 3
SAMPLE = "stormglass run raft-kv --nodes 3 --faults none --rate 100 --time-limit 1s"
STALE_READ = (
    "stormglass run raft-kv --backend simulated --seed 1 --time-limit 10s --rate 100"
    " --faults partition:primaries --bug raft.leader-reads-locally"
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


def blocks(page: Path) -> list[tuple[str, str]]:
    return re.findall(r"^```(\w*)\n(.*?)^```", page.read_text(), re.DOTALL | re.MULTILINE)


def commands(script: str) -> Iterator[tuple[str, int]]:
    """Yields each command with the exit code that the page shows."""
    for line in script.replace("\\\n", " ").splitlines():
        shown = re.search(r"\s#.*\bexits with (\d+)", line)
        line = re.sub(r"\s+#.*", "", line)
        # ci/engines/run submits suites to Kubernetes.
        needs_cluster = "--on kubernetes" in line and "--print" not in line
        if line.startswith(("stormglass ", "source <(stormglass ", "cd ")) and not needs_cluster:
            yield line, int(shown[1]) if shown else VALID


def adapted(line: str) -> str:
    """Supplies the servers and the engine that a command assumes, and ends `serve` once it answers."""
    line = re.sub(r"/opt/(\w+-[\d.]+)/", r"$STORMGLASS_SERVERS/\1/bin/", line)
    if line.startswith("stormglass serve"):
        line += " & curl -sf --retry 30 --retry-delay 1 --retry-connrefused localhost:7878 || exit 9; kill $!"
    if "--backend docker" in line or line.startswith("stormglass clean") and "--endpoint" not in line:
        line = f"ci/docker {line}"
    return line


def exit_code(line: str, folder: Path, expected: int) -> int:
    done = subprocess.run(
        ["timeout", "600", "bash", "-c", line], cwd=folder, capture_output=True, text=True, check=False
    )
    if done.returncode != expected:
        print(f"{line}\nexit code {done.returncode}, not {expected}\n{done.stdout[-1500:]}{done.stderr[-1500:]}")
    return done.returncode


def succeeds(line: str, folder: Path, expected: int) -> bool:
    """Repeats a real run that found nothing, but never one with an unexpected violation or a failure."""
    is_real_run = line.startswith("stormglass run ") and "--backend simulated" not in line
    by_chance = {VALID: (UNKNOWN,), INVALID: (VALID, UNKNOWN)}.get(expected, ())
    for _ in range(MAX_TRIES if is_real_run else 1):
        with hosts.serving(line):
            if any(exit_code(make, folder, 0) for name, make in ASSUMED.items() if name in line):
                return False
            code = exit_code(adapted(line), folder, expected)
        if code not in by_chance:
            return code == expected
    return False


def run_page(page: Path, folder: Path) -> Iterator[bool]:
    shutil.copytree(ROOT / "ci/examples/files", folder, dirs_exist_ok=True)
    shutil.copy(hosts.HOME / "ca.pem", folder)
    for name in ("ci", "examples", "targets"):
        (folder / name).symlink_to(ROOT / name)
    (folder / "target").mkdir()
    (folder / "target/servers").symlink_to(os.environ["STORMGLASS_SERVERS"])
    for language, text in blocks(page):
        if named := re.match(r"(?:#|//) ([\w/-]+\.\w+)\n", text):
            (folder / named[1]).parent.mkdir(parents=True, exist_ok=True)
            (folder / named[1]).write_text(text)
        for line, expected in commands(text) if language == "sh" else ():
            if line.startswith("cd "):
                folder /= line.removeprefix("cd ")
                continue
            passed = succeeds(line, folder, expected)
            print("ok    " if passed else "FAILED", f"{page.name}: {line}", flush=True)
            yield passed


def main() -> int:
    if "STORMGLASS_ISOLATED" not in os.environ:
        sys.exit("examples: start ci/examples/run, which keeps the commands away from real hosts")
    hosts.prepare()
    BIN.mkdir()
    (BIN / "stormglass").symlink_to(os.environ["STORMGLASS"])
    os.environ.update(PATH=f"{BIN}:{os.environ['PATH']}", NODE_PATH=f"{ROOT}/ci/linters/node_modules")
    os.environ.update(REDIS_PASSWORD=hosts.PASSWORD, STAGING_PASSWORD=hosts.PASSWORD, PYTHONDONTWRITEBYTECODE="1")
    os.environ.update(ETCDCTL_ENDPOINTS=f"{hosts.ETCD}:2379")
    results: list[bool] = []
    for page in [ROOT / name for name in sys.argv[1:]] or [ROOT / "README.md", *sorted(ROOT.glob("docs/**/*.md"))]:
        with tempfile.TemporaryDirectory(dir=hosts.HOME) as folder:
            results += run_page(page, Path(folder))
    print(f"examples: {sum(results)} of {len(results)} commands passed")
    return 0 if results and all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
