"""Makes shared memory that nothing removes, as a grandchild of the harness. Arguments: a mode, a prefix for files."""

import ctypes
import mmap
import os
import sys
import time
from pathlib import Path

mode, prefix = sys.argv[1:]
here = Path(__file__).parent


def publish(name, text):
    (here / "new").write_text(text)
    (here / "new").rename(here / name)


publish("started", "")
for _ in range(6000):
    if (here / "go").exists():
        break
    time.sleep(0.01)

# The test has made these.
for name, access in [("earlier", os.O_RDWR), ("shared", os.O_RDWR), ("read", os.O_RDONLY)]:
    os.open(prefix + name, access)
if mode == "orphan" and os.fork() == 0:
    parent = os.getpid()
    if os.fork() == 0:
        while os.getppid() == parent:
            time.sleep(0.01)
        publish("segment", str(ctypes.CDLL(None).shmget(0, 4096, 0o600)))
    os._exit(0)

os.open(f"{prefix}open", os.O_RDWR | os.O_CREAT)
with open(f"{prefix}mapped", "x+b") as file:
    file.truncate(4096)
    libc = ctypes.CDLL(None)
    # Python's own mapping would keep a descriptor.
    libc.mmap(None, ctypes.c_size_t(4096), mmap.PROT_WRITE, mmap.MAP_SHARED, file.fileno(), ctypes.c_long(0))
if mode != "orphan":
    publish("segment", str(libc.shmget(0, 4096, 0o600)))
(here / "ready").touch()
time.sleep(600)
