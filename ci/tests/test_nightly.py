"""Tests ci/nightly with stand-in stages, and that the real stages leave out no test."""

import os
import re
import shlex
import shutil
import signal
import subprocess
import tempfile
import tomllib
import unittest
from pathlib import Path

CI = Path(__file__).resolve().parents[1]
LIMIT_SECONDS = 120
STAGES = """
[needs]
works = "echo prepared"
broken = "false"

[stages]
good = { about = "passes", needs = ["works"], run = ["test -x ci/nightly", 'test -z "${GITHUB_STEP_SUMMARY:-}"'] }
bad = { about = "fails", run = ["false | true", "echo continued"] }
unprepared = { about = "cannot begin", needs = ["broken"], run = ["echo began"] }
leaky = { about = "leaves a process", run = ["sleep 600 & echo $!"] }
endless = { about = "hangs", run = ["timeout 600 sh -c 'echo $$; exec sleep 600' | cat", "echo continued"] }
"""
WITH_PROGRAM = """
[needs]
works = "echo prepared"
program = "echo building"

[stages]
names = { about = "names it", needs = ["works", "program"], run = ['echo "$PROGRAM"'] }
starts = { about = "starts it", needs = ["program"], run = ['"$PROGRAM"'] }
"""
GATE = """
gate = { stages = ["first", "second"], program = "echo packaging" }
needs = { program = "false" }

[stages]
first = { about = "skips", needs = ["program"], run = ["echo began; echo skipped: no disk", "seq -f '%g skipped' 0 10 10"] }
second = { about = "varies", needs = ["program"], run = ['eval "$SECOND"', 'eval "$LAST"'] }
rate = { about = "is not in the gate", run = ["false"] }
"""


def results(output):
    table = output.rpartition("\n\n")[2].splitlines()
    assert table[0].split() == ["stage", "result", "duration"], output
    rows = [re.fullmatch(r"(\S+) +(not run|.*?(?= +\d+ min \d+ s$)).*", row) for row in table[1:]]
    return [(row[1], row[2]) for row in rows]


def is_running(pid):
    try:
        return ") Z " not in Path(f"/proc/{pid}/stat").read_text()
    except OSError:
        return False


class Runner(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.file = self.folder / "stages.toml"
        self.file.write_text(STAGES)

    def start(self, *arguments):
        # A shell ignores SIGINT in its background jobs, and these tests may run in one.
        command = ["env", "--default-signal", CI / "nightly", "--file", self.file, *arguments]
        environment = os.environ | {"GITHUB_STEP_SUMMARY": "summary.md"}
        process = subprocess.Popen(
            command, cwd=self.folder, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        )
        self.enterContext(process)
        self.addCleanup(process.terminate)
        return process

    def finish(self, code, *arguments):
        process = self.start(*arguments)
        output = process.communicate(timeout=LIMIT_SECONDS)[0]
        self.assertEqual(process.returncode, code, output)
        return output

    def test_only_the_named_stages_run(self):
        output = self.finish(0, "good", "good")
        self.assertEqual(results(output), [("good", "passed")])
        self.assertIn("prepared", output.splitlines())

    def test_all_stages_run_by_default_and_continue_after_failures(self):
        self.file.write_text(STAGES.partition("endless")[0])
        output = self.finish(1)
        expected = [("good", "passed"), ("bad", "failed"), ("unprepared", "setup failed"), ("leaky", "passed")]
        self.assertEqual(results(output), expected)
        self.assertIn("continued", output.splitlines())
        self.assertNotIn("began", output)

    def test_the_list_runs_nothing(self):
        lines = self.finish(0, "--list").splitlines()
        self.assertEqual([line.split()[0] for line in lines], ["good", "bad", "unprepared", "leaky", "endless"])

    def test_bad_input_is_refused_before_any_stage(self):
        output = self.finish(2, "good", "god")
        self.assertIn("unknown stage god; expected one of: good, bad", output)
        self.assertNotIn("prepared", output.splitlines())
        self.assertIn("must be positive", self.finish(2, "--time-limit", "0"))
        for wrong in (STAGES.replace('["works"]', '["work"]'), STAGES.replace("needs =", "need ="), "["):
            self.file.write_text(wrong)
            self.assertIn("cannot read the stages", self.finish(2))

    def test_the_program_is_built_unless_one_is_given(self):
        self.file.write_text(WITH_PROGRAM)
        self.assertRegex(self.finish(0, "names"), r"(?ms)^building$.*/release/stormglass$")
        given = self.folder / "given"
        given.write_text("#!/bin/sh\necho started\n")
        given.chmod(0o755)
        lines = self.finish(0, "--program", "given").splitlines()
        self.assertNotIn("building", lines)
        self.assertIn("prepared", lines)
        self.assertIn("started", lines)

    def test_a_program_that_cannot_start_is_refused(self):
        for wrong in ("absent", "stages.toml", "."):
            self.assertIn("is not an executable file", self.finish(2, "good", "--program", wrong))

    def test_no_process_outlives_its_command(self):
        pid = re.search(r"^\d+$", self.finish(0, "leaky"), re.MULTILINE)[0]
        self.assertFalse(is_running(pid))

    def test_a_stage_ends_at_the_time_limit_and_the_next_begins(self):
        self.file.write_text(STAGES + 'next = { about = "hangs too", run = ["sleep 600"] }')
        output = self.finish(1, "endless", "next", "--time-limit", "0.002")
        self.assertEqual(results(output), [("endless", "timed out"), ("next", "timed out")])
        self.assertNotIn("continued", output)

    def test_a_signal_ends_the_stage_and_still_gives_the_table(self):
        for ending in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            process = self.start("bad", "endless", "good", "--time-limit", str(LIMIT_SECONDS / 60))
            pid = next(line.strip() for line in process.stdout if line.strip().isdigit())
            process.send_signal(ending)
            output = process.communicate(timeout=LIMIT_SECONDS)[0]
            self.assertEqual(process.returncode, 128 + ending, output)
            self.assertEqual(results(output), [("bad", "failed"), ("endless", "interrupted"), ("good", "not run")])
            self.assertFalse(is_running(pid))


class Gate(unittest.TestCase):
    def setUp(self):
        self.clone = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.clone / "ci").mkdir()
        for script in ("gate", "nightly"):
            shutil.copy(CI / script, self.clone / "ci")
        (self.clone / "ci/stages.toml").write_text(GATE)
        (self.clone / ".gitignore").write_text("target\n")
        self.git("init")
        self.git("add", ".")
        self.git("commit", "-m", "first")

    def git(self, *arguments):
        author = ["-c", "user.name=test", "-c", "user.email=test@example.org", "-c", "commit.gpgsign=false"]
        subprocess.run(["git", *author, *arguments], cwd=self.clone, check=True, capture_output=True)

    def finish(self, code, *arguments, second="true", last="true"):
        environment = os.environ | {"CARGO_TARGET_DIR": "target", "SECOND": second, "LAST": last}
        command = [self.clone / "ci/gate", *arguments]
        ended = subprocess.run(
            command, env=environment, capture_output=True, text=True, timeout=LIMIT_SECONDS, check=False
        )
        self.assertEqual(ended.returncode, code, ended)
        return ended.stdout + ended.stderr

    def test_it_runs_its_stages_with_one_build_of_its_own_program(self):
        output = self.finish(0)
        self.assertEqual(results(output), [("first", "passed"), ("second", "passed")])
        self.assertEqual(output.splitlines().count("packaging"), 1)

    def test_it_resumes_only_on_the_same_commit_and_still_lists_the_skips(self):
        self.finish(128 + signal.SIGTERM, second="kill $PPID; sleep 600")
        output = self.finish(0)
        self.assertNotIn("began", output.splitlines())
        self.assertIn("Skipped:\n  first: skipped: no disk\n  first: 10 skipped\nThe stages", output)
        self.git("commit", "--allow-empty", "-m", "second")
        self.assertIn("began", self.finish(0).splitlines())

    def test_a_stage_that_passes_only_when_repeated_fails_it(self):
        self.finish(1, second="false")
        for _ in range(2):
            self.assertEqual(results(self.finish(1))[1], ("second", "passed only when repeated"))

    def test_no_later_ending_erases_a_failure(self):
        for last, code in (("kill $PPID; sleep 600", 128 + signal.SIGTERM), ("kill -KILL $PPID", -signal.SIGKILL)):
            self.git("commit", "--allow-empty", "-m", last)
            self.finish(code, second="false", last=last)
            self.assertEqual(results(self.finish(1))[1], ("second", "passed only when repeated"))

    def test_it_lists_the_skips_of_each_test_runner(self):
        skips = [
            "servers: redis-6.0 is untested: no network",
            "--- SKIP: TestCart (0.00s)",
            "﹣ carts (0.1ms) # no Docker",
            "SKIPPED [1] test_cart.py:3: no Docker",
            "test result: ok. 1 passed; 0 failed; 3 ignored; 0 measured",
        ]
        others = ["ℹ skipped 0", "test result: ok. 1 passed; 0 failed; 0 ignored; 0 measured"]
        output = self.finish(0, second=shlex.join(["printf", "%s\\n", *skips, *others]))
        self.assertEqual(re.findall(r"^  second: (.*)", output, re.MULTILINE), skips)

    def test_no_stage_passes_on_changed_files(self):
        self.git("config", "status.showUntrackedFiles", "no")
        self.assertEqual(results(self.finish(1, second="touch edit"))[1], ("second", "files changed"))
        self.assertIn("the gate judges a commit", self.finish(2))

    def test_it_takes_no_other_binary_or_stages(self):
        self.assertIn("not allowed with", self.finish(2, "--file", CI / "stages.toml"))
        self.assertIn("not allowed with", self.finish(2, "--program", "/bin/true"))

    def test_a_release_requires_it(self):
        workflow = (CI.parent / ".github/workflows/release.yml").read_text()
        self.assertIn("- run: ci/gate\n", workflow)
        self.assertRegex(workflow, r"publish:\n +needs: \[test, gate,")
        subprocess.run([CI / "gate", "--list"], check=True, capture_output=True, timeout=LIMIT_SECONDS)


class RealStages(unittest.TestCase):
    stages = tomllib.loads((CI / "stages.toml").read_text())["stages"]

    def test_they_are_listed(self):
        listed = subprocess.check_output([CI / "nightly", "--list"], text=True, timeout=LIMIT_SECONDS)
        self.assertEqual([line.split()[0] for line in listed.splitlines()], list(self.stages))

    def test_a_stage_needs_the_program_exactly_if_it_uses_the_shared_one(self):
        for name, stage in self.stages.items():
            commands = " ".join(stage["run"])
            uses_it = "$PROGRAM" in commands and "cargo build" not in commands
            self.assertEqual("program" in stage.get("needs", []), uses_it, name)

    def test_the_workflow_builds_the_program_once_for_all_stages(self):
        workflow = (CI.parent / ".github/workflows/nightly.yml").read_text()
        before, _, stage_job = workflow.partition("\n  stage:\n")
        build = tomllib.loads((CI / "stages.toml").read_text())["needs"]["program"]
        self.assertEqual(before.count(f"- run: {build}\n"), 1)
        self.assertNotIn("cargo build", stage_job)
        uploaded = re.search(r"upload-artifact.*\s+with:\s+name: (\S+)\s+path: \S+/(\S+)", before)
        downloaded = re.search(r"download-artifact.*\s+with:\s+name: (\S+)\s+path: (\S+)", stage_job)
        self.assertEqual(downloaded[1], uploaded[1])
        program = f"{downloaded[2]}/{uploaded[2]}"
        self.assertIn(f"chmod +x {program}\n", stage_job)
        self.assertIn(f"ci/nightly --program {program} ", stage_job)

    def test_the_stages_of_a_test_binary_together_run_all_its_tests(self):
        selections = {}
        for command in (command for stage in self.stages.values() for command in stage["run"]):
            # These repeat some tests with another engine or binary.
            if command.startswith(("STORMGLASS_ENGINE=", "STORMGLASS_REFERENCE=")):
                continue
            command = command.replace("--workspace", "--release -p harness")
            binary, _, arguments = command.partition(" -- ")
            if "cargo test" in binary and (words := set(shlex.split(arguments)) - {"--ignored", "--nocapture"}):
                skipped = {word.removeprefix("--skip=") for word in words if word.startswith("--skip=")}
                selected = {word for word in words if not word.startswith("--skip=")}
                selections.setdefault((binary, "--ignored" in arguments), []).append((selected, skipped))
        self.assertTrue(selections)
        for binary, parts in selections.items():
            # A stage is complete if it skips only what complete stages select.
            covered = set()
            for _ in parts:
                covered = covered.union(*(selected for selected, skipped in parts if skipped <= covered))
            self.assertEqual([skipped for selected, skipped in parts if not selected], [covered], binary)

    def test_every_filter_still_names_tests(self):
        for command in (command for stage in self.stages.values() for command in stage["run"]):
            if found := re.search(r"-p (\w+) --test (\w+) -- (.*)", command.replace("--workspace", "-p harness")):
                files = CI.parent.glob(f"{found[1]}/tests/{found[2]}/**/*.rs")
                sources = "".join(file.read_text() for file in files)
                for word in set(found[3].replace("--skip=", "").split()) - {"--ignored", "--include-ignored"}:
                    names = [f"mod {module};" for module in word.split("::")[:-1]] or [word]
                    self.assertTrue(all(name in sources for name in names), f"no test matches {word} in `{command}`")
