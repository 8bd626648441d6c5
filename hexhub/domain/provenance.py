"""Where a release comes from: the CI job that made it, or the person and the kind of credential."""

from __future__ import annotations

from collections.abc import Sequence

from hexhub.domain.actors import Actor
from hexhub.formats import attestation
from hexhub.formats.bill_of_materials import Component
from hexhub.schema import Provenance, Release

CI = "ci"


def of(actor: Actor) -> Provenance | None:
    """What a release that this actor publishes keeps; None for the operator's own work."""
    if actor.key is not None:
        return actor.key.provenance or Provenance(kind="key", by=actor.name)
    if actor.token is not None:
        return Provenance(kind="oauth", by=actor.name)
    return None if actor.anonymous else Provenance(kind="password", by=actor.name)


def shown(row: Provenance) -> dict[str, str | None]:
    """As the API has it. Only what is known."""
    said = {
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
    return {name: value for name, value in said.items() if value is not None}


def sentence(row: Provenance) -> str:
    """One line for people."""
    if row.kind != CI:
        how = {"key": "an API key", "oauth": "a signed-in client", "password": "a password"}
        return f"Published by {row.by} with {how.get(row.kind, row.kind)}"
    at = f" at {row.commit[:7]}" if row.commit else ""
    by = f" by {row.workflow.rpartition('/')[2]}" if row.workflow else ""
    return f"Built from {row.repository or row.issuer}{at}{by}"


def statement(release: Release, hub: str) -> bytes | None:
    """What the hub says about the build of a release; None for one that no CI job made.

    It says which job showed a token of its CI system while it published, and no more: the machine
    that built the files signs nothing.
    """
    made = release.provenance
    if made is None or made.kind != CI:
        return None
    sources = repository_url(made) or made.issuer
    name = Component(release.repository, release.package, release.version, hub=hub).purl
    workflow = {"repository": sources, "path": made.workflow, "ref": made.ref}
    built_from = {"uri": f"git+{sources}" + (f"@{made.ref}" if made.ref else "")}
    return attestation.statement(
        name,
        release.outer_checksum,
        {
            "buildDefinition": {
                "buildType": f"{hub}/help/ci",
                "externalParameters": {"workflow": _known(workflow)},
                "internalParameters": _known({"environment": made.environment}),
                "resolvedDependencies": [
                    built_from | ({"digest": {"gitCommit": made.commit}} if made.commit else {})
                ],
            },
            "runDetails": {
                "builder": {"id": made.issuer},
                "metadata": _known({"invocationId": run_url(made) or made.run}),
            },
        },
    )


def _known(said: dict[str, str | None]) -> dict[str, str]:
    return {name: value for name, value in said.items() if value is not None}


def missing(releases: Sequence[Release]) -> frozenset[str]:
    """Versions that no CI job made, though one published before them was made by one."""
    found, built = [], False
    for release in sorted(releases, key=lambda each: each.created_at):
        made = release.provenance is not None and release.provenance.kind == CI
        if built and not made:
            found.append(release.version)
        built = built or made
    return frozenset(found)


def repository_url(row: Provenance) -> str | None:
    """Where the sources are, for systems whose addresses are known."""
    base = _base(row)
    return f"{base}/{row.repository}" if base and row.repository else None


def run_url(row: Provenance) -> str | None:
    """Where the job can be looked at."""
    sources = repository_url(row)
    if sources is None or row.run is None or not row.run.isdigit():
        return None
    if row.issuer_kind == "gitlab":
        return f"{sources}/-/jobs/{row.run}"
    return f"{sources}/actions/runs/{row.run}" if row.issuer_kind == "github" else None


def _base(row: Provenance) -> str | None:
    """The address of the system behind an issuer."""
    if row.issuer is None or row.issuer_kind not in ("github", "gitlab", "forgejo"):
        return None
    if row.issuer == "https://token.actions.githubusercontent.com":
        return "https://github.com"
    base = row.issuer.rstrip("/")
    return base.removesuffix("/_services/token").removesuffix("/api/actions")
