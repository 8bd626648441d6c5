"""The launcher of test nodes."""

import os
import resource
from contextlib import ExitStack

import pytest

from tests.support import nursery


@pytest.mark.release
@pytest.mark.skipif(not hasattr(os, "pidfd_open"), reason="nodes are not forked here")
def test_starts_from_a_process_with_many_open_files():
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    with ExitStack() as stack:
        resource.setrlimit(resource.RLIMIT_NOFILE, (limits[1], limits[1]))
        stack.callback(resource.setrlimit, resource.RLIMIT_NOFILE, limits)
        files = [stack.enter_context(open(os.devnull, "r+b")) for _ in range(1030)]
        streams = (files[0].fileno(),) * 3
        assert nursery.start(["version"], {}, streams, nursery=-1).wait(120) == 0
