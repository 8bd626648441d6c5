"""ANONYMOUS_READ is interpreted in one module."""

import re
from pathlib import Path

import hexhub

SOURCE = Path(hexhub.__file__).parent
READS_OR_COMPARES = re.compile(
    r"(?<!target)(?<!self)\.anonymous_read\b|\banonymous_read *(==|!=|(not )?in\b)"
)
"""A snippet's `Target.anonymous_read` is a boolean."""


def test_other_files_only_pass_the_setting_on():
    found = {
        (str(path.relative_to(SOURCE)), line.strip())
        for suffix in ("py", "html", "txt")
        for path in SOURCE.rglob(f"*.{suffix}")
        for line in path.read_text().splitlines()
        if "anonymous_read" in line and READS_OR_COMPARES.search(line)
    }
    assert found == {
        ("backup/restoring/access.py", '"ANONYMOUS_READ": settings.anonymous_read,'),
        ("hub.py", "access = anonymous_access.BY_SETTING[self.access_settings.anonymous_read]"),
        ("node/reloading.py", "anonymous_read=config.anonymous_read,"),
    }
