"""Tests ci/samples on small pages, with `echo` in place of the program."""

import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

CI = Path(__file__).resolve().parents[1]


def sample(commands, output, mark="output"):
    return f"Text.\n\n```sh\n{commands}\n```\n```{mark}\n{output}```\n"


class Samples(unittest.TestCase):
    def setUp(self):
        self.page = Path(self.enterContext(tempfile.TemporaryDirectory())) / "page.md"

    def finish(self, code, text, *arguments, section=""):
        self.page.write_text(text)
        environment = os.environ | {"STORMGLASS": shutil.which("echo")}
        command = [CI / "samples", *arguments, f"{self.page}{section}"]
        done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=120, check=False)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stdout

    def test_stale_output_fails_with_the_difference_and_the_remedy(self):
        stale = sample("stormglass at 2.5 s", "at 1.5 s\n")
        output = self.finish(1, stale)
        self.assertIn("page.md:6: the output is stale", output)
        self.assertIn("-at 1.5 s\n+at 2.5 s\n", output)
        self.assertIn("ci/samples --update", output)
        self.assertEqual(self.page.read_text(), stale)

    def test_an_update_fills_in_output_and_keeps_gaps(self):
        words = r"printf '%s\n' one two 'three 3' four five"
        self.finish(0, sample("echo a", "") + sample(words, "one\n…\nthree 2\n…\n"), "--update")
        self.assertEqual(self.page.read_text(), sample("echo a", "a\n") + sample(words, "one\n…\nthree 3\n…\n"))

    def test_only_a_gap_leaves_out_lines(self):
        self.finish(0, sample("seq 5", "…\n2\n…\n5\n"))
        self.assertIn("3 failed", self.finish(1, "".join(sample("seq 3", text) for text in ("1\n2\n", "…\n2\n", ""))))

    def test_the_time_in_a_directory_name_may_differ(self):
        self.finish(0, sample("echo runs/20260101T000000Z-1/report.html", "runs/20251231T235959Z-1/report.html\n"))

    def test_samples_share_files_and_the_shell(self):
        first = sample("mkdir sub && cd sub\nfor n in 1 2; do\n  last=$n\ndone\nfalse  # exits with 1", "")
        file = "```toml\n# a.toml\nit's = 1\n```\n"
        self.finish(0, first + file + sample("echo $last \\\n  $(tail -1 ../sub/a.toml)", "2 it's = 1\n"))

    def test_a_section_runs_and_is_updated_alone(self):
        def page(output):
            other = sample("false", "")
            own = f"```text\n## No heading\n```\n### Step\n{sample('echo new', output)}"
            return f"## First\n{other}## The `second` one\n{own}## Third\n{other}"

        self.assertIn("one:19: the output is stale", self.finish(1, page("old\n"), section="#the-second-one"))
        self.finish(0, page("old\n"), "--update", section="#the-second-one")
        self.assertEqual(self.page.read_text(), page("new\n"))
        self.assertIn("no `##` heading", self.finish(1, page("new\n"), section="#fourth"))

    def test_a_wrong_exit_code_fails_even_an_update(self):
        self.assertIn("exited with 0, not 1", self.finish(1, sample("true  # exits with 1\necho a", ""), "--update"))

    def test_a_refusal_shows_its_error(self):
        self.finish(0, sample("sh -c 'echo wrong >&2; exit 254'  # exits with 254", "wrong\n"))

    def test_varying_output_runs_only_on_request(self):
        page = sample("echo new", "old\n", "output varies")
        self.assertIn("0 ran", self.finish(0, page, "--update"))
        self.finish(0, page, "--update", "--varying")
        self.assertIn("\nnew\n", self.page.read_text())

    def test_varying_output_must_keep_its_verdict(self):
        shown = "✓ VALID  store\n  5 operations\n"
        self.finish(0, sample("echo '✓ VALID  store'", shown, "output varies"), "--varying")
        self.finish(1, sample("echo '! VALID  store'", shown, "output varies"), "--varying")

    def test_output_with_a_code_block_needs_a_longer_fence(self):
        self.assertIn("use a longer fence", self.finish(1, sample("echo '```'", ""), "--update"))
        self.finish(0, "```sh\necho '```'\n```\n````output\n```\n````\n")

    def test_output_without_a_command_is_refused(self):
        self.assertIn("not directly below", self.finish(1, "```sh\ntrue\n```\nText.\n```output\n```\n"))
