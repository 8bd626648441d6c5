"""Counts the rows that code reads, as a measure of cost that does not depend on timing."""

import threading
from collections import Counter
from contextlib import contextmanager
from unittest.mock import patch

from cluster.table import Table


@contextmanager
def rows_read(*, on_loop=False):
    """Yield a Counter of decoded rows by record type; with `on_loop`, only those of this thread."""
    counts, decode, loop_thread = Counter(), Table.decode, threading.get_ident()

    def counting(table, value):
        if not on_loop or threading.get_ident() == loop_thread:
            counts[table.record] += 1
        return decode(table, value)

    with patch.object(Table, "decode", counting):
        yield counts
