#!/usr/bin/env bash
# Installs what building and testing need from Debian's packages. Can be run again; installs
# nothing that is there. Needs root, or sudo, only when something is missing.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=/dev/null
. ci/tests/tools.sh
require_rust

missing=()
# want PROGRAM PACKAGE…: asks for the packages if there is no such program.
want() {
    local program=$1
    shift
    PATH=$PATH:/usr/sbin:/sbin command -v "$program" >/dev/null || missing+=("$@")
}
want cc gcc libc6-dev
want shellcheck shellcheck
want git git
want npm nodejs npm
/usr/bin/python3 -c 'import ensurepip' 2>/dev/null || missing+=(python3-venv)
# The report is tested in a real browser.
want chromium chromium fonts-dejavu-core
want chromium-headless-shell chromium-headless-shell
# Systems that clocks, disks and clients are tried on.
want redis-server redis-server
# Runs the test that the README shows.
want pytest python3-pytest
want socat socat
/usr/bin/python3 -c 'import redis' 2>/dev/null || missing+=(python3-redis)
/usr/bin/python3 -c 'import psycopg2' 2>/dev/null || missing+=(python3-psycopg2)
want etcd etcd-server
want etcdctl etcd-client
compgen -G "/usr/lib/postgresql/*/bin/postgres" >/dev/null || missing+=(postgresql)
want java default-jre-headless
[ -e /usr/share/java/zookeeper.jar ] || missing+=(libzookeeper-java)
want mariadbd mariadb-server
want nats-server nats-server
[ -e /usr/lib/rabbitmq/bin/rabbitmq-server ] || missing+=(rabbitmq-server)
# Validates the metrics. Debian 13 has promtool in a separate package.
want prometheus prometheus
grep -q '^12' /etc/debian_version || want promtool promtool
# Reads the JUnit reports.
/usr/bin/python3 -c 'import junitparser' 2>/dev/null || missing+=(python3-junitparser)
# The simulated disk is compared with real file systems.
want mkfs.ext4 e2fsprogs
want mkfs.xfs xfsprogs
# Hosts and containers for nodes that are not here.
want sshd openssh-server
want ssh-keygen openssh-client
want dockerd docker.io
# Debian 13 has the client, which runs Compose, in a separate package.
grep -q '^12' /etc/debian_version || want docker docker-cli
want iptables iptables
want nft nftables
want ip iproute2
# The images of ci/stand-ins have these tools.
want curl curl
want openssl openssl
want ps procps
# Only ci/nightly compiles the Go and Java clients and runs the examples for other test frameworks
# and for TiKV's and etcd's Raft.
if [ "${1:-}" = --languages ]; then
    want go golang-go
    want javac default-jdk-headless
    want protoc protobuf-compiler
    [ -d /usr/share/gocode/src/go.etcd.io/etcd/raft ] || missing+=(golang-etcd-server-dev)
fi
# Only ci/real and ci/nightly run these clusters.
if [ "${1:-}" = --databases ]; then
    [ -e /usr/lib/galera/libgalera_smm.so ] || missing+=(galera-4)
    want rsync rsync
    want patroni patroni
    /usr/bin/python3 -c 'import etcd' 2>/dev/null || missing+=(python3-etcd)
fi
# Only ci/truth/operators and the operator's guide need these.
if [ "${1:-}" = --operators ]; then
    want haproxy haproxy
    want nutcracker nutcracker
    /usr/bin/python3 -c 'import etcd3' 2>/dev/null || missing+=(python3-etcd3)
fi
# Only ci/engines/run needs these.
if [ "${1:-}" = --engines ]; then
    want containerd containerd
    want runc runc
    want /usr/lib/cni/loopback containernetworking-plugins
    want iptables iptables
fi
# Only ci/platforms/arm64/run needs these.
if [ "${1:-}" = --arm64 ]; then
    want aarch64-linux-gnu-gcc gcc-aarch64-linux-gnu
    [ -e /usr/aarch64-linux-gnu/lib/libc.so ] || missing+=(libc6-dev-arm64-cross)
    want qemu-system-aarch64 qemu-system-arm
    want cpio cpio
    want jq jq
fi
# Only ci/platforms/bare-debian needs this.
[ "${1:-}" != --debootstrap ] || want debootstrap debootstrap

if [ ${#missing[@]} -gt 0 ]; then
    as_root=()
    [ "$(id -u)" -eq 0 ] || as_root=(sudo)
    echo "setup: installing ${missing[*]}"
    "${as_root[@]}" apt-get update -qq
    # Tests start what they need themselves; nothing shall run on this machine because of us.
    policy=/usr/sbin/policy-rc.d
    if [ ! -e $policy ]; then
        printf '#!/bin/sh\nexit 101\n' | "${as_root[@]}" tee $policy >/dev/null
        "${as_root[@]}" chmod +x $policy
        trap '"${as_root[@]}" rm -f $policy' EXIT
    fi
    DEBIAN_FRONTEND=noninteractive "${as_root[@]}" apt-get install -y -qq --no-install-recommends "${missing[@]}" >/dev/null
fi
has_version node "$OLDEST_NODE" || ci/servers node
require_node
require_python
echo "setup: ready"
