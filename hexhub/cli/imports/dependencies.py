"""Warns about imported dependencies that may resolve to nothing, or to a public namesake."""

from __future__ import annotations

from hexhub.cli.imports.report import ImportReport
from hexhub.cli.imports.source import OWN, Source, SourceRelease
from hexhub.cli.imports.target import Target
from hexhub.schema import PUBLIC


async def check_dependencies(
    source: Source, target: Target, report: ImportReport, name: str, releases: list[SourceRelease]
) -> set[str]:
    """Return the dependencies inside the source that neither the source nor the hub has."""
    own = {key for each in releases for key, place in each.dependencies.items() if place == OWN}
    absent = set()
    for dependency in own:
        if not (await source.has_package(dependency) or (await target.read(dependency)).releases):
            absent.add(dependency)
            report.warnings[f"dependency {dependency} of {name}"] = (
                "the source's registry places it in the source, which does not have it, "
                f"and there is no {target.repository}/{dependency} on the hub"
            )
    if target.repository != PUBLIC:
        for dependency in {key for each in releases for key in each.undetermined}:
            if await source.has_package(dependency):
                report.warnings[f"dependency {dependency}"] = (
                    "is not selected, so it may be taken from the public repository: "
                    f"if it is private, run this again and add --package {dependency}"
                )
    return absent
