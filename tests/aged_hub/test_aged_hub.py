"""Every route and command that changes data works on an aged hub, in transactions of at most half the limit.

To add a route, call it in a step. `python -m tests.aged_hub STEP` runs one step on a tiny hub.
"""

from dataclasses import replace

import pytest

from tests import programs
from tests.aged_hub import scenarios
from tests.aged_hub.ledger import SIZE_MAX, Ledger, required_commands, required_routes
from tests.support import aged_hub as aged

MAINTENANCE_PREFIXES = (
    *(f"operator POST /{each}" for each in ("backup", "cluster/", "compact", "secret/")),
    *(f"operator POST /{each}/" for each in ("signing-keys", "storage", "tables")),
    *(f"POST /{each}/" for each in ("admin/backups", "admin/storage", "api/cluster")),
    "POST /admin/checks",
)


def maintenance_routes():
    return {name for name in required_routes() if name.startswith(MAINTENANCE_PREFIXES)}


async def check(folder, size, chosen, routes):
    ledger = Ledger()
    failures = await scenarios.run(folder, size, ledger, chosen.values())
    failures += [f"no step calls {name} successfully" for name in sorted(routes - ledger.covered)]
    assert not failures, "\n".join(failures)


@pytest.mark.parametrize(
    "size",
    [
        # Without the filler, the log still has about 65,000 records of the other rows.
        pytest.param(replace(aged.LARGE, audit_records=0), id="large"),
        pytest.param(aged.LARGE, marks=pytest.mark.long, id="large-with-full-audit-log"),
    ],
)
@pytest.mark.timeout(3600)  # CPU-bound: over 15 minutes on a slow machine
async def test_data_routes_use_bounded_transactions_on_an_aged_hub(tmp_path, size):
    await check(tmp_path, size, scenarios.DATA, required_routes() - maintenance_routes())


@pytest.mark.parametrize(
    "size",
    [
        # These routes copy the whole hub several times.
        pytest.param(aged.SMALL, id="small"),
        pytest.param(aged.LARGE, marks=pytest.mark.long, id="large"),
    ],
)
async def test_maintenance_routes_use_bounded_transactions_on_an_aged_hub(tmp_path, size):
    programs.require("minio")
    await check(tmp_path, size, scenarios.MAINTENANCE, maintenance_routes() | required_commands())


def test_ledger_reports_a_transaction_above_half_the_limit():
    ledger = Ledger()
    ledger.step = "example"
    for name, size in (("fits", SIZE_MAX), ("grows", SIZE_MAX + 1), ("grows", 1)):
        ledger.record_proposal(name, size)
    assert ledger.oversized() == ["example: grows proposed 524,289 bytes"]
