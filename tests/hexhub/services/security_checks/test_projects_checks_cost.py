"""Rechecks of many projects share their work, and do not hold up other operations."""

from unittest.mock import patch

from hexhub.derived import table_scans
from hexhub.domain.catalog import advisories
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.projects import lock_findings
from hexhub.formats.advisories import osv
from hexhub.schema import Mail, Membership, Organization, ProjectFindings
from hexhub.services.security_checks.projects_checks import CHECK_EVERY, ProjectChecks
from tests.support import aged_hub as aged


async def test_projects_share_the_upgrade_candidates_and_administrators(hub):
    await aged.generate(hub.hub, aged.Size(releases=4, members=3))
    await aged.History(hub.hub).add_projects(5, aged.version(0))
    fixed = aged.version(3)
    entry = osv.read(aged.advisory("NEW-1", f"{aged.LARGE_ORG}/{aged.OLD_PACKAGE}", fixed))
    await hub.hub.store.transact(advisories.put, OPERATOR, [entry], hub.hub.now())
    hub.clock.ahead += CHECK_EVERY

    with (
        patch.object(lock_findings, "Upgrades", wraps=lock_findings.Upgrades) as upgrades,
        patch.object(table_scans, "collect_rows", wraps=table_scans.collect_rows) as scans,
    ):
        await ProjectChecks(hub.hub.node, lambda: hub.hub.lock_check, hub.hub.clock).check_old()

    assert upgrades.call_count == 1
    assert [call.args[1] for call in scans.call_args_list].count(Membership) == 1
    with hub.hub.store.view() as view:
        assert [len(row.known) for row in view.scan(ProjectFindings)] == [1] * 5
        (digest,) = (row for row in view.scan(Mail) if row.template == "project_affected")
    assert digest.username == aged.ADMIN
    assert sum(f"{fixed} is clean" in line for line in digest.values.values()) == 5


async def test_a_recheck_writes_nothing_while_the_organization_is_being_deleted(hub):
    await aged.generate(hub.hub, aged.Size(projects=2))
    store, proposed = hub.hub.store, []
    await store.transact(lambda tx: tx.delete(tx.get(Organization, aged.LARGE_ORG)))
    hub.clock.ahead += CHECK_EVERY
    store.on_proposal = lambda name, size: proposed.append(name)
    await ProjectChecks(hub.hub.node, lambda: hub.hub.lock_check, hub.hub.clock).check_old()
    assert proposed == []
