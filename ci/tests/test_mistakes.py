"""Tests that every mistake of the benchmark is unsafe, that a proof can fail, and what a measurement hunts."""

import importlib
import shutil
import subprocess
import sys
import tempfile
import tomllib
import unittest
from dataclasses import replace
from pathlib import Path
from unittest import mock

MISTAKES = Path(__file__).resolve().parents[1] / "mistakes"
# Stands in for Stormglass. It finds every mistake, but only beside the program and with `vary`.
FAKE_HUNT = """#!/bin/sh
test -f "${2%/*}/server.py" || exit 1
if [ "$3" != --opt=mistake=none ] && grep -q ^vary "$2"; then
    echo '{"runs": 1, "findings": [{"weight": "counts", "anomalies": [], "fingerprint": "server-crash"}]}'
else
    echo '{"runs": 1, "findings": []}'
fi
"""


def prove(*folders):
    command = [sys.executable, "-B", MISTAKES / "proof.py", *folders]
    return subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)


class Proofs(unittest.TestCase):
    def test_every_mistake_has_a_schedule_that_is_safe_without_it(self):
        done = prove(*sorted(target.parent for target in MISTAKES.glob("*/*/target.toml")))
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        self.assertEqual(len(done.stdout.splitlines()), 64)

    def test_a_mistake_without_an_effect_is_not_proven(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory())) / "chain"
        shutil.copytree(MISTAKES / "development/chain", folder)
        server = folder / "server.py"
        server.write_text(server.read_text().replace('"one-replica-confirms-read"', '"another name"'))
        done = prove(folder)
        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stdout, "one-replica-confirms-read +NOT PROVEN")


class Measurements(unittest.TestCase):
    def measure(self, *words):
        fake = Path(self.enterContext(tempfile.TemporaryDirectory())) / "stormglass"
        fake.write_text(FAKE_HUNT)
        fake.chmod(0o755)
        command = [sys.executable, "-B", MISTAKES / "measure.py", fake, *words, "--jobs=9"]
        return subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)

    def test_each_family_of_a_set_has_a_count(self):
        done = self.measure("development", "1")
        self.assertIn("chain: found 8 of 8\nmulti-paxos: found 8 of 8\n", done.stdout)

    def test_one_family_is_hunted_alone(self):
        done = self.measure("development/chain", "1")
        self.assertIn("chain: found 8 of 8\nfound 8 of 8;", done.stdout)

    def test_an_unknown_family_is_refused(self):
        done = self.measure("development/missing", "1")
        self.assertEqual(done.returncode, 1)
        self.assertIn("has no target.toml", done.stderr)

    def test_without_vary_hunts_a_copy_and_removes_it(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory())) / "chain"
        shutil.copytree(MISTAKES / "development/chain", folder)
        done = self.measure(folder, "1", "--without-vary")
        self.assertIn("chain: found 0 of 8\n", done.stdout)
        self.assertEqual(list(folder.glob("*.toml")), [folder / "target.toml"])
        self.assertIn("\nvary", (folder / "target.toml").read_text())

    def test_the_guard_hunts_as_many_mistakes_as_its_figure_counts(self):
        guard = tomllib.loads((MISTAKES.parent / "figures.toml").read_text())["hunt-unseen"]
        done = self.measure(*guard["programs"], "1")
        total = done.stdout.splitlines()[-2]
        self.assertIn(f" of {guard['total']};", total)


class Comparisons(unittest.TestCase):
    def compare(self, first, other):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name, text in {"first": first, "other": other}.items():
            (folder / name).write_text(text)
            (folder / name).chmod(0o755)
        command = [sys.executable, "-B", MISTAKES / "compare.py", folder / "first", "development/chain"]
        command += ["development/raft", "--against", folder / "other", "--seeds", "1", "2"]
        return subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)

    def test_a_binary_that_finds_less_fails(self):
        done = self.compare(FAKE_HUNT.replace("^vary", "^absent"), FAKE_HUNT)
        self.assertEqual(done.returncode, 1)
        self.assertIn("32 hunts miss what the other binary finds, and 0 find", done.stdout)

    def test_a_false_alarm_fails_the_first_binary_and_is_no_find_of_another(self):
        blind = FAKE_HUNT.replace("^vary", "^absent")
        accuses_raft = FAKE_HUNT.replace("=none", "=absent").replace("^vary", "'^name = .raft'")
        done = self.compare(blind, accuses_raft)
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertIn("left out raft", done.stdout)
        done = self.compare(accuses_raft, blind)
        self.assertEqual(done.returncode, 1)
        self.assertIn("has a finding in the correct raft", done.stderr)

    def test_chance_is_no_regression_but_half_the_speed_is(self):
        self.enterContext(mock.patch.object(sys, "path", [str(MISTAKES), *sys.path]))
        compare = importlib.import_module("compare")
        found = compare.measure.Outcome("raft", "a", 1.0, [], True, runs=10)
        missed = replace(found, is_unsafe=False)
        self.assertEqual(list(compare.regressions(5 * [[missed, found]] + 2 * [[found, missed]], 1)), [])
        self.assertIn("0.50 times", next(compare.regressions([[replace(found, runs=5), found]], 1)))
