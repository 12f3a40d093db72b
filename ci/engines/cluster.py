"""Starts a Kubernetes cluster: etcd, the control plane, and a node with a kubelet and containerd.

For applications it adds a second node, kube-proxy, CoreDNS, persistent volumes and a laptop. The test's own network
namespace is the first node's, so it has routes to pods and Services. Only pods resolve the cluster's names.
"""

import json
import secrets
from functools import partial
from pathlib import Path
from typing import Any

from engine import SCRATCH, run, start, wait_for
from image import load_image
from nodes import FIRST, SECOND, Node, running, schedule_on

Object = dict[str, Any]

NODE_ADDRESS = FIRST.address
API_PORT = 6443
SERVER = f"https://{NODE_ADDRESS}:{API_PORT}"
CONTEXT = "test"
SERVICES = "10.0.0.0/24"
# Kubernetes gives the first address of SERVICES to the API server.
API_SERVICE_ADDRESS = "10.0.0.1"
DNS_ADDRESS, DOMAIN = "10.2.0.53", "cluster.local"
STORAGE_CLASS = "standard"
# A command with this prefix reaches the API server, and has no route to pods, Services or DNS.
ON_LAPTOP = ("nsenter", "--net=/run/netns/laptop")
SANDBOX_IMAGE = "localhost/sandbox:test"
AGENT_IMAGE = "localhost/stormglass-agent:test"
KUBECONFIG = SCRATCH / ".kube/config"
# One self-signed certificate serves as the authority and as the identity of each server.
CERTIFICATE, KEY = SCRATCH / "tls.crt", SCRATCH / "tls.key"


def start_cluster(*, applications: bool = False) -> None:
    """Returns when the first node accepts pods. `kubectl` then acts as an administrator.

    `applications` needs iptables, and `kubernetes-addons` of ci/servers on the PATH.
    """
    run("ip", "address", "add", f"{NODE_ADDRESS}/32", "dev", "lo")
    start_control_plane()
    hide_machine_files()
    running[FIRST] = ()
    if applications:
        add_second_node()
    for node in running:
        start_containerd(node)
    load_image(SANDBOX_IMAGE, ["sleep", "infinity"], {})
    for node in running:
        start_kubelet(node)
    if applications:
        for node in running:
            start_proxy(node)
        start_dns()
        add_volumes(60)
        add_laptop()
    for node in running:
        wait_for(f"the node {node.name}", partial(is_ready, node))
    schedule_on(FIRST)


def is_ready(node: Node) -> bool:
    ready = '--output=jsonpath={.spec.taints}{.status.conditions[?(@.type=="Ready")].status}'
    return run("kubectl", "get", "node", node.name, ready, code=None) == "True"


def load_agent_image(program: Path, name: str = AGENT_IMAGE) -> None:
    """Imports `program` with the path and entry point of the release image. New containers use the last import."""
    load_image(name, ["stormglass"], {"/usr/local/bin/stormglass": program})


def add_namespace(name: str, pod_security: str = "privileged") -> None:
    """Returns when the namespace accepts pods. `pod_security` is the enforced level, such as `baseline`."""
    metadata = {"name": name, "labels": {"pod-security.kubernetes.io/enforce": pod_security}}
    apply({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})
    wait_for("the service account", lambda: run("kubectl", "get", "serviceaccounts", f"--namespace={name}"))


def add_volumes(count: int) -> None:
    """Offers empty volumes in the default class. Each serves one claim, and is not reused."""
    default = {"storageclass.kubernetes.io/is-default-class": "true"}
    objects: list[Object] = [
        {
            "apiVersion": "storage.k8s.io/v1",
            "kind": "StorageClass",
            "metadata": {"name": STORAGE_CLASS, "annotations": default},
            "provisioner": "kubernetes.io/no-provisioner",
        }
    ]
    for _ in range(count):
        folder = SCRATCH / "volumes" / f"volume-{secrets.token_hex(4)}"
        folder.mkdir(parents=True)
        # The kubelet does not apply `fsGroup` to a hostPath volume.
        folder.chmod(0o777)
        spec = {
            "storageClassName": STORAGE_CLASS,
            "capacity": {"storage": "100Gi"},
            "accessModes": ["ReadWriteOnce", "ReadWriteMany"],
            "hostPath": {"path": str(folder)},
        }
        metadata = {"name": folder.name}
        objects.append({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": metadata, "spec": spec})
    apply(*objects)


def apply(*objects: Object) -> None:
    items = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
    run("kubectl", "apply", "--server-side", "--validate=false", "--filename=-", stdin=items)


def write_json(path: Path, value: Object) -> Path:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps(value))
    return path


def write_kubeconfig(path: Path, token: str) -> Path:
    config = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "test", "cluster": {"server": SERVER, "certificate-authority": str(CERTIFICATE)}}],
        "users": [{"name": "test", "user": {"token": token}}],
        "contexts": [{"name": CONTEXT, "context": {"cluster": "test", "user": "test"}}],
        "current-context": CONTEXT,
    }
    return write_json(path, config)


def start_control_plane() -> None:
    names = f"IP:{NODE_ADDRESS},IP:{API_SERVICE_ADDRESS},DNS:kubernetes.default.svc"
    request = f"req -x509 -newkey rsa:2048 -nodes -subj /CN=test -addext subjectAltName={names}"
    run("openssl", *request.split(), "-keyout", KEY, "-out", CERTIFICATE)
    token = secrets.token_hex()
    (SCRATCH / "tokens.csv").write_text(f"{token},admin,admin,system:masters\n")
    write_kubeconfig(KUBECONFIG, token)
    start("etcd", "etcd", "--data-dir=/run/etcd")
    start(
        "kube-apiserver",
        "kube-apiserver",
        "--etcd-servers=http://127.0.0.1:2379",
        f"--bind-address={NODE_ADDRESS}",
        f"--advertise-address={NODE_ADDRESS}",
        f"--secure-port={API_PORT}",
        f"--tls-cert-file={CERTIFICATE}",
        f"--tls-private-key-file={KEY}",
        f"--kubelet-client-certificate={CERTIFICATE}",
        f"--kubelet-client-key={KEY}",
        "--kubelet-preferred-address-types=InternalIP",
        "--token-auth-file=tokens.csv",
        "--authorization-mode=RBAC",
        f"--service-account-key-file={KEY}",
        f"--service-account-signing-key-file={KEY}",
        f"--service-account-issuer={SERVER}",
        f"--service-cluster-ip-range={SERVICES}",
        "--allow-privileged",
    )
    wait_for("the API server", lambda: run("kubectl", "get", "--raw=/readyz", code=None) == "ok")
    client = (f"--kubeconfig={KUBECONFIG}", "--secure-port=0", "--leader-elect=false")
    start("kube-scheduler", "kube-scheduler", *client)
    start(
        "kube-controller-manager",
        "kube-controller-manager",
        *client,
        f"--root-ca-file={CERTIFICATE}",
        "--flex-volume-plugin-dir=flex",
        "--pvclaimbinder-sync-period=1s",
    )


def hide_machine_files() -> None:
    # containerd and the kubelet write to fixed paths in these directories.
    for fixed in ("/var/lib", "/var/log"):
        upper, work = Path(f"/run/upper{fixed}"), Path(f"/run/work{fixed}")
        run("mkdir", "-p", upper, work)
        run("mount", "-t", "overlay", "-o", f"lowerdir={fixed},upperdir={upper},workdir={work}", "overlay", fixed)
    # The kubelet sets these for the whole machine, so it gets copies.
    for setting in (
        "vm/overcommit_memory",
        "vm/panic_on_oom",
        "kernel/panic",
        "kernel/panic_on_oops",
        "kernel/keys/root_maxkeys",
        "kernel/keys/root_maxbytes",
    ):
        original = Path("/proc/sys", setting)
        (SCRATCH / original.name).write_text(original.read_text())
        run("mount", "--bind", SCRATCH / original.name, original)


def add_second_node() -> None:
    """Creates the namespaces of SECOND, with a link to FIRST."""
    gateway = "10.4.0.1"
    holder = start("second-node", "unshare", "--net", "--mount", "sleep", "infinity")
    wait_for("the second node", lambda: Path(f"/proc/{holder}/comm").read_text() == "sleep\n")
    running[SECOND] = ("nsenter", f"--target={holder}", "--net", "--mount")
    for fixed in ("/run", "/var/lib", "/var/log"):
        run(*SECOND.command("mount", "-t", "tmpfs", "tmpfs", fixed))
    for node, command in (
        (FIRST, f"link add second up type veth peer name eth0 netns {holder}"),
        (FIRST, f"address add {gateway}/24 dev second"),
        (FIRST, f"route add {SECOND.pods} via {SECOND.address}"),
        (SECOND, "link set lo up"),
        (SECOND, "link set eth0 up"),
        (SECOND, f"address add {SECOND.address}/24 dev eth0"),
        (SECOND, f"route add default via {gateway}"),
    ):
        run(*node.command("ip", *command.split()))
    Path("/proc/sys/net/ipv4/ip_forward").write_text("1")


def start_containerd(node: Node) -> None:
    network = {"type": "ptp", "ipam": {"type": "host-local", "subnet": node.pods, "routes": [{"dst": "0.0.0.0/0"}]}}
    write_json(node.folder / "cni/pods.conflist", {"cniVersion": "0.4.0", "name": "pods", "plugins": [network]})
    config = node.folder / "containerd.toml"
    config.write_text(f"""
        version = 2
        root = "/run/images"
        disabled_plugins = ["io.containerd.internal.v1.opt"]
        [plugins."io.containerd.grpc.v1.cri"]
        sandbox_image = "{SANDBOX_IMAGE}"
        restrict_oom_score_adj = true
        disable_apparmor = true
        cni = {{ bin_dir = "/usr/lib/cni", conf_dir = "{node.folder}/cni" }}
    """)
    start(f"containerd-{node.name}", *node.command("containerd", f"--config={config}"))
    wait_for("containerd", lambda: run(*node.command("find", "/run/containerd", "-name", "containerd.sock"), code=None))


def start_kubelet(node: Node) -> None:
    config = {
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "address": node.address,
        "authentication": {"x509": {"clientCAFile": str(CERTIFICATE)}},
        "authorization": {"mode": "AlwaysAllow"},
        "cgroupsPerQOS": False,
        "clusterDNS": [DNS_ADDRESS],
        "clusterDomain": DOMAIN,
        "enforceNodeAllocatable": [],
        "evictionHard": {"memory.available": "1Mi"},
        "failSwapOn": False,
        "imageGCHighThresholdPercent": 100,
        "makeIPTablesUtilChains": False,
        "oomScoreAdj": 0,
        "resolvConf": "/dev/null",
        "volumePluginDir": str(node.folder / "flex"),
    }
    start(
        f"kubelet-{node.name}",
        *node.command("kubelet"),
        f"--config={write_json(node.folder / 'kubelet.json', config)}",
        f"--kubeconfig={KUBECONFIG}",
        f"--root-dir={node.folder}/kubelet",
        f"--cert-dir={node.folder}/kubelet/pki",
        f"--hostname-override={node.name}",
        f"--node-ip={node.address}",
    )


def start_proxy(node: Node) -> None:
    # The kernel needs a route before kube-proxy's rules can translate an address. An empty bridge leads nowhere.
    run(*node.command("ip", "link", "add", "services", "up", "type", "bridge"))
    run(*node.command("ip", "route", "add", SERVICES, "dev", "services", "src", node.address))
    start(
        f"kube-proxy-{node.name}",
        *node.command("kube-proxy"),
        f"--kubeconfig={KUBECONFIG}",
        f"--hostname-override={node.name}",
        "--proxy-mode=iptables",
        "--healthz-bind-address=127.0.0.1:10256",
        # The size of the connection table is a setting of the whole machine.
        "--conntrack-max-per-core=0",
        "--oom-score-adj=0",
    )
    probe = ("get", "--raw=/readyz", f"--server=https://{API_SERVICE_ADDRESS}", "--request-timeout=1s")
    wait_for("kube-proxy", lambda: run(*node.command("kubectl", *probe), code=None) == "ok")


def start_dns() -> None:
    """Runs CoreDNS on the first node, so it needs no image."""
    run("ip", "address", "add", f"{DNS_ADDRESS}/32", "dev", "lo")
    (SCRATCH / "Corefile").write_text(f"""
        {DOMAIN} in-addr.arpa {{
            bind {DNS_ADDRESS}
            ready 127.0.0.1:8181
            kubernetes {{
                kubeconfig {KUBECONFIG} {CONTEXT}
                pods insecure
            }}
        }}
        . {{
            bind {DNS_ADDRESS}
            template ANY ANY {{
                rcode NXDOMAIN
            }}
        }}
    """)
    start("coredns", "coredns", "-conf=Corefile")
    wait_for("CoreDNS", lambda: run("curl", "--max-time", "1", "http://127.0.0.1:8181/ready", code=None) == "OK")


def add_laptop() -> None:
    """Creates the network namespace of `ON_LAPTOP`."""
    address = "10.3.0.2"
    run("ip", "netns", "add", "laptop")
    run("ip", "link", "add", "laptop", "up", "type", "veth", "peer", "name", "eth0", "netns", "laptop")
    for command in ("link set lo up", "link set eth0 up", f"address add {address} peer {NODE_ADDRESS} dev eth0"):
        run(*ON_LAPTOP, "ip", *command.split())
    run("ip", "route", "add", address, "dev", "laptop")
    # The node's address also has the node ports of Services.
    for rule in (f"--protocol tcp --dport {API_PORT} --jump ACCEPT", "--jump REJECT"):
        run(*ON_LAPTOP, "iptables", "--append", "OUTPUT", "--out-interface", "eth0", *rule.split())
