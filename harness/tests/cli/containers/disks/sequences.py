"""Performs one sequence of disk_sequences.py at each start of its container, and checks it after the power failure.

The progress is outside the volume. A start that is killed early repeats its sequence.
"""

import ctypes
import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

PROGRESS = Path("/tmp/progress")
UNSUPPORTED = 77
# The kernel can write the disk back by itself, and then nothing is lost.
TRIES_TO_LOSE = 3


def script(*words):
    done = subprocess.run([sys.executable, "-S", "/disk_sequences.py", *words], stdout=subprocess.PIPE, check=False)
    assert done.returncode in (0, UNSUPPORTED), words
    return None if done.returncode else done.stdout.decode().strip()


def save(**progress):
    PROGRESS.with_suffix(".new").write_text(json.dumps(progress))
    PROGRESS.with_suffix(".new").replace(PROGRESS)


def advance(table, number, tries, acted_in):
    if acted_in:
        ext4, xfs, steps = table[number]
        expected = "kept" if ext4 == xfs == "kept" else "lost"
        found = script("check", acted_in, steps)
        tries += 1
        if found in (expected, "lost") or tries == TRIES_TO_LOSE:
            print("right:" if found == expected else "wrong:", found, steps, f"({tries})", flush=True)
            number, tries = number + 1, 0
        save(number=number, tries=tries, acted_in=None)
    for at in range(number, len(table)):
        steps = table[at][2]
        directory = tempfile.mkdtemp(dir="/data")
        script("prepare", directory)
        ctypes.CDLL(None).syncfs(os.open(directory, os.O_RDONLY))
        if script("act", directory, steps) is not None:
            save(number=at, tries=tries, acted_in=directory)
            return
        print("unsupported:", steps, flush=True)
    print("the table has ended", flush=True)


if PROGRESS.exists():
    advance([line.split(maxsplit=2) for line in script("list").splitlines()], **json.loads(PROGRESS.read_text()))
    os.execv(sys.executable, [sys.executable, "/store.py", ""])
# A power failure is skipped until the container has written during the load.
save(number=0, tries=0, acted_in=None)
os.execv(sys.executable, [sys.executable, "/store.py", "write"])
