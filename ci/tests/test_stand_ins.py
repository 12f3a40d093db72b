"""Tests the cache of ci/stand-ins, and its way to the public images. ci/containers/stand_ins/tests starts the images."""

import io
import json
import os
import shutil
import subprocess
import tarfile
import tempfile
import time
import unittest
from pathlib import Path

CONTAINERS = Path(__file__).resolve().parents[1] / "containers"
LIMIT_SECONDS = 120
DAY_SECONDS = 24 * 3600
# There is no registry here. This logs its arguments, and saves the archive beside it.
DOCKER = """#!/bin/sh
echo "$1 $3 $4" >>"${0%/*}/calls"
[ -e "${0%/*}/public.tar" ] || exit 1
[ "$1" != save ] || cp "${0%/*}/public.tar" "$3"
"""


def contents(path):
    with tarfile.open(path) as archive:
        return {member.name: archive.extractfile(member).read() for member in archive}


class StandIns(unittest.TestCase):
    def setUp(self):
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.cache = self.home / "servers/stand-ins"
        self.ci = CONTAINERS
        (self.home / "docker").write_text(DOCKER)
        (self.home / "docker").chmod(0o755)

    def save(self, *images, real=""):
        environment = {
            "PATH": f"{self.home}:{os.environ['PATH']}",
            "STORMGLASS_SERVERS": str(self.cache.parent),
            "STORMGLASS_REAL_IMAGES": real,
        }
        command = [self.ci / "stand-ins", "--save", self.home / "out", *images]
        return subprocess.run(
            command, env=environment, capture_output=True, text=True, timeout=LIMIT_SECONDS, check=False
        )

    def cached(self):
        return {path.name for path in self.cache.glob("*.tar")}

    def edit_in_a_clone(self, script):
        self.ci = self.home / "clone"
        for folder in ("stand_ins", "stand-in-scripts"):
            shutil.copytree(CONTAINERS / folder, self.ci / folder, copy_function=shutil.copy)
        shutil.copy(CONTAINERS / "stand-ins", self.ci)
        with (self.ci / "stand-in-scripts" / script).open("a") as file:
            file.write("# edited\n")

    def test_an_edit_builds_only_its_image_again_and_keeps_the_other_version(self):
        self.assertEqual(self.save("redis", "shell").stderr, "")
        before = self.cached()
        self.edit_in_a_clone("redis-entrypoint")
        self.assertEqual(self.save("redis", "shell").stderr, "")
        self.assertLess(before, self.cached())
        self.assertEqual([name.partition("-")[0] for name in self.cached() - before], ["redis"])

    def test_only_an_archive_that_was_long_unused_is_removed(self):
        self.cache.mkdir(parents=True)
        for name, days in (("old.tar", 8), ("recent.tar", 6)):
            (self.cache / name).touch()
            os.utime(self.cache / name, (0, time.time() - days * DAY_SECONDS))
        self.assertEqual(self.save("shell").stderr, "")
        self.assertEqual(self.cached() & {"old.tar", "recent.tar"}, {"recent.tar"})

    def test_a_public_image_is_pulled_once_and_gets_the_tags(self):
        manifest = {"Config": "blobs/c", "RepoTags": ["postgres:18"], "Layers": ["blobs/a", "blobs/a"]}
        files = {"blobs/a": b"a", "blobs/c": b"c", "index.json": b"", "manifest.json": json.dumps([manifest]).encode()}
        with tarfile.open(self.home / "public.tar", "w") as archive:
            for name, content in files.items():
                member = tarfile.TarInfo(name)
                member.size = len(content)
                archive.addfile(member, io.BytesIO(content))
        for _ in range(2):
            self.assertEqual(self.save("postgresql-18=localhost:5000/db", real="1").stderr, "")

        calls = [line.split() for line in (self.home / "calls").read_text().splitlines()]
        self.assertEqual([(call[0], call[-1]) for call in calls], [("pull", "postgres:18"), ("save", "postgres:18")])
        saved = contents(self.home / "out/postgresql-18.tar")
        tagged = manifest | {"RepoTags": ["localhost:5000/db:latest"]}
        self.assertEqual(json.loads(saved.pop("manifest.json")), [tagged])
        self.assertEqual(saved, {"blobs/a": b"a", "blobs/c": b"c"})

    def test_errors_have_a_remedy(self):
        for image, real, remedy in (
            ("redis", "1", "run `ci/stand-ins --prepare` outside"),
            ("mongo", "", "run `ci/servers mongodb-8`"),
            ("oracle-23", "", "expected one of: consul, etcd"),
        ):
            refused = self.save(image, real=real)
            self.assertEqual(refused.returncode, 1)
            self.assertIn(remedy, refused.stderr)
            self.assertEqual(self.cached(), set())
