"""Starts a Docker engine and a Nomad cluster of two clients with access control, on loopback."""

import json
import os
import re
from typing import Any

from engine import REPOSITORY, SCRATCH, run, start, wait_for

VOLUME = SCRATCH / "volume"
DOCKER = "unix:///run/docker.sock"

SERVER = """
server {
  enabled          = true
  bootstrap_expect = 1
}
"""

CLIENT = """
name                 = "%(name)s"
data_dir             = "%(home)s/data"
bind_addr            = "127.0.0.1"
disable_update_check = true
ports { http = %(port)d }
acl { enabled = true }
advertise {
  http = "127.0.0.1"
  rpc  = "127.0.0.1"
  serf = "127.0.0.1"
}
consul {
  auto_advertise   = false
  client_auto_join = false
  server_auto_join = false
}
client {
  enabled           = true
  servers           = ["127.0.0.1"]
  node_pool         = "%(pool)s"
  network_interface = "lo"
  cpu_total_compute = 4000
  memory_total_mb   = 8192
  options = {
    "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean,consul,vault"
    "driver.allowlist"     = "%(driver)s"
  }
  host_volume "stormglass" { path = "%(volume)s" }
  host_volume "unshared" { path = "%(home)s/unshared" }
}
plugin "docker" {
  config {
    endpoint         = "%(docker)s"
    allow_privileged = %(privileged)s
    allow_caps       = ["all"]
    # The clients share one engine, and the image cannot be pulled again.
    gc {
      image = false
      dangling_containers { enabled = false }
    }
  }
}
"""


def api(path: str) -> Any:
    return json.loads(run("nomad", "operator", "api", "-X", "GET", f"/v1/{path}"))


def node(name: str) -> Any:
    return next((each for each in api("nodes") if each["Name"] == name), {})


def await_client(name: str) -> None:
    wait_for(f"the client {name}", lambda: node(name).get("Status") == "ready")


def start_agent(name: str, *, pool: str = "default", driver: str = "docker", privileged: bool = True) -> None:
    """Starts a client. The first one is also the server."""
    earlier = len(list(SCRATCH.glob("*/agent.hcl")))
    home = SCRATCH / name
    (home / "unshared").mkdir(parents=True)
    settings = {"name": name, "home": home, "port": 4646 + 10 * earlier, "pool": pool, "driver": driver}
    settings |= {"volume": VOLUME, "docker": DOCKER, "privileged": json.dumps(privileged)}
    (home / "agent.hcl").write_text(CLIENT % settings + ("" if earlier else SERVER))
    start(name, "sh", "-c", 'echo $$ >"$0/pid" && exec nomad agent -config "$0/agent.hcl"', home)


def token(*, without: str = "nothing") -> str:
    """Returns a token with the documented policy, less one capability."""
    policy = re.findall(r"```hcl\n(namespace .*?)```", (REPOSITORY / "docs/ci/pipelines.md").read_text(), re.DOTALL)[0]
    policy = re.sub(f'"{without}",?', "", policy)
    run("nomad", "acl", "policy", "apply", f"without-{without}", "-", stdin=policy)
    return str(json.loads(run("nomad", "acl", "token", "create", "-json", f"-policy=without-{without}"))["SecretID"])


def start_cluster() -> None:
    os.environ.update(DOCKER_HOST=DOCKER, NOMAD_ADDR="http://127.0.0.1:4646")
    VOLUME.mkdir()
    (SCRATCH / "docker.json").write_text(json.dumps({"hosts": [DOCKER], "data-root": "/run/engine", "iptables": False}))
    start("docker", "dockerd", "--config-file", SCRATCH / "docker.json", "--exec-opt", "native.cgroupdriver=cgroupfs")
    wait_for("Docker", lambda: run("docker", "ps", code=None))
    start_agent("first")
    bootstrap = wait_for("the server", lambda: run("nomad", "acl", "bootstrap", "-json", code=None))
    os.environ["NOMAD_TOKEN"] = json.loads(bootstrap)["SecretID"]
    start_agent("second")
    await_client("first")
    await_client("second")
