"""Generates and stores the probes of a release.

Usage: pin.py COMMIT TREE, where TREE is a copy of that commit.
"""

import json
import os
import subprocess
import sys
from pathlib import Path

import stored
from compiler import Compiler
from probes import offered_probes
from syntax import Json

# Later releases do not offer their hidden items.
OFFER_HIDDEN_ITEMS = {"2a1217b", "3f281a2"}
# The compiler reports errors phase by phase, so one round does not find every failing probe.
MAX_ROUNDS = 8


def build(commit: str, tree: Path) -> tuple[list[Json], Compiler]:
    """Returns the documentation of each library, and a compiler for their users."""
    # Rustdoc's JSON output is not stable yet.
    flags = "-Z unstable-options --output-format json" + " --document-hidden-items" * (commit in OFFER_HIDDEN_ITEMS)
    environment = os.environ | {"RUSTC_BOOTSTRAP": "1", "RUSTDOCFLAGS": flags}

    def cargo(*arguments: str) -> list[str]:
        command = ["cargo", *arguments, "--quiet", "--workspace", "--lib", "--locked", "--message-format", "json"]
        return subprocess.check_output(command, cwd=tree, env=environment, text=True).splitlines()

    compiler = Compiler(tree, cargo("check"))
    cargo("doc", "--no-deps")
    docs = (tree / environment.get("CARGO_TARGET_DIR", "target") / "doc").glob("*.json")
    return [json.loads(path.read_text()) for path in sorted(docs)], compiler


def usable_probes(docs: list[Json], compiler: Compiler) -> list[str]:
    """Leaves out what no user could write, such as a signature with a type that is not exported."""
    probes = offered_probes(docs)
    for _ in range(MAX_ROUNDS):
        errors = compiler.errors(probes)
        if not errors:
            return probes
        for probe, error in errors.items():
            print(f"left out: {error}\n    {probe[:300]}")
        probes = [probe for probe in probes if probe not in errors]
    sys.exit(f"the probes still have errors after {MAX_ROUNDS} rounds")


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    stored.store(sys.argv[1], usable_probes(*build(sys.argv[1], Path(sys.argv[2]))))
