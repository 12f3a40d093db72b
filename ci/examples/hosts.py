"""Starts the servers at the endpoints that the examples name."""

import contextlib
import subprocess
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

NAMES = ("localhost", "db1", "db2", "db3", "cache", "sentinel1", "sentinel2")
ADDRESSES = {name: f"127.0.0.{number}" for number, name in enumerate(NAMES, 1)}
ETCD = "10.0.0.7"
PASSWORD = "example-password"
HOME = Path.home()


def prepare() -> None:
    """Makes the names resolve in this namespace, and issues a certificate for them."""
    (HOME / "hosts").write_text("".join(f"{ip} {name}\n" for name, ip in ADDRESSES.items()))
    new = "openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256"
    names = f"DNS:db1,DNS:db2,IP:{ETCD},IP:{ADDRESSES['db1']},IP:{ADDRESSES['db2']}"
    issue = f"-CA ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE -addext subjectAltName={names}"
    for command in (
        "mount --bind hosts /etc/hosts",
        f"ip address add {ETCD} dev lo",
        f"{new} -subj /CN=ca -keyout ca.key -out ca.pem",
        f"{new} -subj /CN=server -keyout server.key -out server.pem {issue}",
    ):
        subprocess.run(command.split(), cwd=HOME, check=True, capture_output=True)


@contextlib.contextmanager
def server(command: list[str], ready: str, config: str = "") -> Iterator[None]:
    with tempfile.TemporaryDirectory(dir=HOME) as folder:
        log = Path(folder, "log")
        Path(folder, "config").write_text(config)
        with log.open("w") as out, subprocess.Popen(command, cwd=folder, stdout=out, stderr=out) as process:
            try:
                deadline = time.monotonic() + 60
                while ready not in log.read_text():
                    assert process.poll() is None and time.monotonic() < deadline, log.read_text()
                    time.sleep(0.05)
                yield
            finally:
                process.kill()


def redis(example: str) -> Iterator[contextlib.AbstractContextManager[None]]:
    shared = 'save ""\nprotected-mode no\nrepl-diskless-sync-delay 0\n'
    if "REDIS_PASSWORD" in example:
        shared += f"requirepass {PASSWORD}\nmasterauth {PASSWORD}\n"
    if "staging.toml" in example:
        shared += f"port 0\ntls-port 6379\ntls-auth-clients no\ntls-replication yes\ntls-ca-cert-file {HOME}/ca.pem\n"
        shared += f"tls-cert-file {HOME}/server.pem\ntls-key-file {HOME}/server.key\n"
        shared += f"user stormglass on >{PASSWORD} ~* +@all\n"
    for name, ip in ADDRESSES.items():
        command, ready, config = ["redis-server", "config"], "Ready to accept", f"{shared}bind {ip}\n"
        if name == "db2" and "redis-lock" not in example:
            ready = "sync: Finished with success"
            config += f"replicaof {ADDRESSES['db1']} 6379\nreplica-announce-ip {ip}"
        elif name != "db1" and name not in example:
            continue
        if name.startswith("sentinel"):
            command, ready = [*command, "--sentinel"], "+slave"
            config += f"sentinel announce-ip {ip}\nsentinel monitor mymaster {ADDRESSES['db1']} 6379 2"
        yield server(command, ready, config)


def etcd(example: str) -> Iterator[contextlib.AbstractContextManager[None]]:
    ips = (ETCD, ADDRESSES["db1"], ADDRESSES["db2"])
    scheme = "https" if "https:" in example else "http"
    for ip in ips:
        flags = [f"--name={ip}", "--initial-cluster=" + ",".join(f"{peer}=http://{peer}:2380" for peer in ips)]
        flags += [f"--{name}-client-urls={scheme}://{ip}:2379" for name in ("listen", "advertise")]
        flags += [f"--{name}-peer-urls=http://{ip}:2380" for name in ("listen", "initial-advertise")]
        flags += [f"--cert-file={HOME}/server.pem", f"--key-file={HOME}/server.key"]
        # The first member cannot become ready alone.
        yield server(["etcd", *flags], "" if ip == ETCD else "ready to serve client requests")


@contextlib.contextmanager
def serving(example: str) -> Iterator[None]:
    """Runs the servers that this command line expects."""
    with contextlib.ExitStack() as stack:
        if "--endpoint" in example or "--opt-file" in example:
            for one in etcd(example) if " etcd " in example else redis(example):
                stack.enter_context(one)
        yield
