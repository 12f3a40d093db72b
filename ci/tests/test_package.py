"""Tests that ci/package writes the files that `cargo binstall` and the release workflow expect,
and that they work on other machines. ci/packages/try checks the same with the real binary.
"""

import base64
import csv
import email
import hashlib
import json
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

LOOKUPS = """
    module::configure();
    for name in ["listed:80", "db.test:80", "missing.test:80"] {
        let mut addresses: Vec<_> = std::net::ToSocketAddrs::to_socket_addrs(name).into_iter().flatten().collect();
        addresses.sort();
        println!("{addresses:?}");
    }
    println!("{:?}", std::env::home_dir());
"""
# It knows one host and one user. A real module crashes a static binary only with some versions of glibc.
NSS_MODULE = r"""
#define _GNU_SOURCE
#include <errno.h>
#include <netdb.h>
#include <nss.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
__attribute__((constructor)) static void check(void) {
    if (strcmp(program_invocation_short_name, "getent")) abort();
}
int _nss_own_gethostbyname2_r(char *name, int family, struct hostent *host, char *buffer, size_t size, int *e, int *h) {
    static char *addresses[] = {"\177\0\0\10", "\177\0\0\11", 0};
    *host = (struct hostent){name, addresses + 2, AF_INET, 4, addresses};
    *h = HOST_NOT_FOUND;
    return family == AF_INET && !strcmp(name, "db.test") ? NSS_STATUS_SUCCESS : NSS_STATUS_NOTFOUND;
}
int _nss_own_getpwuid_r(uid_t uid, struct passwd *user, char *buffer, size_t size, int *e) {
    *user = (struct passwd){"ada", "x", uid, 0, "", "/home/ada", "/bin/sh"};
    return NSS_STATUS_SUCCESS;
}
"""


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
        with tarfile.open(folder / npm_binary) as archive:
            # npm would refuse the whole project on another machine.
            self.assertFalse({"os", "cpu", "libc"} & json.load(archive.extractfile("package/package.json")).keys())
        with tarfile.open(folder / "stormglass-7.8.9.tgz") as archive:
            for file in json.load(archive.extractfile("package/package.json"))["exports"].values():
                declarations = re.sub(r"\.(m?)js$", r".d.\1ts", file)
                self.assertIn(declarations.replace("./", "package/"), archive.getnames())
        go = "stormglass-7.8.9-go.tar.gz"
        self.assertIn("module stormglass\n", run("tar", "-xOf", go, "stormglass/go.mod"))
        self.assertNotIn("_test.go", run("tar", "-tf", go))
        names = [go, name, deb.name, wheel.name, "stormglass-7.8.9.tgz", npm_binary.name]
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

    def test_it_installs_anywhere_and_only_a_static_binary_claims_every_distribution(self):
        portable = ["manylinux2014", "manylinux_2_17", "musllinux_1_1"]
        for flag, systems in [("-static", portable), ("-static-pie", portable), ("-pie", ["linux"])]:
            wheel = self.build(flag)
            tags = ["any", *(f"{system}_{platform.machine()}" for system in systems)]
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


class RustModules(unittest.TestCase):
    """Compiles single files, because a static build or one for another system would take many minutes."""

    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def compile(self, module, main, *flags):
        (self.folder / "module.rs").write_text(module)
        (self.folder / "main.rs").write_text(f"mod module; fn main() {{ {main} }}")
        subprocess.run(["rustc", "--edition=2024", "-Adead_code", "main.rs", *flags], cwd=self.folder, check=True)

    def test_a_fault_test_returns_on_a_mac_and_fails_there_in_ci(self):
        module = (ROOT / "harness/testing/src/platform.rs").read_text().replace("env::consts::OS", '"macos"')
        self.compile(module, 'print!("{}", module::should_skip())')
        for variables, code, answer in [({}, 0, "true"), ({"CI": "1"}, 101, ""), ({"STORMGLASS": "own"}, 0, "false")]:
            ended = subprocess.run([self.folder / "main"], env=variables, capture_output=True, text=True, check=False)
            self.assertEqual((ended.returncode, ended.stdout), (code, answer))
            self.assertEqual("needs Linux, and this is macos" in ended.stderr, answer != "false")

    def test_a_static_binary_leaves_nss_modules_to_getent(self):
        namespaces = ["unshare", "--map-root-user", "--mount", "--net"]
        if subprocess.run([*namespaces, "true"], check=False).returncode != 0:
            self.skipTest("needs user namespaces")
        link = re.search(r'link-arg-bins=(-Wl,--wrap.*)"', (ROOT / "harness/build.rs").read_text())[1]
        module = (ROOT / "harness/src/name_service.rs").read_text()
        self.compile(module, LOOKUPS, "-Ctarget-feature=+crt-static", f"-Clink-arg={link}")
        files = {
            "own.c": NSS_MODULE,
            "nsswitch.conf": "passwd: files own\nhosts:\tfiles own [NOTFOUND=return] dns\n",
            "hosts": "127.0.0.7 listed\n",
            "passwd": "",
        }
        for name, text in files.items():
            (self.folder / name).write_text(text)
        subprocess.run(["cc", "-shared", "-fPIC", "own.c", "-o", "libnss_own.so.2"], cwd=self.folder, check=True)
        # The cache of nscd would answer in place of these files.
        script = """[ ! -d /var/run/nscd ] || mount -t tmpfs none /var/run/nscd
            for file in nsswitch.conf hosts passwd; do mount --bind $file /etc/$file; done
            env -i LD_LIBRARY_PATH="$PWD" ./main"""
        printed = subprocess.check_output([*namespaces, "sh", "-ec", script], cwd=self.folder, text=True, timeout=60)
        expected = ["[127.0.0.7:80]", "[127.0.0.8:80, 127.0.0.9:80]", "[]", 'Some("/home/ada")']
        self.assertEqual(printed.splitlines(), expected)
