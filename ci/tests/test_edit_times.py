"""Tests ci/measure/edit_times.py on a crate of one line."""

import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "measure"))

import edit_times
from edit_times import Pair

SOURCE = "pub fn nothing() {}\n"
UNIT_TESTS = Pair("src/lib.rs", "--lib")


class Measuring(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(mock.patch.dict(os.environ, CARGO_TARGET_DIR=str(self.root / "target")))
        (self.root / "Cargo.toml").write_text('[package]\nname = "small"\nedition = "2024"\n')
        self.file = self.root / UNIT_TESTS.file
        self.file.parent.mkdir()
        self.file.write_text(SOURCE)

    def test_each_measured_build_has_its_edit_and_the_file_is_restored(self):
        has_edit = []
        for number, _ in enumerate(edit_times.measure(self.root, [UNIT_TESTS, UNIT_TESTS])):
            [binary] = [it for it in self.root.glob("target/debug/build/small/*/out/small-*") if not it.suffix]
            has_edit.append(f"EDIT_{number}".encode() in binary.read_bytes())
        self.assertEqual(has_edit, [True, True])
        self.assertEqual(self.file.read_text(), SOURCE)

    def test_the_file_is_restored_after_a_failed_build(self):
        with self.assertRaises(subprocess.CalledProcessError):
            list(edit_times.measure(self.root, [UNIT_TESTS, Pair("src/lib.rs", "--test absent-on-purpose")]))
        self.assertEqual(self.file.read_text(), SOURCE)


class RealPairs(unittest.TestCase):
    def test_their_files_exist(self):
        for pair in edit_times.PAIRS.values():
            self.assertTrue((edit_times.ROOT / pair.file).is_file(), pair)
