"""Renders snippets for the web UI with this hub's settings."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from hexhub import snippets
from hexhub.domain.operations import upstreams
from hexhub.hub import Hub
from hexhub.schema import PUBLIC, AllowedSource
from hexhub.snippets import Secret, Target, Vendor


@dataclass(frozen=True, slots=True)
class Step:
    """A rendered snippet with its heading."""

    title: str
    text: str
    note: str = ""


def target_of(hub: Hub, repository: str, other_organizations: Sequence[str] = ()) -> Target:
    """Return the values for snippets. The reader must be allowed to see the organizations."""
    with hub.store.view() as view:
        has_sources = any(view.scan(AllowedSource))
        vendors = tuple(
            Vendor(row.name, row.organization, upstreams.is_organization(row))
            for organization in (repository, *other_organizations)
            for row in upstreams.of_organization(view, organization)
        )
    return Target(
        hub.url,
        repository,
        hub.keys.fingerprint,
        hub.keys.public_key_pem.decode(),
        anonymous_read=hub.anonymous.reads_hosted,
        anonymous_mirror=hub.anonymous.reads_mirror,
        other_organizations=tuple(other_organizations),
        vendors=vendors,
        has_upstream=hub.mirror is not None,
        has_sources=has_sources,
    )


def snippet(name: str, hub: Hub, repository: str = PUBLIC, policy: str = "POLICY") -> str:
    """Render the named client setup snippet for a repository. Templates call this."""
    return snippets.render(name, replace(target_of(hub, repository), policy=policy))


def gate(target: Target) -> Step:
    """Build the setup instruction for failing a CI build on a vulnerable lock file."""
    permission = f"project:{target.repository}/{target.project}" if target.private else "api:read"
    note = (
        f"Store a key with only the permission {permission} as the secret "
        f"{Secret.LOCK}, and give it only to this step."
    )
    return Step(
        "Fail the build on a high or critical finding",
        snippets.render("lock-check", target),
        note if target.needs_key else "",
    )
