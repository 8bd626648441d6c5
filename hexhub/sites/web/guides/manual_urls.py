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
    "email-verification": "email#email-verification",
    "sbom": "projects#software-bill-of-materials-sbom",
}
"""The page and heading to which `/help/manual/NAME` redirects."""
