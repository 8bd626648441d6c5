"""Authorization requirements of API routes."""

from __future__ import annotations

import re
from dataclasses import replace

from hexhub.http.routes import Access

OPEN = Access("anyone", verified=False)
"""For routes that create or test a credential. Open regardless of ANONYMOUS_READ."""
VISITOR = Access("anyone, where anonymous reads are on", verified=False)
READER = Access("who may see it", permission="read")
ACCOUNT = Access("a person or organization", credentials=True, permission="read")
KEY_CREATOR = Access(
    "the owner of the keys",
    credentials=True,
    permission="write",
    administration=True,
    verified=False,
)
KEY_READER = Access("the owner of the keys", credentials=True, permission="read")
KEY_OWNER = Access(
    "the owner of the keys", credentials=True, permission="write", administration=True
)
CREDENTIAL = Access("any credential", credentials=True)
PUBLISHER = Access(
    "owners, maintainers included", credentials=True, permission="write", package=True
)
RELEASER = replace(PUBLISHER, publishing=True)
UPLOADER = Access("owners, maintainers included", verified=False)
"""As PUBLISHER, but the package is known only once the tarball has been read."""
POLLER = Access("owners, maintainers included")
"""The handler checks the credential, so that every refusal is a 404."""
ORGANIZATION_ADMIN = Access(
    "administrators of the organization", permission="write", administration=True
)
MAINTAINER = Access("owners, maintainers included", permission="write", package=True)
DOCS_PUBLISHER = replace(MAINTAINER, publishing=True)
RETIRER = replace(MAINTAINER, retiring=True)
FULL_OWNER = Access("full owners", permission="write", package=True, administration=True)
PROJECT_READER = Access(
    "members of the organization", credentials=True, permission="read", project=True
)
PROJECT_WRITER = Access(
    "members of the organization who may write",
    credentials=True,
    permission="write",
    project=True,
)
PROJECT_REMOVER = replace(PROJECT_WRITER, project=False)
HUB_CONFIG = Access("administrators of the hub, with a key for its set-up", credentials=True)

PACKAGE_READS = re.compile(
    r"(/api)?(/repos/\{repository})?/packages/\{name}"
    r"(/releases/\{version}(/provenance|/download|/docs|/docs/download)?)?"
)
"""The route patterns that a key for named packages may read."""
PUBLISHER_READS = re.compile(
    r"(/api)?(/users/me|/check|/repos/\{repository}/staged|(/repos/\{repository})?/packages)|"
    + PACKAGE_READS.pattern
)
"""The route patterns that a build or a publishing client needs, for CI jobs and publish-only keys."""
PERSONAL_KEYS = re.compile(r"(/api)?/keys(/\{key})?")
"""The route patterns of a user's own keys."""
