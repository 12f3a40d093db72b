"""The settings of an image, and the parts that several images have."""

import functools
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from .layer import MERGED, Layer
from .machine import SYSTEM_PATH, Package

TOOLS = """[ awk basename bash cat chmod chown cp cut date df dirname du echo env expr false find getent grep gzip head
    hostname id install ln ls md5sum mkdir mktemp mv printf readlink rm sed seq setpriv sh sleep sort stat sync tail tee
    test timeout touch tr true uname wc whoami xargs"""


@dataclass
class Settings:
    """The part of an image's configuration that differs between the stand-ins."""

    command: Sequence[str]
    entrypoint: Sequence[str] = ()
    ports: Sequence[int] = ()
    volumes: Sequence[str] = ()
    environment: Sequence[str] = ()
    path: str = f"/usr/local/sbin:/usr/local/bin:{SYSTEM_PATH}"
    directory: str = "/"
    user: str = ""
    stop_signal: str = "SIGTERM"


@functools.cache
def base() -> Layer:
    """Returns the layer that all stand-ins with glibc share."""
    layer = Layer()
    for name in MERGED:
        layer.directory(f"/usr/{name}")
        layer.link(name, f"usr/{name}")
    layer.programs("/usr/bin", TOOLS.split())
    layer.script("/usr/local/bin/gosu", "gosu")
    layer.link("/usr/local/bin/su-exec", "gosu")
    layer.script("/usr/bin/su", "su")
    layer.script("/usr/local/lib/entrypoint-functions", "entrypoint-functions")
    layer.accounts()
    layer.text("/etc/nsswitch.conf", "hosts: files dns\n")
    layer.directory("/tmp", 0o1777)
    layer.directory("/root", 0o700)
    layer.directory("/run")
    layer.link("/var/run", "/run")
    return layer


def entrypoint(layer: Layer, script: str) -> list[str]:
    # Projects call the entry point by its public names.
    layer.script("/usr/local/bin/docker-entrypoint.sh", script)
    layer.link("/docker-entrypoint.sh", "usr/local/bin/docker-entrypoint.sh")
    return ["docker-entrypoint.sh"]


def busybox(layer: Layer, *names: str) -> None:
    """Adds tools that health checks use, and whose Debian packages are large."""
    layer.programs("/usr/bin", ["busybox"], Package.named("toolbox"))
    for name in names:
        layer.link(f"/usr/bin/{name}", "busybox")


def locales(layer: Layer) -> None:
    """Adds C.UTF-8, also under the name en_US.utf8. Both sort by code point."""
    layer.tree(Path("/usr/lib/locale/C.utf8"))
    layer.link("/usr/lib/locale/en_US.utf8", "C.utf8")


def openssl(layer: Layer) -> None:
    layer.programs("/usr/bin", ["openssl"])
    layer.file("/etc/ssl/openssl.cnf", Path("/etc/ssl/openssl.cnf"))
    layer.link("/usr/lib/ssl/openssl.cnf", "/etc/ssl/openssl.cnf")


def time_zones(layer: Layer) -> None:
    layer.tree(Path("/usr/share/zoneinfo"), without="posix/|right/|localtime")
