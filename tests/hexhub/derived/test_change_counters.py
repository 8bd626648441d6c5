"""The shared memory of the change counters."""

import os
from unittest.mock import patch

import pytest

from hexhub.derived.change_counters import ChangeCounters


@pytest.mark.parametrize("closes", [True, False])
def test_the_descriptor_is_closed_once(closes):
    with patch.object(os, "close", wraps=os.close) as close:
        counters = ChangeCounters()
        descriptor = counters.fd
        if closes:
            counters.close()
        del counters
    assert [call.args for call in close.call_args_list].count((descriptor,)) == 1
