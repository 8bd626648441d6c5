"""URLs of the manual that are not the path of a page. A released URL is never removed."""

GUIDES = {
    "start": "developers",
    "publishing": "developers",
    "private": "organizations",
    "mirror": "mirror",
    "docs": "hosted-docs",
    "api": "api",
}
"""The page that `/help/NAME` serves."""

MOVED_PAGES = {
    "advisories": "package-rules#security-advisories",
    "announcements": "email#announcements",
    "dependency-policies": "package-rules#dependency-policies",
    "email-verification": "email#email-verification",
    "feeds": "webhooks#feeds-and-badges",
    "licenses": "package-rules#license-rules",
    "lockout-warnings": "accounts#lockout-warnings",
    "mirror-freshness": "mirror#mirror-freshness-and-polling",
    "operations/copies-and-rollbacks": "operations/ownership#copied-and-rolled-back-nodes",
    "operations/data-growth": "operations/storage#data-growth-and-disk-usage",
    "operations/first-day": "operations/production",
    "operations/garbage-collection": "operations/storage-verification#garbage-collection",
    "operations/outbound": "operations/reverse-proxy#outbound-proxy-and-custom-ca",
    "operations/production-checklist": "operations/production#production-checklist",
    "operations/remote-jobs": "operations/remote-administration#remote-commands-nodes-jobs-and-file-transfers",
    "operations/s3-backups": "operations/backup#incremental-backups-to-s3",
    "operations/table-integrity": "operations/storage-verification#table-integrity",
    "permissions": "organizations#roles-and-permissions-rbac",
    "projects": "vulnerability-gate#projects-and-sboms",
    "protocol/README": "contributing/protocol/README",
    "protocol/api": "contributing/protocol/api",
    "protocol/docs-archives": "contributing/protocol/docs-archives",
    "protocol/git": "contributing/protocol/git",
    "protocol/mirror": "contributing/protocol/mirror",
    "protocol/registry": "contributing/protocol/registry",
    "protocol/tarball": "contributing/protocol/tarball",
    "removing-packages": "retention#removing-and-moving-packages",
    "sbom": "vulnerability-gate#software-bill-of-materials-sbom",
    "scim": "sso#scim-provisioning",
}
"""The page and heading to which `/help/manual/NAME` redirects."""
