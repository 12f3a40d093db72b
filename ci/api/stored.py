"""Stores the probes of each release, one per line, without those that another release already has."""

import lzma
from pathlib import Path

DIRECTORY = Path(__file__).parent / "released"
# No release offers the paths of these crates. Their items are offered only where another crate exports them.
INTERNAL_CRATES = {"machines", "durations", "calls", "model"}


def probes() -> dict[str, str]:
    """Returns every probe with the commit of its release."""
    files = sorted(DIRECTORY.glob("*.xz"))
    return {probe: file.stem for file in files for probe in lzma.decompress(file.read_bytes()).decode().splitlines()}


def store(commit: str, new: list[str]) -> None:
    known = probes()
    text = "".join(f"{probe}\n" for probe in new if probe not in known)
    DIRECTORY.mkdir(exist_ok=True)
    (DIRECTORY / f"{commit}.xz").write_bytes(lzma.compress(text.encode()))
