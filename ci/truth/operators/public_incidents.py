"""Ten public reports, staged with today's servers. Each keeps the reported mechanism, and shortens its times."""

import socket
import time
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from typing import Any

from operators import case as c
from operators import certificates
from operators.case import Case
from operators.deployment import Deployment
from operators.incidents import Incident
from operators.lab import until

CASES: list[Case] = []
STAGED: dict[str, Incident] = {}
GITHUB = "https://github.com"


def reported(url: str, topology: str, front: str, workload: str, **fields: Any) -> Callable[[Incident], Incident]:
    def register(incident: Incident) -> Incident:
        name = incident.__name__.replace("_", "-")
        CASES.append(Case(name, topology, front, name, workload, url=url, **fields))
        STAGED[name] = incident
        return incident

    return register


@reported(f"{GITHUB}/getsentry/sentry/issues/3815", c.SINGLE, c.DIRECT, "register")
def leaked_connections(site: Deployment) -> None:
    """Another application leaks connections up to `maxclients`, until it is restarted."""
    [server] = site.store.servers
    site.redis.ask(server, "CONFIG", "SET", "maxclients", 100)
    with ExitStack() as leaked:
        for _ in range(100):
            leaked.enter_context(socket.create_connection((c.HOST, server.port), timeout=5))
        # A real leak takes each connection that becomes free. A lower limit has the same effect.
        time.sleep(0.2)
        site.redis.ask(server, "CONFIG", "SET", "maxclients", 50)
        time.sleep(c.LONG_SECONDS)


@reported(f"{GITHUB}/twitter/twemproxy/issues/604", c.POOL, c.TWEMPROXY, "counter", settings=("ejects",))
def ejected_backend(site: Deployment) -> None:
    """The keys of an ejected backend go to another one, and are stale when it returns."""
    backend = site.store.primary(1)
    backend.kill()
    time.sleep(4)
    backend.start()


@reported("https://byu-se.github.io/idb/incidents/28.html", c.SINGLE, c.DIRECT, "counter", max_outage=None)
def restart_as_empty_replica(site: Deployment) -> None:
    """Twilio, 2013: the primary restarts with a wrong configuration, without its data and read-only."""
    [server] = site.store.servers
    site.note_erasure(server)
    server.words += ["--replicaof", c.HOST, str(server.port)]
    site.store.restart_empty(server)


@reported(f"{GITHUB}/helm/charts/issues/15115", c.SENTINEL, c.HAPROXY, "append", has_replicas=True)
def old_primary_returns(site: Deployment) -> None:
    """The replaced primary returns without its data, and one address leads to two primaries."""
    old = site.store.primary(0)
    old.kill()
    until("a failover", lambda: site.store.primary(0) is not old)
    time.sleep(1)
    site.store.restart_empty(old)


@reported(f"{GITHUB}/redis/redis/issues/8756", c.SINGLE, c.DIRECT, "set", tls=c.CA_SIGNED, max_outage=None)
def expired_certificate(site: Deployment) -> None:
    """The certificate that Redis has loaded expires. Only new connections notice."""
    certificate = site.store.lab.folder / "expiring.pem"
    certificates.sign(certificate, days=0)
    site.redis.ask(site.store.primary(0), "CONFIG", "SET", "tls-cert-file", str(certificate))


@reported(f"{GITHUB}/redis/redis/issues/13444", c.SINGLE, c.HAPROXY, "register", has_login=True)
def failed_snapshot(site: Deployment) -> None:
    """A snapshot fails, so Redis serves reads and refuses writes."""
    [server] = site.store.servers
    obstacle = server.folder / "dump.rdb"
    obstacle.mkdir()
    site.redis.ask(server, "CONFIG", "SET", "save", "3600 1")
    site.redis.ask(server, "BGSAVE")
    time.sleep(c.LONG_SECONDS)
    obstacle.rmdir()
    site.redis.ask(server, "BGSAVE")


@reported(
    f"{GITHUB}/redisson/redisson/pull/5875",
    c.SENTINEL,
    c.DIRECT,
    "set",
    has_replicas=True,
    settings=("two-replicas",),
    max_outage=7,
)
def too_few_replicas(site: Deployment) -> None:
    """The new primary answers NOREPLICAS until the other replica follows it."""
    for server in site.store.servers:
        site.redis.ask(server, "CONFIG", "SET", "min-replicas-to-write", 1)
    old, *replicas = site.store.servers
    # On loopback, the replica would follow before any client notices. A wrong password delays it.
    for replica in replicas:
        site.redis.ask(replica, "CONFIG", "SET", "masterauth", "wrong")
    old.kill()
    until("a failover", lambda: site.store.primary(0) is not old)
    time.sleep(1)
    for replica in replicas:
        site.redis.ask(replica, "CONFIG", "SET", "masterauth", "")


@reported(f"{GITHUB}/redis/redis/issues/3265", c.CLUSTER, c.DIRECT, "append", has_replicas=True, max_outage=None)
def whole_shard_down(site: Deployment) -> None:
    """A primary and its replica fail together, and the other shards keep serving."""
    for server in site.store.shards[2]:
        server.kill()


@reported(f"{GITHUB}/etcd-io/etcd/issues/7012", c.ETCD, c.HAPROXY, "register", has_replicas=True, has_login=True)
def rolling_restart(site: Deployment) -> None:
    """The members restart in turn behind a balancer, which moves clients with their old tokens."""
    for member in site.store.servers:
        member.kill()
        time.sleep(0.5)
        member.start()
        until("a member", partial(site.store.contents, member))
        time.sleep(1)


@reported(f"{GITHUB}/etcd-io/etcd/issues/6773", c.ETCD, c.GRPC_PROXY, "set", has_replicas=True)
def hung_follower(site: Deployment) -> None:
    """A proxy keeps sending requests to a follower that hangs. The report is about the proxy of API version 2."""
    follower = site.store.replica(0)
    follower.freeze()
    time.sleep(c.LONG_SECONDS)
    follower.revive()
