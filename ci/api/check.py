"""Checks that every item exported by a released tree is still usable in another tree.

Usage: check.py RELEASED_TREE NEW_TREE

`cargo semver-checks` does not follow re-exports into other crates, which is how moved items keep
their paths. This script lets the compiler decide instead. It writes into both trees: give it copies.
"""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

from probes import Crate

# The compiler reports errors phase by phase, so one round does not find every failing line.
MAX_ROUNDS = 8


def generate(tree: Path) -> list[str]:
    # Rustdoc's JSON output is not stable yet.
    flags = {"RUSTC_BOOTSTRAP": "1", "RUSTDOCFLAGS": "-Z unstable-options --output-format json"}
    command = ["cargo", "doc", "--quiet", "--workspace", "--lib", "--no-deps"]
    subprocess.run(command, cwd=tree, env=os.environ | flags, check=True)
    docs = tree / os.environ.get("CARGO_TARGET_DIR", "target") / "doc"
    public: dict[str, str] = {}
    crates = [Crate(json.loads(path.read_text()), public) for path in sorted(docs.glob("*.json"))]
    return list(dict.fromkeys(probe for crate in crates for probe in crate.probes()))


def failures(tree: Path, probes: list[str]) -> dict[str, str]:
    """Returns the probes that do not compile in a tree, each with its error."""
    for crate in ("ci", "targets/serving"):
        subprocess.run(["cargo", "add", "-q", "--dev", "-p", "harness", "--path", crate], cwd=tree, check=True)
    command = ["cargo", "check", "-q", "-p", "harness", "--test", "api", "--message-format", "short"]
    failed: dict[str, str] = {}
    for _ in range(MAX_ROUNDS):
        probes = [probe for probe in probes if probe not in failed]
        modules = "".join(f"mod m{n} {{ {probe} }}\n" for n, probe in enumerate(probes))
        (tree / "harness/tests/api.rs").write_text(f"#![allow(warnings, unsafe_op_in_unsafe_fn)] {modules}")
        result = subprocess.run(command, cwd=tree, capture_output=True, text=True, check=False)
        if result.returncode == 0:
            return failed
        errors = re.findall(r"tests/api\.rs:(\d+):\d+: (error.*)", result.stderr)
        if not errors:
            break
        failed |= {probes[int(line) - 1]: error for line, error in errors}
    sys.exit(result.stderr)


def main(released: Path, new: Path) -> int:
    probes = generate(released)
    # For example, a signature with a type that the release does not export.
    unusable = failures(released, probes)
    broken = failures(new, [probe for probe in probes if probe not in unusable])
    for probe, error in broken.items():
        print(f"{error}\n    {probe[:200]}")
    print(f"{len(probes)} probes: {len(broken)} broken, {len(unusable)} do not compile against the release")
    return 1 if broken or not probes else 0


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    sys.exit(main(Path(sys.argv[1]), Path(sys.argv[2])))
