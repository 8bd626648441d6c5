"""Describes the members' failures for `doctor`, `cluster status` and the Cluster page."""

from __future__ import annotations

from hexhub.health import reports
from hexhub.hub import Hub

FIXES = {
    reports.REPLICATION: "wait until {} has caught up, or check its connection to the other voters",
    reports.WRITE: "free space on the data disk of {}, or repair that disk",
    reports.STORAGE: "check the storage settings, credentials and network of {}",
    reports.UPSTREAM: "unless the upstream itself is down, check the upstream key, proxy and firewall of {}",
    reports.BACKUP: "check HEXHUB_BACKUP_DIR and its credentials on {}",
    reports.EMAIL: "check HEXHUB_SMTP_URL and the firewall of {}",
    reports.SSO: "check the HEXHUB_OIDC_ settings, proxy and firewall of {}",
    reports.CLUSTER_PORT: "open the cluster port of {}, or correct its HEXHUB_CLUSTER_ADVERTISE",
}
OTHER_FIX = "run `hexhub doctor` on {}"
"""For work that only a later release knows."""


def describe(hub: Hub) -> list[dict[str, object]]:
    """List each failure with its member and the next step."""
    return [
        {
            "member": each.member,
            "work": each.work,
            "problem": each.problem,
            "isolated": each.is_isolated,
            "avoided": bool(each.substitutes),
            "fix": FIXES.get(each.work.partition("/")[0], OTHER_FIX).format(each.member),
        }
        for each in hub.health.verdict.failures
    ]


def count_tolerated_failures(hub: Hub) -> int:
    """How many more voters can fail before writes do. One that cannot write has already failed."""
    broken = {each.member for each in hub.health.verdict.failures if each.work in reports.ESSENTIAL}
    voters = hub.node.voters()
    working = sum(each.reachable and each.name not in broken for each in voters)
    return max(0, working - (len(voters) // 2 + 1))
