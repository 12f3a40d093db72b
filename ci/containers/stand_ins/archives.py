"""Writes the format of `docker save`, which containerd and Podman also import."""

import hashlib
import io
import json
import tarfile
from collections.abc import Sequence
from pathlib import Path
from typing import IO

from .catalog import Image
from .machine import Failure, run


def add_bytes(archive: tarfile.TarFile, name: str, content: bytes) -> None:
    entry = tarfile.TarInfo(name)
    entry.size = len(content)
    archive.addfile(entry, io.BytesIO(content))


def read_bytes(archive: tarfile.TarFile, name: str) -> bytes:
    member = archive.extractfile(name)
    if member is None:
        raise Failure(f"{name} in {archive.name!r} is not a file")
    return member.read()


def write(image: Image, path: Path) -> None:
    """Writes an image without tags."""
    layers = {f"layer-{index}.tar": layer.pack() for index, layer in enumerate(image.layers)}
    settings = image.settings
    config = {
        "os": "linux",
        "architecture": run("dpkg", "--print-architecture").strip(),
        "created": "2000-01-01T00:00:00Z",
        "config": {
            "Entrypoint": settings.entrypoint or None,
            "Cmd": settings.command,
            "Env": [f"PATH={settings.path}", *settings.environment],
            "ExposedPorts": {f"{port}/tcp": {} for port in settings.ports},
            "Volumes": {volume: {} for volume in settings.volumes},
            "WorkingDir": settings.directory,
            "User": settings.user,
            "StopSignal": settings.stop_signal,
        },
        "history": [{"created_by": "ci/stand-ins"} for _ in layers],
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(x).hexdigest()}" for x in layers.values()]},
    }
    manifest = [{"Config": "config.json", "RepoTags": [], "Layers": list(layers)}]
    documents = {"config.json": json.dumps(config).encode(), "manifest.json": json.dumps(manifest).encode()}
    with tarfile.open(path, "w") as archive:
        for name, content in (layers | documents).items():
            add_bytes(archive, name, content)


def copy_with_tags(path: Path, tags: Sequence[str], output: IO[bytes]) -> None:
    """Copies an image, and replaces its tags. An OCI index is left out, since it has the old ones."""
    with tarfile.open(path) as source, tarfile.open(fileobj=output, mode="w") as copy:
        manifest = json.loads(read_bytes(source, "manifest.json"))[0]
        # An image can have the same layer twice.
        for name in dict.fromkeys([manifest["Config"], *manifest["Layers"]]):
            add_bytes(copy, name, read_bytes(source, name))
        tagged = {"Config": manifest["Config"], "RepoTags": tags, "Layers": manifest["Layers"]}
        add_bytes(copy, "manifest.json", json.dumps([tagged]).encode())
