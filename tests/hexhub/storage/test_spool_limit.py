"""One limit decides whether a body needs a file."""

import pytest

from hexhub.storage.spool import IN_MEMORY_MAX, Spool


async def test_only_a_small_body_stays_in_memory(tmp_path):
    spool, large = Spool(tmp_path), bytes(IN_MEMORY_MAX + 1)
    with pytest.raises(ValueError, match="needs a file"):
        spool.small(large)
    async with spool.wrap(large[1:]) as small, spool.wrap(large) as spooled:
        assert (small.path.exists(), spooled.path.read_bytes()) == (False, large)
    assert not spooled.path.exists()
