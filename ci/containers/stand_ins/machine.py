"""Finds the programs of this machine and of ci/servers."""

import os
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path

CONTAINERS = Path(__file__).resolve().parent.parent
SERVERS = Path(os.environ.get("STORMGLASS_SERVERS") or CONTAINERS.parents[1] / "target/servers").resolve()
SYSTEM_PATH = "/usr/sbin:/usr/bin:/sbin:/bin"
TIMEOUT_SECONDS = 600


class Failure(Exception):
    """An error whose message is enough for the user."""


def run(*command: str | Path) -> str:
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, timeout=TIMEOUT_SECONDS).stdout


def installed(path: str) -> Path:
    """Returns a file or directory of a package from ci/setup.sh."""
    if not Path(path).exists():
        raise Failure(f"{path} is not installed; run ci/setup.sh")
    return Path(path)


@dataclass(frozen=True)
class Package:
    """Where programs come from: a directory of ci/servers, or with `root` None, this machine."""

    root: Path | None = None

    @staticmethod
    def named(name: str) -> "Package":
        if not (SERVERS / name / "installed").exists():
            raise Failure(f"{name} is not installed; run `ci/servers {name}`")
        return Package((SERVERS / name).resolve())

    def path(self, relative: str) -> Path:
        return (self.root or Path("/")) / relative

    def program(self, name: str) -> Path:
        search = SYSTEM_PATH
        if self.root:
            # In a Debian package from ci/servers, bin may have only wrappers.
            search = ":".join(str(self.root / part) for part in ("usr/bin", "usr/sbin", "bin"))
        if found := shutil.which(name, path=search):
            return Path(found)
        raise Failure(f"{self.root} has no {name}" if self.root else f"{name} is not installed; run ci/setup.sh")

    def is_from_conda(self) -> bool:
        return self.path("conda-meta").is_dir()


MACHINE = Package()
