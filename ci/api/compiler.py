"""Type-checks probes against libraries that Cargo has already built."""

import json
import subprocess
import sys
import tempfile
from collections.abc import Iterable
from pathlib import Path

from syntax import Json


def nameable_packages(tree: Path) -> set[str]:
    """Returns the ids of the workspace's packages, and of those whose types they can export."""
    command = ["cargo", "metadata", "--locked", "--format-version", "1", "--filter-platform", "host-tuple"]
    metadata = json.loads(subprocess.check_output(command, cwd=tree))
    members = set(metadata["workspace_members"])
    dependencies = (dep for node in metadata["resolve"]["nodes"] if node["id"] in members for dep in node["deps"])
    return members | {dep["pkg"] for dep in dependencies if any(kind["kind"] is None for kind in dep["dep_kinds"])}


class Compiler:
    """`messages` are the lines that a build of `tree` printed with `--message-format json`."""

    def __init__(self, tree: Path, messages: Iterable[str]) -> None:
        artifacts = [message for message in map(json.loads, messages) if message["reason"] == "compiler-artifact"]
        libraries = [it for it in artifacts if it["target"]["kind"] == ["lib"] and not it["profile"]["test"]]
        packages = nameable_packages(tree)
        # A build script may have its own copy of a library, with fewer features.
        libraries.sort(key=lambda library: len(library["features"]))
        files = {it["target"]["name"]: it["filenames"][-1] for it in libraries if it["package_id"] in packages}
        directories = {Path(file).parent for artifact in artifacts for file in artifact["filenames"]}
        self.tree = tree
        self.arguments = [f"--extern={name}={file}" for name, file in files.items()]
        self.arguments += [f"-Ldependency={directory}" for directory in directories if directory.name == "out"]

    def errors(self, probes: list[str]) -> dict[str, str]:
        """Returns probes that do not compile, each with its error. One such probe can hide others."""
        with tempfile.TemporaryDirectory() as directory:
            source = Path(directory, "probes.rs")
            source.write_text("".join(f"mod m{number} {{ {probe} }}\n" for number, probe in enumerate(probes)))
            options = ["--edition=2024", "--crate-type=lib", "--emit=metadata", "--error-format=json"]
            command = ["rustc", *options, "--cap-lints=allow", f"--out-dir={directory}", *self.arguments, str(source)]
            result = subprocess.run(command, cwd=self.tree, capture_output=True, text=True, check=False)
        diagnostics: list[Json] = [json.loads(line) for line in result.stderr.splitlines() if line.startswith("{")]
        errors = {
            probes[span["line_start"] - 1]: diagnostic["message"]
            for diagnostic in diagnostics
            for span in diagnostic["spans"]
            if diagnostic["level"] == "error" and span["is_primary"] and span["file_name"] == str(source)
        }
        if result.returncode != 0 and not errors:
            sys.exit(result.stderr)
        return errors
