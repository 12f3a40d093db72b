"""Collects the files of an image layer, and packs them."""

import io
import os
import re
import subprocess
import tarfile
import tempfile
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path, PurePosixPath

from .machine import (
    CONTAINERS,
    MACHINE,
    SYSTEM_PATH,
    TIMEOUT_SECONDS,
    Failure,
    Package,
    run,
)

SCRIPTS = CONTAINERS / "stand-in-scripts"
# As in Debian, these directories are links into /usr.
MERGED = ("bin", "lib", "lib64", "sbin")
# The user that most public images create for their server.
SERVER_USER = 999
# Engines keep images in memory, so larger programs and libraries lose their symbols.
STRIP_ABOVE_BYTES = 20_000_000


@dataclass(frozen=True)
class Entry:
    kind: bytes
    mode: int
    # The bytes of a file, the file that has them, or the target of a link.
    content: bytes | Path | str = b""
    owner: int = 0
    is_compiled: bool = False

    def identity(self) -> str:
        """Changes when the packed entry would."""
        if isinstance(self.content, Path):
            status = self.content.stat()
            return repr(replace(self, content=f"{status.st_size} {status.st_mtime_ns}"))
        return repr(self)

    def read(self) -> bytes:
        if not isinstance(self.content, Path):
            return self.content if isinstance(self.content, bytes) else b""
        if not self.is_compiled or self.content.stat().st_size <= STRIP_ABOVE_BYTES:
            return self.content.read_bytes()
        with tempfile.TemporaryDirectory() as temporary:
            stripped = Path(temporary) / "program"
            run("strip", "-o", stripped, self.content)
            return stripped.read_bytes()


@dataclass
class Layer:
    """The files of one image layer, by their path without the first slash."""

    entries: dict[str, Entry] = field(default_factory=dict)
    has_merged_usr: bool = True

    def _add(self, path: str, entry: Entry) -> None:
        name = PurePosixPath(os.path.normpath(path).lstrip("/"))
        if self.has_merged_usr and len(name.parts) > 1 and name.parts[0] in MERGED:
            name = "usr" / name
        if name.parent.name and str(name.parent) not in self.entries:
            self.directory(str(name.parent))
        self.entries[str(name)] = entry

    def directory(self, path: str, mode: int = 0o755, owner: int = 0) -> None:
        self._add(path, Entry(tarfile.DIRTYPE, mode, owner=owner))

    def link(self, path: str, target: str) -> None:
        self._add(path, Entry(tarfile.SYMTYPE, 0o777, target))

    def text(self, path: str, text: str, owner: int = 0) -> None:
        self._add(path, Entry(tarfile.REGTYPE, 0o644, text.encode(), owner))

    def executable(self, path: str, content: bytes) -> None:
        self._add(path, Entry(tarfile.REGTYPE, 0o755, content))

    def script(self, path: str, name: str) -> None:
        # By content, since the times of these files differ between clones.
        self.executable(path, (SCRIPTS / name).read_bytes())

    def file(self, path: str, source: Path) -> None:
        self._add(path, Entry(tarfile.REGTYPE, 0o755 if source.stat().st_mode & 0o100 else 0o644, source))

    def tree(self, root: Path, to: str | None = None, without: str | None = None) -> list[Path]:
        """Copies a file or directory, except relative paths that match `without`. Returns the sources."""
        files = [path for path in (root, *sorted(root.rglob("*"))) if path.is_file()]
        files = [path for path in files if not (without and re.match(without, str(path.relative_to(root))))]
        for path in files:
            self.file(f"{to or root}/{path.relative_to(root)}", path)
        return files

    def tree_with_libraries(self, root: Path, without: str | None = None) -> None:
        """Copies a directory of this machine to the same path, with the libraries that its modules need."""
        self.libraries([path for path in self.tree(root, without=without) if path.suffix == ".so"])

    def programs(self, directory: str, names: Iterable[str], package: Package = MACHINE) -> None:
        sources = {name: package.program(name) for name in names}
        for name, source in sources.items():
            self._add(f"{directory}/{name}", Entry(tarfile.REGTYPE, 0o755, source, is_compiled=True))
        prefix = str(PurePosixPath(directory).parent)
        self.libraries(list(sources.values()), package, prefix)
        if package.is_from_conda():
            # conda writes the place of the installation into the programs.
            self.link(str(package.root), prefix)

    def libraries(self, programs: Sequence[Path], package: Package = MACHINE, prefix: str = "/") -> None:
        """Adds the libraries of `programs`. Those from conda-forge look in `prefix`/lib."""
        unpacked = package.root.glob("**/lib/*-linux-gnu") if package.root and not package.is_from_conda() else ()
        environment = {"PATH": SYSTEM_PATH, "LD_LIBRARY_PATH": ":".join(map(str, unpacked))}
        # ldd fails for static programs, which need no libraries.
        listing = subprocess.run(
            ["ldd", *programs], env=environment, capture_output=True, text=True, check=False, timeout=TIMEOUT_SECONDS
        ).stdout
        if missing := re.search(r"(\S+) => not found", listing):
            raise Failure(f"the library {missing[1]} is not installed")
        for found in sorted(set(re.findall(r"\s(/.+) \(0x", listing))):
            path = Path(os.path.normpath(found))
            if package.root and path.is_relative_to(package.root):
                path = Path(prefix if package.is_from_conda() else "/") / path.relative_to(package.root)
            self._add(str(path), Entry(tarfile.REGTYPE, 0o755, Path(found), is_compiled=True))

    def accounts(self, uid: int = SERVER_USER, **homes: str) -> None:
        """Creates root, nobody, and the server's user with the given home directory."""
        users = [("root", 0, "/root"), ("nobody", 65534, "/")] + [(name, uid, home) for name, home in homes.items()]
        self.text("/etc/passwd", "".join(f"{name}:x:{n}:{n}::{home}:/bin/sh\n" for name, n, home in users))
        self.text("/etc/group", "".join(f"{name}:x:{n}:\n" for name, n, _ in users) + "nogroup:x:65534:\n")

    def without_files_of(self, lower: "Layer") -> "Layer":
        def is_repeated(path: str, entry: Entry) -> bool:
            return isinstance(entry.content, Path) and lower.entries.get(path) == entry

        return Layer({path: entry for path, entry in self.entries.items() if not is_repeated(path, entry)})

    def identity(self) -> str:
        return "".join(f"{path} {entry.identity()}\n" for path, entry in self.entries.items())

    def pack(self) -> bytes:
        packed = io.BytesIO()
        with tarfile.open(fileobj=packed, mode="w") as archive:
            for path, entry in self.entries.items():
                data = entry.read()
                member = tarfile.TarInfo(path)
                member.type = entry.kind
                member.mode = entry.mode
                member.uid = member.gid = entry.owner
                member.size = len(data)
                if isinstance(entry.content, str):
                    member.linkname = entry.content
                if isinstance(entry.content, Path):
                    # Python uses a compiled module only if its source has the recorded time.
                    member.mtime = int(entry.content.stat().st_mtime)
                archive.addfile(member, io.BytesIO(data))
        return packed.getvalue()
