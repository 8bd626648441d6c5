"""Runs some of `doctor`'s checks on a node's routes, as for a node that cannot list its findings."""

from hexhub.cli.diagnostics import node_findings
from hexhub.monitoring.findings.backups import NOT_SCHEDULED
from hexhub.monitoring.findings.catalog import SOURCES, VENDOR_TESTS


def checks_of(*routes):
    sources = [each for each in SOURCES if each.route in routes]
    assert len(sources) == len(routes)
    return lambda options: (
        each for each in node_findings.run_checks(options, sources, set()) if each != NOT_SCHEDULED
    )


check_backups = checks_of("/backups")
check_rules = checks_of("/rules/review")
check_storage = checks_of("/storage/status", "/storage/sharing")
check_tables = checks_of("/tables")
check_trust_store = checks_of("/trust-store")
check_upstreams = checks_of(VENDOR_TESTS)
