"""Checks, before any write, that a source is imported into the repository that it belongs to."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.framework.node import Failed
from hexhub.cli.imports import comparison
from hexhub.cli.imports.report import ImportReport
from hexhub.cli.imports.source import Source, repository_required
from hexhub.cli.imports.static import StaticRegistry
from hexhub.cli.imports.target import Target
from hexhub.domain.core.typed_names import abbreviate
from hexhub.errors import Malformed
from hexhub.schema import PUBLIC


@dataclass(frozen=True, slots=True)
class TargetCheck:
    """How the operator chose the target: by omitting `--repository`, or with `--rename`."""

    is_default: bool
    is_renamed: bool = False

    async def run(
        self, source: Source, names: list[str], target: Target, report: ImportReport
    ) -> None:
        """Raise Failed if the import would probably disclose packages, or copy the wrong ones."""
        signed = await source.signed_repository()
        if self.is_default:
            await _check_public(source, names, target)
        elif not self.is_renamed and signed is not None and signed != target.repository:
            await _check_other_name(source, names, target, report, signed)
        if target.repository != PUBLIC:
            await _report_public_copies(source, names, Target(target.options, PUBLIC), report)
        elif not self.is_default:
            await target.allow_public_packages()


async def _report_public_copies(
    source: Source, names: list[str], public: Target, report: ImportReport
) -> None:
    for name in sorted(await public.package_names() & set(names)):
        if await _has_copy(source, name, public):
            report.tolerate(
                f"{PUBLIC}/{name}",
                "is a public copy. If it should be private, run "
                f"`hexhub package remove {PUBLIC}/{name} --reason 'Now private'`",
            )


async def _check_public(source: Source, names: list[str], target: Target) -> None:
    """A private server's only repository is often named hexpm, so that name proves nothing."""
    listed, stored = set(names), await target.list_packages()
    new = {name for name in listed if (target.repository, name) not in stored}
    private = [
        name
        for repository, name in sorted(stored)
        if repository != PUBLIC
        and name in listed
        and not (isinstance(source, StaticRegistry) and source.exports_beside(repository, name))
        and (name in new or await _extends_public_copy(source, name, target, repository))
    ]
    if private:
        raise repository_required(f"the hub has private packages named {abbreviate(private)}")
    if await source.needs_credentials() and not await _was_imported(source, names, target):
        raise repository_required("the source serves its packages only with a key")
    if new:
        click.echo("note: without --repository, the packages become public on this hub", err=True)


async def _extends_public_copy(source: Source, name: str, public: Target, private: str) -> bool:
    """Whether the source is also a private package's, and has a release that is not public yet."""
    if not await _has_copy(source, name, Target(public.options, private)):
        return False
    stored = (await public.read(name)).releases
    return not all(
        comparison.is_same_release(each, stored.get(each.version))
        for each in await source.releases(name)
    )


async def _check_other_name(
    source: Source, names: list[str], target: Target, report: ImportReport, signed: str
) -> None:
    shown = signed[:100] if signed.isprintable() else ascii(signed[:100])
    readers = "the public repository" if target.repository == PUBLIC else target.repository
    mismatch = f"the source is {shown}, but the target is {readers}"
    advice = await source.find_sibling(target.repository)
    if advice is None and signed in await target.organizations():
        advice = "Correct --repository"
    if advice and not await _was_imported(source, names, target):
        raise Failed(
            f"{mismatch}, so nothing was imported. {advice}, or confirm with --rename",
            ExitCode.USAGE,
        )
    if target.repository == PUBLIC:
        report.warnings["repository"] = f"{mismatch}: use --repository for an organization"
    elif advice or signed != PUBLIC:
        report.warnings["repository"] = mismatch


async def _was_imported(source: Source, names: list[str], target: Target) -> bool:
    """Whether this repeats an import, as a script for an earlier release does."""
    shared = sorted(await target.package_names() & set(names))
    if 2 * len(shared) <= len(names):  # a few packages may have been moved here
        return False
    for name in shared:
        if await _has_copy(source, name, target):
            return True
    return False


async def _has_copy(source: Source, name: str, target: Target) -> bool:
    hub = await target.read(name)
    with suppress(Malformed):  # the import reports it
        return any(
            comparison.is_same_release(each, hub.releases.get(each.version))
            for each in await source.releases(name)
        )
    return False
