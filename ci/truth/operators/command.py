"""The command that an operator would type."""

from operators import case as c
from operators.deployment import Deployment


def arguments(site: Deployment) -> list[str]:
    case = site.case
    is_etcd = case.topology == c.ETCD
    scheme = ("http" if is_etcd else "redis") + ("s" if case.tls else "")
    words = ["run", "etcd" if is_etcd else "redis", "--json", "-w", case.workload, "-r", "100"]
    words += ["--endpoint", ",".join(f"{scheme}://{process.address}" for process in site.given)]
    words += ["-t", f"{c.LOAD_SECONDS}s", "--recovery-limit", f"{c.RECOVERY_SECONDS}s"]
    if case.name.isdigit():
        words += ["--seed", case.name]
    if case.front in (c.TWEMPROXY, c.GRPC_PROXY):
        # They hide how full the servers are.
        words += ["--allow", "unmeasured"]
    if case.max_outage:
        words += ["--max-outage", f"{case.max_outage:g}s"]
    for name, value in options(site).items():
        words += ["--opt", f"{name}={value}"]
    return words


def options(site: Deployment) -> dict[str, str]:
    case = site.case
    chosen = {}
    if site.address.is_sentinel:
        chosen["sentinel"] = c.SENTINEL_NAME
    if site.reader:
        chosen["reader"] = site.reader.address
    if "round-robin" in case.settings:
        chosen["balance"] = "round-robin"
    if "redundant" in case.settings:
        chosen["redundancy"] = "required"
    if site.address.trusted:
        chosen["tls-ca"] = site.address.trusted
    if case.tls == c.OTHER_NAME:
        chosen["tls-name"] = c.SERVER_NAME
    if case.has_login and case.front == c.TWEMPROXY:
        # twemproxy has one password, and no users.
        chosen["password"] = c.ADMIN_PASSWORD
    elif case.has_login:
        chosen |= {"user": c.USER, "password": c.PASSWORD}
        if case.topology == c.ETCD:
            chosen["prefix"] = c.ETCD_PREFIX
    return chosen
