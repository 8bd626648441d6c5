"""Runs `hexhub serve` without the checks that read the whole hub a minute after the start.

They would be counted as part of whichever operation runs at that time, which is usually a long one.
"""

from __future__ import annotations

from contextlib import ExitStack
from unittest.mock import patch

from hexhub import cli

DELAYS = (
    "hexhub.node.background.saved_lists.FIRST_SAVE_S",
    "hexhub.node.background.storage_tasks.FIRST_SCRUB_S",
    "hexhub.services.accounts.expiring_keys.FIRST_AFTER_S",
    "hexhub.services.integrity.table_integrity.FIRST_S",
)

if __name__ == "__main__":
    with ExitStack() as stack:
        for name in DELAYS:
            stack.enter_context(patch(name, 86_400.0))
        cli.main()
