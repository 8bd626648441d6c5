"""URLs of the manual that are not the path of a page. A released URL is never removed."""

from functools import cache
from pathlib import Path

import yaml

GUIDES = {
    "start": "developers",
    "publishing": "publishing",
    "private": "organizations",
    "mirror": "mirror",
    "docs": "hosted-docs",
    "api": "reference/api",
}
"""The page that `/help/NAME` serves."""

MOVED_PAGES = {
    "admin-api": "reference/admin-api",
    "advisories": "package-rules#security-advisories",
    "announcements": "email#show-an-announcement-to-all-users",
    "api": "reference/api",
    "cli": "reference/cli",
    "configuration": "reference/configuration",
    "dependency-policies": "package-rules#dependency-policies",
    "email-verification": "email#email-verification",
    "events": "reference/events",
    "feeds": "webhooks#feeds-and-badges",
    "licenses": "package-rules#block-dependencies-by-license-such-as-gpl",
    "limitations": "reference/limitations",
    "lockout-warnings": "reference/accounts#lockout-warnings",
    "mirror-freshness": "mirror#when-new-hexpm-releases-appear",
    "operations/background-tasks": "reference/background-tasks",
    "operations/copies-and-rollbacks": "reference/ownership#copied-and-rolled-back-nodes",
    "operations/data-growth": "operations/storage#data-growth-and-disk-usage",
    "operations/first-day": "operations/production",
    "operations/garbage-collection": "operations/storage-verification#garbage-collection",
    "operations/member-settings": "reference/member-settings",
    "operations/outbound": "operations/reverse-proxy#outbound-proxy-and-custom-ca",
    "operations/ownership": "reference/ownership",
    "operations/production-checklist": "operations/production#production-checklist",
    "operations/remote-jobs": "operations/remote-administration#remote-commands-nodes-jobs-and-file-transfers",
    "operations/s3-backups": "operations/backup#incremental-backups-to-s3",
    "operations/table-integrity": "operations/storage-verification#check-the-database-tables-for-corruption",
    "performance": "reference/performance",
    "permissions": "organizations#roles-and-permissions-rbac",
    "projects": "vulnerability-gate#projects-and-sboms",
    "protocol/README": "contributing/protocol/README",
    "protocol/api": "contributing/protocol/api",
    "protocol/docs-archives": "contributing/protocol/docs-archives",
    "protocol/git": "contributing/protocol/git",
    "protocol/mirror": "contributing/protocol/mirror",
    "protocol/registry": "contributing/protocol/registry",
    "protocol/tarball": "contributing/protocol/tarball",
    "rate-limits": "reference/rate-limits",
    "reference/api-keys": "api-keys",
    "reference/approvals": "approvals",
    "reference/assistants": "assistants",
    "reference/audit-log": "audit-log",
    "reference/dependency-bots": "dependency-bots",
    "reference/gleam": "gleam",
    "reference/hosted-docs": "hosted-docs",
    "reference/install": "operations/install",
    "reference/key-rotation": "operations/secret-rotation",
    "reference/load-balancers": "operations/load-balancers",
    "reference/migration": "operations/migration",
    "reference/notifications": "webhooks",
    "reference/organizations": "organizations",
    "reference/package-export": "operations/package-export",
    "reference/read-replicas": "operations/read-replicas",
    "reference/retention": "retention",
    "reference/reverse-proxy": "operations/reverse-proxy",
    "reference/search": "search",
    "reference/secret-scanning": "secret-scanning",
    "reference/storage-verification": "operations/storage-verification",
    "reference/trusted-publishing": "trusted-publishing",
    "reference/upstream-signing": "upstream-signing",
    "reference/vendor-repositories": "vendor-repositories",
    "removing-packages": "retention#removing-and-moving-packages",
    "sbom": "vulnerability-gate#software-bill-of-materials-sbom",
    "scim": "sso#scim-provisioning",
}
"""The page and heading to which `/help/manual/NAME` redirects."""


@cache
def moved_sections() -> dict[str, dict[str, str]]:
    """Return each page's former anchors, with the page and heading that have their subject."""
    text = Path(__file__).with_name("moved_sections.yaml").read_text("utf-8")
    return dict(yaml.load(text, Loader=getattr(yaml, "CBaseLoader", yaml.BaseLoader)))
