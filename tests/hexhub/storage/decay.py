"""Corrupts stored objects as a failing disk does."""

import os


def decay(path):
    """Change a file's content, but neither its size nor its times."""
    before = path.stat()
    with path.open("r+b") as file:
        first = file.read(16)
        file.seek(0)
        file.write(bytes(each ^ 0xFF for each in first))
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))
