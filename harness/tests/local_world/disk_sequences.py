"""Sequences of file operations, and what a power failure leaves of each on ext4 and on XFS.

    disk_sequences.py list                        prints `EXT4 XFS NAME` for each sequence
    disk_sequences.py prepare|act|check DIR NAME  `check` prints `kept` or `lost`

`any` marks an outcome that depends on the kernel's version or on timing.
"""

import ctypes
import mmap
import os
import struct
import sys

PAGE = 4096
NEW = b"+" * PAGE
# Beyond the largest folio, which the kernel writes back as a whole.
FAR = 4 << 20
UNSUPPORTED = 77
libc = ctypes.CDLL(None, use_errno=True)

TABLE = """
lost lost write close
kept kept write fsync
kept kept write fdatasync
kept kept write_o_sync
kept kept write_o_dsync
kept kept write_rwf_dsync
kept kept store msync
kept kept store fsync
kept kept write io_uring_fsync
kept kept write_direct_o_dsync
kept kept write fsync_hard_link
kept kept create fallocate write fdatasync
kept kept create_unnamed write fsync link fsync_directory
lost lost create_unnamed write fsync link
lost lost create write fsync rename
kept kept create write fsync rename fsync_directory
kept kept create write fsync rename fsync
kept kept create write fsync rename append_other fsync_other
any  lost create write rename fsync_directory
lost lost create write sync_file_range
kept kept write syncfs
any  lost create write fsync rename fsync_other_directory
lost lost fsync_other create write fsync rename fsync_other
lost lost write write_far_o_dsync
lost lost write store_far msync_far
lost lost store store_far msync_far
lost lost setxattr
kept kept setxattr fsync
lost lost chmod
kept kept chmod fsync
lost lost store
kept kept store syncfs
kept kept create write rename syncfs
lost lost write syncfs_elsewhere
kept kept write store_far msync_all
kept kept write store_far msync_far fdatasync
kept kept write write_far_o_dsync fdatasync
kept kept write write_same_page_o_dsync
kept kept create write_o_dsync
kept kept append_other create write fsync rename fdatasync_other
"""


class Steps:
    """Each step acts on the current file, which is `home/file` until one creates another."""

    def __init__(self):
        self.file = os.open("home/file", os.O_RDWR)
        self.other = os.open("elsewhere/other", os.O_RDWR | os.O_APPEND)
        self.whole = mmap.mmap(self.file, 0)
        self.far = mmap.mmap(self.file, PAGE, offset=FAR)

    def reopen(self, flags):
        return os.open(f"/proc/self/fd/{self.file}", os.O_RDWR | flags)

    def create(self):
        self.file = os.open("home/new", os.O_RDWR | os.O_CREAT)

    def create_unnamed(self):
        self.file = os.open("home", os.O_RDWR | os.O_TMPFILE)

    def store(self):
        self.whole[:PAGE] = NEW

    def store_far(self):
        self.far[:] = NEW

    def write_direct_o_dsync(self):
        aligned = mmap.mmap(-1, PAGE)
        aligned.write(NEW)
        os.write(self.reopen(os.O_DIRECT | os.O_DSYNC), aligned)

    def io_uring_fsync(self):
        setup, enter, fsync, entries_offset, get_events = 425, 426, 3, 0x10000000, 1
        parameters = (ctypes.c_uint32 * 30)()
        ring = libc.syscall(setup, 1, parameters)
        if ring < 0:
            sys.exit(UNSUPPORTED)
        mmap.mmap(ring, 64, offset=entries_offset).write(struct.pack("Bxxxi", fsync, self.file))
        tail_offset = parameters[11]
        struct.pack_into("I", mmap.mmap(ring, PAGE), tail_offset, 1)
        assert libc.syscall(enter, ring, 1, 1, get_events, None, 0) == 1

    def perform(self, step):
        file = self.file
        calls = {
            "write": lambda: os.pwrite(file, NEW, 0),
            "write_o_sync": lambda: os.write(self.reopen(os.O_SYNC), NEW),
            "write_o_dsync": lambda: os.write(self.reopen(os.O_DSYNC), NEW),
            "write_rwf_dsync": lambda: os.pwritev(file, [NEW], 0, os.RWF_DSYNC),
            "write_far_o_dsync": lambda: os.pwrite(self.reopen(os.O_DSYNC), NEW, FAR),
            "write_same_page_o_dsync": lambda: os.pwrite(self.reopen(os.O_DSYNC), b"+", 100),
            "append_other": lambda: os.write(self.other, NEW),
            "fallocate": lambda: os.posix_fallocate(file, 0, 16 * PAGE),
            "close": lambda: os.close(file),
            "link": lambda: os.link(f"/proc/self/fd/{file}", "new", dst_dir_fd=opened("home")),
            "rename": lambda: os.rename("home/new", "home/file"),
            "setxattr": lambda: os.setxattr(file, "user.mark", b"1"),
            "chmod": lambda: os.fchmod(file, 0o700),
            "fsync": lambda: os.fsync(file),
            "fdatasync": lambda: os.fdatasync(file),
            "fsync_hard_link": lambda: os.fsync(opened("alias")),
            "fsync_directory": lambda: os.fsync(opened("home")),
            "fsync_other": lambda: os.fsync(self.other),
            "fdatasync_other": lambda: os.fdatasync(self.other),
            "fsync_other_directory": lambda: os.fsync(opened("elsewhere")),
            "msync": lambda: self.whole.flush(0, PAGE),
            "msync_all": self.whole.flush,
            "msync_far": self.far.flush,
            "sync_file_range": lambda: libc.sync_file_range(file, ctypes.c_int64(0), ctypes.c_int64(0), 7),
            "syncfs": lambda: libc.syncfs(file),
            "syncfs_elsewhere": lambda: libc.syncfs(opened("/proc")),
        }
        assert (calls.get(step) or getattr(self, step))() != -1, step


def opened(path):
    return os.open(path, os.O_RDONLY)


def prepare():
    for path, offsets in [("home/file", [0, FAR]), ("elsewhere/other", [0])]:
        os.mkdir(os.path.dirname(path))
        file = os.open(path, os.O_WRONLY | os.O_CREAT, 0o600)
        for offset in offsets:
            os.pwrite(file, b"-" * PAGE, offset)
    os.link("home/file", "alias")


def is_kept(steps):
    if "setxattr" in steps:
        return "user.mark" in os.listxattr("home/file")
    if "chmod" in steps:
        return os.stat("home/file").st_mode & 0o777 == 0o700
    is_new = any(step.startswith("create") for step in steps) and "rename" not in steps
    path = "home/new" if is_new else "home/file"
    return os.path.exists(path) and os.read(opened(path), PAGE) == NEW


def main(mode, directory=".", name=""):
    os.chdir(directory)
    if mode == "list":
        print(TABLE.strip())
    elif mode == "prepare":
        prepare()
    elif mode == "act":
        steps = Steps()
        for step in name.split():
            steps.perform(step)
    else:
        print("kept" if is_kept(name.split()) else "lost")


main(*sys.argv[1:])
