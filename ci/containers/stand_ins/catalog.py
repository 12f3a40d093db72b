"""The names of the stand-ins, and the public images that they stand for."""

import re
from collections.abc import Callable
from dataclasses import dataclass, replace

from . import brokers, databases, proxies, runtimes, stores
from .common import Settings, base
from .layer import Layer
from .machine import MACHINE, Failure, Package


@dataclass(frozen=True)
class Image:
    layers: list[Layer]
    settings: Settings


@dataclass(frozen=True)
class StandIn:
    recipe: Callable[[Layer, Package], Settings]
    # None if no public image has the same programs.
    public: str | None
    # The name in ci/servers of what has the server. None stands for this machine.
    server: str | None = None

    def describe(self) -> Image:
        """Lists the files of the image, without reading them."""
        own = Layer()
        settings = self.recipe(own, Package.named(self.server) if self.server else MACHINE)
        if not own.has_merged_usr:
            return Image([own], settings)
        return Image([base(), own.without_files_of(base())], settings)


STAND_INS = {
    "consul": StandIn(stores.consul, "hashicorp/consul:1.21", "consul-1.7"),
    "etcd": StandIn(stores.etcd, "quay.io/coreos/etcd:v3.4.23"),
    "haproxy": StandIn(proxies.haproxy, "haproxy:2.6", "haproxy"),
    "mariadb": StandIn(databases.mariadb, "mariadb:10.11"),
    "mongo": StandIn(databases.mongo, "mongo:8", "mongodb-8"),
    "musl": StandIn(runtimes.musl, None, "musl"),
    "mysql": StandIn(databases.mysql, "mysql:8", "mysql-8"),
    "nats": StandIn(brokers.nats, "nats:2.10-alpine"),
    "nginx": StandIn(proxies.nginx, "nginx:1", "nginx"),
    "patroni": StandIn(runtimes.patroni, None),
    "pgbouncer": StandIn(proxies.pgbouncer, "edoburu/pgbouncer:latest", "pgbouncer"),
    "postgres": StandIn(databases.postgres, "postgres:15"),
    "python": StandIn(runtimes.python, None),
    "rabbitmq": StandIn(brokers.rabbitmq, "rabbitmq:3"),
    "rabbitmq-management": StandIn(brokers.rabbitmq_management, "rabbitmq:3-management"),
    "redis": StandIn(stores.redis, "redis:7"),
    "shell": StandIn(runtimes.shell, "debian:stable-slim"),
    "valkey": StandIn(stores.valkey, "valkey/valkey:9", "valkey-9"),
    "zookeeper": StandIn(stores.zookeeper, "zookeeper:3.8"),
}
# For the start of a name in ci/servers: the stand-in that can have this server, and the public image of a version.
VERSIONED = {
    "etcd": ("etcd", "quay.io/coreos/etcd:v{}.0"),
    "mongodb": ("mongo", "mongo:{}"),
    "mysql": ("mysql", "mysql:{}"),
    "nats": ("nats", "nats:{}-alpine"),
    "postgresql": ("postgres", "postgres:{}"),
    "redis": ("redis", "redis:{}"),
    "valkey": ("valkey", "valkey/valkey:{}"),
}


def find(name: str) -> StandIn:
    if name in STAND_INS:
        return STAND_INS[name]
    versioned = re.fullmatch(r"([a-z]+)-([\d.]+|newest)", name)
    if not versioned or versioned[1] not in VERSIONED:
        raise Failure(f"unknown stand-in {name!r}; expected one of: {', '.join(STAND_INS)}")
    product, public = VERSIONED[versioned[1]]
    version = versioned[2]
    # No tag is known to match Debian's newest package.
    return replace(STAND_INS[product], server=name, public=None if version == "newest" else public.format(version))
