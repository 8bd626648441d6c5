"""Release provenance: the CI job, or the user and credential type, that published a release."""

from __future__ import annotations

from collections.abc import Sequence

from hexhub.domain.core.actors import Actor
from hexhub.formats.crypto import attestation
from hexhub.formats.dependencies import package_urls
from hexhub.schema import Provenance, Release

CI = "ci"


def for_actor(actor: Actor) -> Provenance | None:
    """Return the provenance of a release that this actor publishes. None for the operator."""
    if actor.key is not None:
        return actor.key.provenance or Provenance(kind="key", by=actor.name)
    if actor.token is not None:
        return Provenance(kind="oauth", by=actor.name)
    return None if actor.anonymous else Provenance(kind="password", by=actor.name)


def serialize(row: Provenance) -> dict[str, str | None]:
    """Serialize provenance for the API, omitting unknown fields."""
    fields = {
        "kind": row.kind,
        "by": row.by,
        "issuer": row.issuer,
        "repository": row.repository,
        "commit": row.commit,
        "ref": row.ref,
        "workflow": row.workflow,
        "run": row.run,
        "environment": row.environment,
        "repository_url": repository_url(row),
        "run_url": run_url(row),
    }
    return {name: value for name, value in fields.items() if value is not None}


def summarize(row: Provenance) -> str:
    """Describe provenance in one line."""
    if row.kind != CI:
        how = {"key": "an API key", "oauth": "a signed-in client", "password": "a password"}
        return f"Published by {row.by} with {how.get(row.kind, row.kind)}"
    at = f" at {row.commit[:7]}" if row.commit else ""
    by = f" by {row.workflow.rpartition('/')[2]}" if row.workflow else ""
    return f"Built from {row.repository or row.issuer}{at}{by}"


def statement(release: Release, hub: str) -> bytes | None:
    """Build a release's provenance attestation, or return None unless a CI job published it.

    It attests only which job presented a CI token when publishing. The build machine signs nothing.
    """
    build = release.provenance
    if build is None or build.kind != CI:
        return None
    sources = repository_url(build) or build.issuer
    name = package_urls.build(release.repository, release.package, release.version, url=hub)
    workflow = {"repository": sources, "path": build.workflow, "ref": build.ref}
    built_from = {"uri": f"git+{sources}" + (f"@{build.ref}" if build.ref else "")}
    return attestation.encode_statement(
        name,
        release.outer_checksum,
        {
            "buildDefinition": {
                "buildType": f"{hub}/help/ci",
                "externalParameters": {"workflow": _known(workflow)},
                "internalParameters": _known({"environment": build.environment}),
                "resolvedDependencies": [
                    built_from | ({"digest": {"gitCommit": build.commit}} if build.commit else {})
                ],
            },
            "runDetails": {
                "builder": {"id": build.issuer},
                "metadata": _known({"invocationId": run_url(build) or build.run}),
            },
        },
    )


def _known(fields: dict[str, str | None]) -> dict[str, str]:
    return {name: value for name, value in fields.items() if value is not None}


def versions_without_ci(releases: Sequence[Release]) -> frozenset[str]:
    """Return the versions published without CI after an earlier version was published with it."""
    found, built = [], False
    for release in sorted(releases, key=lambda each: each.created_at):
        build = release.provenance is not None and release.provenance.kind == CI
        if built and not build:
            found.append(release.version)
        built = built or build
    return frozenset(found)


def repository_url(row: Provenance) -> str | None:
    """Return the source repository's URL, if the CI system's URL format is known."""
    base = _base(row)
    return f"{base}/{row.repository}" if base and row.repository else None


def run_url(row: Provenance) -> str | None:
    """Return the URL of the CI run, if known."""
    sources = repository_url(row)
    if sources is None or row.run is None or not row.run.isdigit():
        return None
    if row.issuer_kind == "gitlab":
        return f"{sources}/-/jobs/{row.run}"
    return f"{sources}/actions/runs/{row.run}" if row.issuer_kind == "github" else None


def _base(row: Provenance) -> str | None:
    """Derive the CI system's base URL from the issuer."""
    if row.issuer is None or row.issuer_kind not in ("github", "gitlab", "forgejo"):
        return None
    if row.issuer == "https://token.actions.githubusercontent.com":
        return "https://github.com"
    base = row.issuer.rstrip("/")
    return base.removesuffix("/_services/token").removesuffix("/api/actions")
