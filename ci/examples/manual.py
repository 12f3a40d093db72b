"""Reads the pages of the manual: their code blocks, the files that those show, and their commands."""

import re
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
EXACT = "output"
VARYING = "output varies"
# These pages of the user documentation lie beside their code, and have commands.
BESIDE_CODE = (
    "harness/src/drivers/reference_table/README.md",
    "targets/helpers/WORKLOADS.md",
    "targets/helpers/simulated/README.md",
    "targets/textbook/README.md",
)
FENCED = re.compile(r"^(?P<fence>`{3,})(?P<mark>[^\n`]*)\n(?P<text>.*?)^(?P=fence)$", re.DOTALL | re.MULTILINE)


class PageError(Exception):
    """A page is malformed, or one of its commands failed."""


@dataclass(frozen=True)
class Output:
    """What a page shows as the standard output of a command."""

    text: str
    varies: bool
    line: int
    start: int
    """The offset of `text` in the page."""
    fence: str


@dataclass(frozen=True)
class Command:
    text: str
    exit_code: int


@dataclass(frozen=True)
class Script:
    """A block marked `sh`, and the output of its last command if the page shows that."""

    commands: list[Command]
    output: Output | None


@dataclass(frozen=True)
class File:
    """A code block whose first line is a comment with a file name, or that replaces a function of a Python file."""

    name: str
    text: str
    function: str | None = None

    def applied_to(self, earlier: str) -> str:
        """Returns the file's new content."""
        if self.function is None:
            return self.text
        pattern = rf"^def {self.function}\(.*?\n(?=\n*(?:\S|\Z))"
        changed, count = re.subn(pattern, lambda _: self.text, earlier, flags=re.DOTALL | re.MULTILINE)
        if count != 1:
            raise PageError(f"{self.name} has {count} functions `{self.function}` to replace")
        return changed


def pages() -> list[Path]:
    """Leaves out the guides that need an engine, which ci/examples/container-guides runs."""
    with_containers = {ROOT / "docs/systems/containers.md", ROOT / "docs/own/scenarios.md"}
    in_docs = sorted(set(ROOT.glob("docs/**/*.md")) - with_containers)
    return [ROOT / "README.md", *in_docs, *(ROOT / name for name in BESIDE_CODE)]


def only_section(page: str, anchor: str) -> str:
    """Blanks the text outside one `##` section, which keeps the offsets and line numbers of that section."""

    def blank(text: str) -> str:
        return re.sub(".", " ", text)

    prose = FENCED.sub(lambda block: blank(block[0]), page)
    for section in re.finditer(r"^## (?P<title>[^\n]+).*?(?=^## |\Z)", prose, re.DOTALL | re.MULTILINE):
        if re.sub(r"[^\w-]", "", section["title"].lower().replace(" ", "-")) == anchor:
            start, end = section.span()
            return blank(page[:start]) + page[start:end]
    raise PageError(f"the page has no `##` heading with the anchor `{anchor}`")


def is_complete(text: str) -> bool:
    """Asks Bash whether a quotation, a loop or a here-document is still open."""
    parsed = subprocess.run(["bash", "-n"], input=text, capture_output=True, text=True, check=False)
    return not parsed.stderr


def commands(script: str) -> Iterator[Command]:
    text = ""
    for line in script.splitlines(keepends=True):
        if not text and re.match(r"\s*(#|$)", line):
            continue
        text += line
        if line.endswith("\\\n") or not is_complete(text):
            continue
        shown = re.search(r"\s#.*\bexits with (\d+)", text)
        yield Command(text.rstrip(), int(shown[1]) if shown else 0)
        text = ""
    if text:
        raise PageError(f"Bash cannot parse this command:\n{text}")


def steps(page: str) -> Iterator[Script | File]:
    """Yields the files and scripts of a page in order."""
    blocks = list(FENCED.finditer(page))
    outputs: dict[int, Output] = {}
    for index, block in enumerate(blocks):
        if block["mark"] not in (EXACT, VARYING):
            continue
        line = page.count("\n", 0, block.start()) + 1
        above = blocks[index - 1]
        if index == 0 or above["mark"] != "sh" or page[above.end() : block.start()].strip():
            raise PageError(f"the output in line {line} is not directly below a block marked `sh`")
        outputs[index - 1] = Output(block["text"], block["mark"] == VARYING, line, block.start("text"), block["fence"])
    for index, block in enumerate(blocks):
        if block["mark"] in (EXACT, VARYING):
            continue
        if named := re.match(r"(?:#|//) ([\w/-]+\.\w+)\n", block["text"]):
            yield File(named[1], block["text"])
        elif replaced := re.search(r"Replace `(\w+)` in `([\w/-]+\.py)`:\s*\Z", page[: block.start()]):
            yield File(replaced[2], block["text"], function=replaced[1])
        elif block["mark"] == "sh":
            yield Script(list(commands(block["text"])), outputs.get(index))
