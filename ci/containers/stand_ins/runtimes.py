"""Images that run a project's own programs."""

import platform
import re
import subprocess
import tempfile
from pathlib import Path

from .common import Settings
from .databases import postgres_programs
from .layer import SCRIPTS, Layer
from .machine import Failure, Package, run


def shell(layer: Layer, _package: Package) -> Settings:
    layer.directory("/home")
    return Settings(["sh"])


def interpreter(layer: Layer, libraries: str, remedy: str) -> None:
    """Adds Python, and Debian's packages for `libraries`, which are separated by commas."""
    # Importing the libraries shows which other packages they need in this release of Debian.
    probe = f"import {libraries}, sys; print(*(getattr(m, '__file__', '') for m in list(sys.modules.values())))"
    try:
        modules = run("/usr/bin/python3", "-I", "-c", probe)
    except subprocess.CalledProcessError:
        raise Failure(f"Python cannot import {libraries}; run {remedy}") from None
    name = Path("/usr/bin/python3").resolve().name
    layer.programs("/usr/bin", [name])
    for path in ("/usr/bin/python3", "/usr/local/bin/python3", "/usr/local/bin/python"):
        layer.link(path, f"/usr/bin/{name}")
    # Without EXTERNALLY-MANAGED, pip installs packages as in the public image.
    unused = "config-|test/|lib2to3|pydoc_data|tkinter|idlelib|EXTERNALLY-MANAGED"
    layer.tree_with_libraries(Path("/usr/lib") / name, without=unused)
    for package in sorted(set(re.findall(r"/usr/lib/python3/dist-packages/[^/\s]+", modules))):
        layer.tree_with_libraries(Path(package))
    # Compiled wheels link to these parts of the C library, which Debian's Python does not use.
    for library in ("libdl.so.2", "libpthread.so.0", "librt.so.1", "libutil.so.1"):
        for source in Path("/usr/lib").glob(f"{platform.machine()}-linux-gnu/{library}"):
            layer.file(str(source), source)


def python(layer: Layer, _package: Package) -> Settings:
    interpreter(layer, "psycopg2, redis", "ci/setup.sh")
    return Settings(["python3"], environment=["LANG=C.UTF-8"])


def patroni(layer: Layer, package: Package) -> Settings:
    """Patroni has no official image. This one takes the variables PATRONI_*, or the name of a file as its command."""
    postgres_programs(layer, package)
    modules = ", ".join(f"patroni.{name}" for name in ("__main__", "api", "ctl", "dcs.etcd3", "ha"))
    interpreter(layer, f"psycopg2, {modules}", "ci/setup.sh --databases")
    for name, module, function in (("patroni", "__main__", "main"), ("patronictl", "ctl", "ctl")):
        # Patroni starts PostgreSQL in a process that imports this file again.
        start = f"from patroni.{module} import {function}\nif __name__ == '__main__': {function}()"
        layer.executable(f"/usr/local/bin/{name}", f"#!/usr/bin/python3\n{start}\n".encode())
    # The library `cryptography` loads them when it is imported.
    layer.tree(Path(f"/usr/lib/{platform.machine()}-linux-gnu/ossl-modules"))
    layer.programs("/usr/bin", ["curl"])
    home = "/var/lib/postgresql"
    environment = ["LANG=C.UTF-8", f"PATRONI_POSTGRESQL_DATA_DIR={home}/data"]
    return Settings([], ["patroni"], [5432, 8008], [home], environment, user="postgres")


def musl(layer: Layer, package: Package) -> Settings:
    """Like an image that is based on Alpine: no glibc, BusyBox for all tools, and a server that links to musl."""
    layer.has_merged_usr = False
    busybox = Package.named("toolbox").program("busybox")
    layer.file("/bin/busybox", busybox)
    for name in run(busybox, "--list").split():
        if name != "busybox":
            layer.link(f"/bin/{name}", "busybox")
    loader = f"/lib/ld-musl-{platform.machine()}.so.1"
    library = next(package.path("").glob("**/lib/*-linux-musl/libc.so"))
    layer.file(loader, library)
    layer.executable("/usr/local/bin/store", compile_with_musl(SCRIPTS / "musl-store.c", package, library, loader))
    layer.accounts()
    layer.directory("/tmp", 0o1777)
    layer.directory("/data")
    return Settings(["store"], ports=[8080], volumes=["/data"])


def compile_with_musl(source: Path, package: Package, library: Path, loader: str) -> bytes:
    # Debian's musl-gcc works only where the package is installed.
    system = f"{platform.machine()}-linux-musl"
    start_files = [package.path(f"usr/lib/{system}/{name}.o") for name in ("Scrt1", "crti", "crtn")]
    flags = ["-O1", "-pie", "-fPIE", "-s", "-nostdinc", "-nostdlib", f"-Wl,--dynamic-linker={loader},--build-id=none"]
    with tempfile.TemporaryDirectory() as temporary:
        program = Path(temporary) / "program"
        headers = package.path(f"usr/include/{system}")
        run("cc", *flags, "-isystem", headers, "-o", program, *start_files, source, f"-L{library.parent}", "-lc")
        return program.read_bytes()
