"""Keeps built and pulled images. Clones with different recipes can share the directory."""

import contextlib
import fcntl
import hashlib
import os
import re
import subprocess
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from . import archives, catalog
from .machine import SERVERS, Failure, run

DIRECTORY = SERVERS / "stand-ins"
UNUSED_SECONDS = 7 * 24 * 3600
# These modules turn the description of an image into bytes.
PACKERS = ("archives.py", "layer.py")


def wants_real_images() -> bool:
    return os.environ.get("STORMGLASS_REAL_IMAGES") == "1"


def archive(name: str) -> Path:
    """Returns the archive for the stand-in `name`, and makes it first if it is missing."""
    stand_in = catalog.find(name)
    if stand_in.public and wants_real_images():
        return provide("public-" + re.sub(r"[^\w.]", "-", stand_in.public), partial(pull, stand_in.public))
    image = stand_in.describe()
    return provide(f"{name}-{fingerprint(image)}", partial(archives.write, image))


def fingerprint(image: catalog.Image) -> str:
    """Changes only when a file or a setting of this image does."""
    digest = hashlib.sha256(repr(image.settings).encode())
    for layer in image.layers:
        digest.update(layer.identity().encode())
    for module in PACKERS:
        digest.update(Path(__file__).with_name(module).read_bytes())
    return digest.hexdigest()[:16]


def pull(public: str, path: Path) -> None:
    try:
        run("docker", "pull", "--quiet", public)
    except subprocess.CalledProcessError:
        remedy = "the engines of the tests have no network, so run `ci/stand-ins --prepare` outside them first"
        raise Failure(f"cannot pull {public}; {remedy}") from None
    run("docker", "save", "--output", path, public)


def provide(stem: str, make: Callable[[Path], None]) -> Path:
    DIRECTORY.mkdir(parents=True, exist_ok=True)
    path = DIRECTORY / f"{stem}.tar"
    # Tests run in parallel. One makes the archive, and the others wait for it.
    with (DIRECTORY / f"{stem}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not path.exists():
            draft = DIRECTORY / f"{stem}.draft"
            make(draft)
            draft.replace(path)
            remove_unused()
        path.touch()
    return path


def remove_unused() -> None:
    for path in DIRECTORY.iterdir():
        # Another process may be doing the same.
        with contextlib.suppress(FileNotFoundError):
            if path.is_file() and path.stat().st_mtime < time.time() - UNUSED_SECONDS:
                path.unlink()
