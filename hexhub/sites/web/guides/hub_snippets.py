"""Fill a manual page's snippets with this hub's URL, its public key and the reader's repository."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cache

from markupsafe import Markup

from hexhub import snippets
from hexhub.http.call import Call
from hexhub.schema import PUBLIC
from hexhub.sites.web.common import setup_snippets
from hexhub.sites.web.common.setup_snippets import Step
from hexhub.sites.web.guides import setup
from hexhub.sites.web.guides.manual import Page, SnippetBlock

TRANSPARENT_MIRROR = frozenset({"mirror", "mirror-rebar3", "mirror-docker"})
"""Snippets that fetch from the root URL, to which clients send no key."""
MIRROR = TRANSPARENT_MIRROR | {"mirror-builds"}
PRIVATE_ONLY = frozenset(
    {"mix-repository", "organization-dependency", "organization-key", "github-docs"}
    | {name for name in snippets.CATALOG if name.startswith("plain-")}
)
"""Snippets that have no variant for the public repository."""
EXAMPLE_URL = "https://hub.example.com"
PAGES_WITH_RECIPES = frozenset(
    {"application-docs", "release-jobs", "vulnerability-gate", "reference/clients"}
)
"""On these pages, every example URL means the reader's hub, also outside a snippet."""
NO_UPSTREAM = "This hub has no upstream, so it serves only the packages that were published here."
NOT_NEEDED = "Public packages on this hub need no API key, so you can skip this step."
KEY_REQUIRED = (
    "This hub requires an API key, and clients send none to a mirror. "
    "Use the commands on the setup page instead."
)


@dataclass(frozen=True, slots=True)
class FilledPage:
    """A page's parts for one reader. A step without text is unavailable, and its note says why.

    `repository` is empty if no snippet depends on the reader's selection.
    """

    parts: list[Markup | Step]
    repository: str = ""


def fill(call: Call, name: str, page: Page, *, allow_public: bool) -> FilledPage:
    """Render the snippets. Raises NotFound if the reader cannot see the selected repository.

    Without `allow_public`, a request for the public repository selects the reader's organization.
    """
    blocks = [part for part in page.parts if isinstance(part, SnippetBlock)]
    selected = organization = ""
    if any(block.repository != PUBLIC for block in blocks):
        organization = setup.default_organization(call) or setup.ORGANIZATION_PLACEHOLDER
        selected = setup.selected_repository(call) or organization
        organization = organization if selected == PUBLIC else selected
        selected = selected if allow_public else organization

    def repository(block: SnippetBlock) -> str:
        if block.repository == PUBLIC:
            return PUBLIC
        return organization if block.name in PRIVATE_ONLY else selected

    @cache
    def target(chosen: str) -> snippets.Target:
        others = setup.other_organizations(call, chosen) if chosen != PUBLIC else []
        return setup_snippets.target_of(call.hub, chosen, others)

    url = call.hub.url if name in PAGES_WITH_RECIPES else EXAMPLE_URL
    parts = [
        _step(part, target(repository(part)))
        if isinstance(part, SnippetBlock)
        else part.replace(EXAMPLE_URL, url)
        for part in page.parts
    ]
    return FilledPage(parts, selected)


def _step(block: SnippetBlock, target: snippets.Target) -> Step:
    if block.name in MIRROR and not target.has_upstream:
        return Step(block.heading, "", NO_UPSTREAM)
    if block.name in TRANSPARENT_MIRROR and not target.anonymous_mirror:
        return Step(block.heading, "", KEY_REQUIRED)
    text = snippets.render(block.name, target)
    return Step(block.heading, text, "" if text else NOT_NEEDED)
