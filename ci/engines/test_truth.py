"""Runs the cases of ci/truth in pods. Arguments: PROGRAM [ARGUMENT OF ci/truth/run.py...]."""

import subprocess
import sys

from cluster import load_agent_image, start_cluster
from controller import PROGRAM
from engine import REPOSITORY
from image import load_stand_ins

TONIGHT = ("--tonight=20",)
TIMEOUT_SECONDS = 3300


def main() -> int:
    start_cluster(applications=True)
    load_agent_image(PROGRAM)
    # ci/truth/deploy.py has these names.
    load_stand_ins("python=localhost/python:truth", "redis=localhost/redis:truth")
    driver = (sys.executable, REPOSITORY / "ci/truth/run.py", PROGRAM, "--way=pods", "--jobs=2")
    return subprocess.run([*driver, *(sys.argv[2:] or TONIGHT)], check=False, timeout=TIMEOUT_SECONDS).returncode


if __name__ == "__main__":
    sys.exit(main())
