"""Redis, etcd, ZooKeeper and Consul."""

import re
import zipfile
from pathlib import Path

from .common import Settings, busybox, entrypoint
from .layer import SERVER_USER, Layer
from .machine import MACHINE, Package, installed

CONSUL_USER = 100
ZOOKEEPER_USER = 1000
ZOOKEEPER_DEFAULTS = """CONF_DIR=/conf DATA_DIR=/data DATA_LOG_DIR=/datalog LOG_DIR=/logs TICK_TIME=2000 INIT_LIMIT=5
    SYNC_LIMIT=2 AUTOPURGE_PURGEINTERVAL=0 AUTOPURGE_SNAPRETAINCOUNT=3 MAX_CLIENT_CNXNS=60 STANDALONE_ENABLED=true
    ADMINSERVER_ENABLED=true"""


def redis(layer: Layer, package: Package) -> Settings:
    return redis_or_valkey(layer, package, "redis")


def valkey(layer: Layer, package: Package) -> Settings:
    return redis_or_valkey(layer, package, "valkey")


def redis_or_valkey(layer: Layer, package: Package, product: str) -> Settings:
    layer.programs("/usr/local/libexec", [f"{product}-server"], package)
    layer.programs("/usr/local/bin", [f"{product}-cli"], package)
    layer.script(f"/usr/local/bin/{product}-server", "redis-server")
    # Redis selects its mode by the name of the program.
    modes = ("sentinel", "check-aof", "check-rdb")
    for mode in modes:
        layer.link(f"/usr/local/bin/{product}-{mode}", f"../libexec/{product}-server")
    if product == "valkey":
        layer.link("/usr/local/libexec/redis-server", "valkey-server")
        for name in ("server", "cli", *modes):
            layer.link(f"/usr/local/bin/redis-{name}", f"valkey-{name}")
    layer.accounts(SERVER_USER, **{product: f"/home/{product}"})
    layer.directory("/data", owner=SERVER_USER)
    start = entrypoint(layer, "redis-entrypoint")
    return Settings([f"{product}-server"], start, ports=[6379], volumes=["/data"], directory="/data")


def etcd(layer: Layer, package: Package) -> Settings:
    layer.programs("/usr/local/bin", ["etcd", "etcdctl"], package)
    layer.directory("/var/etcd")
    layer.directory("/var/lib/etcd")
    return Settings(["/usr/local/bin/etcd"], ports=[2379, 2380])


def zookeeper(layer: Layer, _package: Package) -> Settings:
    java = MACHINE.program("java").resolve()
    home = java.parent.parent
    # Only what a server without a display loads.
    unused = r"(bin|jmods|include|man|legal|docs)/|.*(ct\.sym|src\.zip|nocoops|awt|font|jsound|lcms|jpeg|splash)"
    layer.tree(home, without=unused)
    layer.file(str(java), java)
    layer.libraries([java, home / "lib/server/libjvm.so"])
    layer.link("/usr/bin/java", str(java))

    server = installed("/usr/share/java/zookeeper.jar")
    with zipfile.ZipFile(server) as jar:
        manifest = re.sub(r"\r?\n ", "", jar.read("META-INF/MANIFEST.MF").decode())
    others = [f"/usr/share/java/{name}.jar" for name in ("slf4j-simple", "servlet-api", "jetty9-util-ajax")]
    others += map(str, Path("/usr/share/java").glob("netty-*[a-z].jar"))
    for path in sorted({server, *map(Path, re.findall(r"/\S+\.jar", manifest) + others)}):
        if path.exists() and not path.name.endswith("Final.jar"):
            layer.file(f"/zookeeper/lib/{path.name}", path)
    for name in ("zkServer.sh", "zkCli.sh"):
        layer.script(f"/zookeeper/bin/{name}", "zookeeper-commands")
        layer.link(f"/usr/local/bin/{name}", f"/zookeeper/bin/{name}")
    busybox(layer, "nc", "wget")

    layer.accounts(ZOOKEEPER_USER, zookeeper="/home/zookeeper")
    volumes = ["/data", "/datalog", "/logs"]
    for directory in ("/conf", *volumes):
        layer.directory(directory, owner=ZOOKEEPER_USER)
    entrypoint(layer, "zookeeper-entrypoint")
    return Settings(
        ["zkServer.sh", "start-foreground"],
        ["/docker-entrypoint.sh"],
        ports=[2181, 2888, 3888, 8080],
        volumes=volumes,
        environment=[f"ZOO_{setting}" for setting in ZOOKEEPER_DEFAULTS.split()],
        directory="/zookeeper",
    )


def consul(layer: Layer, package: Package) -> Settings:
    layer.programs("/usr/bin", ["consul"], package)
    layer.programs("/usr/bin", ["dumb-init"], Package.named("toolbox"))
    layer.programs("/usr/bin", ["curl"])
    busybox(layer, "ip", "nc", "wget")
    layer.accounts(CONSUL_USER, consul="/home/consul")
    for directory in ("/consul", "/consul/data", "/consul/config"):
        layer.directory(directory, owner=CONSUL_USER)
    return Settings(
        ["agent", "-dev", "-client", "0.0.0.0"],
        entrypoint(layer, "consul-entrypoint"),
        ports=[8300, 8301, 8302, 8500, 8600],
        volumes=["/consul/data"],
    )
