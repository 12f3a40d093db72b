"""Runs the manual's guide to pods on what that guide assumes. Arguments: PROGRAM [FLAG OF ci/samples...]."""

import os
import subprocess
import sys

from cluster import add_namespace, load_agent_image, start_cluster
from controller import PROGRAM
from engine import REPOSITORY, run
from etcd_pods import MANIFESTS
from image import load_stand_ins

GUIDE = REPOSITORY / "docs/systems/containers.md#test-pods-in-kubernetes"
# The page has these names.
AGENT_IMAGE = "registry.example.org/stormglass:0.8.0-base"
NAMESPACES = {"etcd": "etcd", "redis": "cache"}
TIMEOUT_SECONDS = 1800


def main() -> int:
    start_cluster(applications=True)
    load_agent_image(PROGRAM, AGENT_IMAGE)
    load_stand_ins("etcd=localhost/etcd:test", "redis=localhost/redis:test")
    for name, namespace in NAMESPACES.items():
        add_namespace(namespace)
        run("kubectl", f"--namespace={namespace}", "apply", f"--filename={MANIFESTS}/{name}.yaml")
    for name, namespace in NAMESPACES.items():
        run("kubectl", f"--namespace={namespace}", "rollout", "status", f"statefulset/{name}", "--timeout=4m")
    command = [str(REPOSITORY / "ci/samples"), *sys.argv[2:], str(GUIDE)]
    environment = os.environ | {"STORMGLASS": str(PROGRAM)}
    return subprocess.run(command, env=environment, check=False, timeout=TIMEOUT_SECONDS).returncode


if __name__ == "__main__":
    sys.exit(main())
