"""Checks that the manual shows the real output of its commands.

A block marked `output` directly below a block marked `sh` is the standard output of that block's last command, at
80 columns. It must repeat exactly, apart from wall times. A block marked `output varies` runs only with --varying, and
only its verdict must repeat. A line `…` stands for lines that are left out; --update keeps such gaps.

The samples of a page run in order, in one Bash, in a directory with a copy of examples/. Commands without output do
not run. A comment `# exits with 1` gives an exit code, and a command that exits with 254 shows its error. A code block
whose first line is a comment with a file name becomes that file. STORMGLASS names the binary; the default is the debug
build. `PAGE#ANCHOR` runs only the `##` section with that anchor. ci/examples/container-guides runs the pages that need
containers.
"""

import argparse
import os
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

import manual
import outputs
import pictures
import shell
from manual import File, Output, PageError, Script


@dataclass
class Outcome:
    samples: int = 0
    rewritten: int = 0
    problems: list[str] = field(default_factory=list)


@dataclass(frozen=True)
class Options:
    binary: Path
    update: bool
    varying: bool
    pictures: bool


def is_wanted(step: Script | File, options: Options) -> bool:
    return isinstance(step, Script) and step.output is not None and (options.varying or not step.output.varies)


def printed(page: Path, text: str, options: Options) -> list[tuple[Output, str]]:
    """Runs the samples of a page, and pairs what it shows with what they printed."""
    steps = list(manual.steps(text))
    samples: list[tuple[Output, str]] = []
    if not any(is_wanted(step, options) for step in steps):
        return samples
    with tempfile.TemporaryDirectory(prefix="samples-") as name:
        directory = Path(name).resolve()
        with shell.started(options.binary, directory) as bash:
            has_skipped = False
            for step in steps:
                if isinstance(step, File):
                    # A skipped command may have created or entered the directory of the file that a fix changes.
                    if not (step.function and has_skipped):
                        bash.write(step)
                elif step.output and is_wanted(step, options):
                    texts = [bash.run(command) for command in step.commands]
                    samples.append((step.output, texts[-1].replace(str(directory), "/home/you")))
                else:
                    has_skipped = True
        if options.pictures and page.resolve() in pictures.PAGES:
            pictures.take(page, options.binary, directory)
    return samples


def check(argument: Path, options: Options) -> Outcome:
    name = os.path.relpath(argument)
    file_name, _, anchor = argument.name.partition("#")
    page = argument.with_name(file_name)
    try:
        original = page.read_text()
        samples = printed(page, manual.only_section(original, anchor) if anchor else original, options)
    except (OSError, PageError) as error:
        return Outcome(problems=[f"{name}: {error}"])
    outcome = Outcome(samples=len(samples))
    text = original
    # From the last sample to the first, so that a replacement moves none that is still to come.
    for shown, actual in reversed(samples):
        if outputs.matches(shown.text, actual):
            continue
        if options.update:
            new = outputs.refreshed(shown.text, actual)
            if f"\n{shown.fence}" in f"\n{new}":
                outcome.problems.append(f"{name}:{shown.line}: the output has a code block; use a longer fence")
                continue
            text = text[: shown.start] + new + text[shown.start + len(shown.text) :]
            outcome.rewritten += 1
        elif not shown.varies or outputs.missing_verdicts(shown.text, actual):
            difference = outputs.difference(shown.text, actual)
            flags = "--update --varying" if shown.varies else "--update"
            remedy = f"If the new output is right, run `ci/samples {flags} {name}` and read the text around it."
            outcome.problems.insert(0, f"{name}:{shown.line}: the output is stale\n{difference}\n{remedy}")
    if text != original:
        if page.read_text() != original:
            return Outcome(problems=[f"{name}: the page was edited while its samples ran; repeat the update"])
        page.write_text(text)
    return outcome


def main() -> int:
    parser = argparse.ArgumentParser("ci/samples", description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("pages", nargs="*", type=Path, metavar="PAGE", help="default: the whole manual")
    parser.add_argument("--update", action="store_true", help="rewrite stale output")
    parser.add_argument("--varying", action="store_true", help="also run the samples marked `output varies`")
    parser.add_argument("--pictures", action="store_true", help="take the pictures again, and rewrite their pages")
    arguments = parser.parse_args()
    built = manual.ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "debug/stormglass"
    binary = Path(os.environ.get("STORMGLASS", built)).resolve()
    if not binary.is_file():
        parser.error(f"{binary} does not exist; run `cargo build`, or set STORMGLASS")
    options = Options(
        binary,
        update=arguments.update or arguments.pictures,
        varying=arguments.varying or arguments.pictures,
        pictures=arguments.pictures,
    )
    pages = arguments.pages or (pictures.PAGES if options.pictures else manual.pages())
    # Runs on real processes would compete for the CPU and for ports.
    jobs = 1 if options.varying else len(os.sched_getaffinity(0))
    with ThreadPoolExecutor(jobs) as pool:
        outcomes = list(pool.map(lambda page: check(page, options), pages))
    problems = [problem for outcome in outcomes for problem in outcome.problems]
    for problem in problems:
        print(problem, end="\n\n")
    samples = sum(outcome.samples for outcome in outcomes)
    rewritten = sum(outcome.rewritten for outcome in outcomes)
    print(f"samples: {samples} ran, {rewritten} rewritten, {len(problems)} failed")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
