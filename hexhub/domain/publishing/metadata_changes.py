"""Lists the metadata changes that approving a staged release would publish."""

from __future__ import annotations

from dataclasses import dataclass

import msgspec

from hexhub.domain.catalog import declared_sources
from hexhub.schema import Package, PackageMeta, Release, Requirement, StagedRelease


@dataclass(frozen=True, slots=True)
class Change:
    """One changed field. An absent value is an empty string."""

    field: str
    before: str
    after: str


def compare(package: Package | None, baseline: Release | None, row: StagedRelease) -> list[Change]:
    """List how a staged release's metadata differs from `baseline` and from its package.

    Dependency changes come first.
    """
    if row.docs_only:
        return []
    return [
        *_differences(_release_fields(baseline) if baseline else {}, _release_fields(row.release)),
        *_differences(_package_fields(package.meta) if package else {}, _package_fields(row.meta)),
    ]


def _differences(before: dict[str, str], after: dict[str, str]) -> list[Change]:
    changes = (Change(name, before.get(name, ""), after.get(name, "")) for name in after | before)
    return [change for change in changes if change.before != change.after]


def _release_fields(release: Release) -> dict[str, str]:
    return {
        **{f"Dependency {each.package}": _describe(each) for each in release.requirements},
        "Application": release.app,
        "Build tools": ", ".join(release.build_tools),
        "Elixir requirement": release.elixir or "",
    }


def _describe(dependency: Requirement) -> str:
    optional = ", optional" if dependency.optional else ""
    app = f", app: {dependency.app}" if dependency.app != dependency.package else ""
    return f"{dependency.repository}/{dependency.package} {dependency.requirement}{optional}{app}"


def _package_fields(meta: PackageMeta) -> dict[str, str]:
    return {
        "Description": meta.description or "",
        "Licenses": ", ".join(meta.licenses),
        "Maintainers": ", ".join(meta.maintainers),
        **{
            name.replace("_", " ").capitalize().replace("url", "URL"): value
            for name, value in declared_sources.to_metadata(meta.source).items()
        },
        **{f"Link {name}": url for name, url in meta.links.items()},
        **{
            f"Extra {name}": msgspec.json.encode(value, order="sorted").decode()
            for name, value in meta.extra.items()
        },
    }
