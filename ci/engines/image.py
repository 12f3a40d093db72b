"""Builds container images from this machine's programs, since the tests cannot reach a registry."""

import hashlib
import json
import re
import tarfile
import tempfile
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from engine import REPOSITORY, SCRATCH, run
from nodes import running

# Every Debian image has these.
PACKAGES = ("coreutils", "dash", "findutils", "grep", "gzip", "sed", "tar")


def import_on_nodes(archive: Path) -> None:
    for node in running:
        node.ctr("images", "import", archive)


def load_image(
    name: str, entrypoint: Sequence[str], files: Mapping[str, Path], importer: Callable[[Path], None] = import_on_nodes
) -> None:
    """Imports an image with basic tools, `files` (by their path in the image) and their shared libraries."""
    tools = re.findall(r"^(?:/usr)?/bin/.+", run("dpkg", "--listfiles", *PACKAGES), re.MULTILINE)
    contents = {f"/bin/{Path(tool).name}": Path(tool) for tool in tools} | dict(files)
    libraries = re.findall(r"(/\S+) \(0x", run("ldd", *contents.values(), code=None))
    contents |= {library: Path(library) for library in libraries}

    with tempfile.TemporaryDirectory(dir=SCRATCH) as temporary:
        folder = Path(temporary)
        with tarfile.open(folder / "layer.tar", "w", dereference=True) as layer:
            layer.add("/tmp", recursive=False)
            for inside, outside in contents.items():
                layer.add(outside, inside)
        digest = hashlib.sha256((folder / "layer.tar").read_bytes()).hexdigest()
        config = {
            "os": "linux",
            "architecture": run("dpkg", "--print-architecture").strip(),
            "config": {"Entrypoint": entrypoint, "Env": ["PATH=/usr/local/bin:/bin"]},
            "rootfs": {"type": "layers", "diff_ids": [f"sha256:{digest}"]},
        }
        (folder / "config.json").write_text(json.dumps(config))
        manifest = [{"Config": "config.json", "RepoTags": [name], "Layers": ["layer.tar"]}]
        (folder / "manifest.json").write_text(json.dumps(manifest))
        run("tar", "-cf", folder / "image.tar", "-C", folder, "manifest.json", "config.json", "layer.tar")
        importer(folder / "image.tar")


def load_stand_ins(*images: str) -> None:
    """Imports images of ci/stand-ins into the cluster. Each is NAME[=TAG]."""
    with tempfile.TemporaryDirectory(dir=SCRATCH) as folder:
        run(REPOSITORY / "ci/stand-ins", "--save", folder, *images)
        for archive in Path(folder).glob("*.tar"):
            import_on_nodes(archive)
