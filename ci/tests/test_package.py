"""Tests that ci/package writes the files that `cargo binstall` and the release workflow expect."""

import platform
import re
import shutil
import subprocess
import tarfile
import tempfile
import tomllib
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
BINSTALL = tomllib.loads((ROOT / "harness/Cargo.toml").read_text())["package"]["metadata"]["binstall"]

# Compressing the real binary would take a minute.
PROGRAM = """#!/bin/sh
case $1$2 in
--version) echo stormglass 7.8.9 ;;
manualpages) echo page >"$3/stormglass.1" ;;
esac
"""
VARIABLES = {
    "repo": "REPOSITORY",
    "version": "7.8.9",
    "bin": "stormglass",
    "target-arch": platform.machine(),
    "target-family": "linux",
}


def render(template):
    return re.sub(r"\{ (\S+) \}", lambda match: VARIABLES[match[1]], template)


@unittest.skipUnless(shutil.which("dpkg-deb"), "ci/package needs Debian's tools")
class Package(unittest.TestCase):
    def test_packages_have_the_given_binary_where_installers_look(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (folder / "program").write_text(PROGRAM)
        (folder / "program").chmod(0o755)

        def run(*command):
            return subprocess.run(command, cwd=folder, check=True, stdout=subprocess.PIPE, text=True).stdout

        run(ROOT / "ci/package", "--binary", "program", ".")

        release, _, name = render(BINSTALL["pkg-url"]).rpartition("/")
        self.assertEqual(release, "REPOSITORY/releases/download/v7.8.9")
        with tarfile.open(folder / name) as archive:
            self.assertEqual(archive.extractfile(render(BINSTALL["bin-dir"])).read().decode(), PROGRAM)

        [deb] = folder.glob("stormglass_7.8.9_*.deb")
        self.assertRegex(run("dpkg-deb", "--contents", deb), r"-rwxr-xr-x root/root .* \./usr/bin/stormglass\n")
        # AppArmor 3 would fail on a profile in /etc, so postinst decides. ci/stock-kernel/run installs the package.
        run("dpkg-deb", "--raw-extract", deb, "deb")
        self.assertFalse((folder / "deb/etc").exists())
        profile = re.search(r"^profile=/(.*)", (folder / "deb/DEBIAN/postinst").read_text(), re.MULTILINE)[1]
        self.assertRegex((folder / "deb" / profile).read_text(), r" /usr/bin/stormglass .*\{\s+userns,")
        self.assertEqual(run("sha256sum", "--check", "SHA256SUMS"), f"{name}: OK\n{deb.name}: OK\n")
