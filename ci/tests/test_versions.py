"""Tests that the pipelines, examples and pages name the workspace's version."""

import re
import tomllib
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
VERSION = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]


class Versions(unittest.TestCase):
    def test_images_are_tagged_with_the_version(self):
        files = [
            file
            for pattern in ("*.md", "docs/**/*", "ci/pipelines/**/*", "examples/**/*")
            for file in ROOT.glob(pattern)
        ]
        tags = [
            (str(file.relative_to(ROOT)), tag.decode())
            for file in files
            if file.is_file()
            for tag in re.findall(rb"\bstormglass:v?(\d+(?:\.\d+)+)", file.read_bytes())
        ]
        self.assertTrue(tags, "this test no longer finds the tags")
        self.assertEqual([(file, tag) for file, tag in tags if tag != VERSION], [], f"the version is {VERSION}")

    def test_the_published_checkers_have_the_version(self):
        manifest = tomllib.loads((ROOT / "checkers/modular/Cargo.toml").read_text())
        self.assertEqual(manifest["package"]["version"], VERSION)
