"""Takes the pictures of a page from the files that its samples wrote, so that text and pictures show the same runs."""

import os
import subprocess
from pathlib import Path

from manual import ROOT, PageError

BROWSER_TESTS = ROOT / "results/tests/pages"
PAGES = [ROOT / f"docs/results/{name}.md" for name in ("reports", "hunts")]
LIMIT_SECONDS = 900


def take(page: Path, binary: Path, directory: Path) -> None:
    if not (BROWSER_TESTS / "node_modules").exists():
        subprocess.run(["npm", "ci", "--no-audit", "--no-fund", "--ignore-scripts"], cwd=BROWSER_TESTS, check=True)
    command = ["node", str(BROWSER_TESTS / "manual-pictures.js"), page.stem, str(ROOT / "docs/pictures")]
    environment = os.environ | {"STORMGLASS": str(binary)}
    if subprocess.run(command, cwd=directory, env=environment, timeout=LIMIT_SECONDS, check=False).returncode:
        raise PageError("cannot take the pictures; the error is above")
