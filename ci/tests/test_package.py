"""Tests that ci/package writes the files that `cargo binstall` and the release workflow expect."""

import base64
import csv
import email
import hashlib
import platform
import re
import shutil
import subprocess
import tarfile
import tempfile
import tomllib
import unittest
import zipfile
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
        # AppArmor 3 would fail on a profile in /etc, so postinst decides. ci/platforms/stock-kernel/run installs the package.
        run("dpkg-deb", "--raw-extract", deb, "deb")
        self.assertFalse((folder / "deb/etc").exists())
        profile = re.search(r"^profile=/(.*)", (folder / "deb/DEBIAN/postinst").read_text(), re.MULTILINE)[1]
        self.assertRegex((folder / "deb" / profile).read_text(), r" /usr/bin/stormglass .*\{\s+userns,")

        [wheel] = folder.glob("stormglass-7.8.9-*.whl")
        with zipfile.ZipFile(wheel) as archive:
            self.assertIn(b"==== tokio-", archive.read("stormglass-7.8.9.dist-info/licenses/third-party-licences"))
        [npm_binary] = folder.glob("stormglass-linux-*-7.8.9.tgz")
        names = [name, deb.name, wheel.name, "stormglass-7.8.9.tgz", npm_binary.name]
        self.assertCountEqual(run("sha256sum", "--check", "SHA256SUMS").splitlines(), [f"{it}: OK" for it in names])


class Wheel(unittest.TestCase):
    def build(self, *flags):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (folder / "main.c").write_text('#include <stdio.h>\nint main() { puts("stormglass 7.8.9-rc.1"); }')
        subprocess.run(["cc", "main.c", *flags], cwd=folder, check=True)
        (folder / "licences").mkdir()
        (folder / "licences/LICENSE").write_text("text")
        name = subprocess.check_output([ROOT / "ci/packages/wheel", "a.out", "licences", "."], cwd=folder, text=True)
        return self.enterContext(zipfile.ZipFile(folder / name.strip()))

    def test_only_a_static_binary_is_offered_to_every_distribution(self):
        portable = ["manylinux2014", "manylinux_2_17", "musllinux_1_1"]
        for flag, systems in [("-static", portable), ("-static-pie", portable), ("-pie", ["linux"])]:
            wheel = self.build(flag)
            tags = [f"{system}_{platform.machine()}" for system in systems]
            self.assertEqual(Path(wheel.filename).name, f"stormglass-7.8.9rc1-py3-none-{'.'.join(tags)}.whl")
            fields = email.message_from_bytes(wheel.read("stormglass-7.8.9rc1.dist-info/WHEEL"))
            self.assertEqual(fields.get_all("Tag"), [f"py3-none-{tag}" for tag in tags])

    def test_the_record_has_the_hash_and_size_of_every_file(self):
        wheel = self.build()
        rows = list(csv.reader(wheel.read("stormglass-7.8.9rc1.dist-info/RECORD").decode().splitlines()))
        self.assertEqual([row[0] for row in rows], wheel.namelist())
        for path, digest, size in rows[:-1]:
            content = wheel.read(path)
            expected = base64.urlsafe_b64encode(hashlib.sha256(content).digest()).decode()
            self.assertEqual(f"{digest}=", f"sha256={expected}")
            self.assertEqual(int(size), len(content))
