"""Copies of this checkout's source, for tests that run or edit it elsewhere."""

import shutil

from tests.support.node import ROOT


def copy_source(target, *parts):
    """Copy top-level directories with their bytecode, which takes ten seconds to compile again.

    Modification times are preserved, so Python recompiles only the files that a test edits.
    """
    unfinished = shutil.ignore_patterns("*.pyc.*")  # another worker may be about to rename one
    for part in parts:
        shutil.copytree(ROOT / part, target / part, ignore=unfinished)
