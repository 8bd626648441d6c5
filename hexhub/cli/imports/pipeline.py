"""Imports every package of a source, and then compares it with the source.

A preview takes the same steps, but the hub only validates the files.
"""

from __future__ import annotations

import asyncio
import hashlib
from collections.abc import Awaitable
from dataclasses import replace
from typing import Any

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.progress import Progress
from hexhub.cli.framework.node import Failed
from hexhub.cli.imports import comparison
from hexhub.cli.imports.comparison import Difference, Expected, Resolution
from hexhub.cli.imports.dependencies import check_dependencies
from hexhub.cli.imports.facts import FactsImport
from hexhub.cli.imports.preview import Preview
from hexhub.cli.imports.public_copies import PublicCopies
from hexhub.cli.imports.report import ImportReport
from hexhub.cli.imports.source import (
    NO_DOCS,
    OWN,
    OwnersHidden,
    Source,
    SourceRelease,
    SourceUnavailable,
    Unverifiable,
)
from hexhub.cli.imports.target import HubPackage, Target
from hexhub.cli.imports.target_check import TargetCheck
from hexhub.domain.publishing.releases import MESSAGE_LENGTH_MAX, MESSAGE_LENGTH_MIN, REASONS
from hexhub.errors import Malformed
from hexhub.formats.packages.version import Version
from hexhub.schema import PUBLIC

CONCURRENCY = 4
FAILURES_MAX = 5
"""After this many consecutive packages, the source counts as unavailable."""
NO_TARGET = "target repository"
INTERRUPTED = "what was left"
PREVIEW_COUNTS = {
    "dependencies": "dependencies would be repaired",
    "retirement/remove": "retirement would be removed",
    "owner/remove": "owner would be removed",
}
ADVISORY_MISSING = (
    "is not copied, so the hub's rules and gate ignore it: "
    "import its OSV record with `hexhub advisory import`"
)
PUBLIC_COPY = (
    "name: exists at the upstream with the same files, which its dependents use instead, so no "
    "action is needed; a fork would conflict with the public package, but is possible with: "
    "hexhub package allow {}/{}"
)
NAMESAKE = (
    "would install the upstream's {} instead of the source's: resolve that conflict, and run this "
    "again"
)
UNCHECKED = (
    "the upstream was unavailable, so an imported package may hide one of its packages: "
    "when it is back, run `hexhub package clashes`"
)


class Pipeline:
    """One run. A rejected item does not stop the others."""

    def __init__(
        self,
        source: Source,
        target: Target,
        report: ImportReport,
        *,
        user: str,
        dry_run: bool,
        facts: FactsImport | None = None,
    ) -> None:
        self._facts = facts
        self._source, self._target, self._report = source, target, report
        self._user, self._dry_run = user, dry_run
        self._usernames: set[str] = set()
        self._organizations: frozenset[str] = frozenset()
        self._preview = Preview(None, ())
        self._roles: dict[str, str] | None = None
        self._copies = PublicCopies(source, target, [])
        self._done = self._failures = 0

    async def run(self, check: TargetCheck) -> None:
        """Fill the report. Raises Failed if the hub is unavailable or refuses the caller."""
        names = await self._source.names()
        accounts = await self._target.accounts()
        self._usernames = set(accounts)
        if self._dry_run:
            self._preview = Preview(await self._target.quota(), accounts.values())
        try:
            self._roles = await self._target.roles()
        except Failed as error:
            if error.exit_code != ExitCode.NOT_FOUND:
                raise
            if self._facts and self._facts.has_only_removals() and not names:
                self._report.tolerate(NO_TARGET, "does not exist, and the export has no releases")
                return
            self._report.skipped[NO_TARGET] = (
                f"there is no organization {self._target.repository}: "
                f"create it with `hexhub org create {self._target.repository} --admin {self._user}`"
            )
            return
        await check.run(self._source, names, self._target, self._report)
        if self._roles is None or await self._source.signed_repository() in (None, PUBLIC):
            self._copies = PublicCopies(self._source, self._target, names)
        await self._import_accounts()
        if self._facts:
            await self._facts.start()
        await self._import_packages(names)
        if self._facts:
            await self._facts.finish(names)
        if self._failures >= FAILURES_MAX:
            return
        try:
            self._report.differences |= await self._source.unread_versions()
        except (Malformed, SourceUnavailable) as error:
            self._report.unverified["versions"] = str(error)

    async def _import_accounts(self) -> None:
        counts = self._report.counts
        for account in self._source.accounts or ():
            if account.name in self._usernames:
                counts["users there"] += 1
            elif not account.active:
                counts["users left out"] += 1
            elif self._dry_run:
                if problem := self._preview.add_account(account):
                    self._report.skipped[f"user {account.name}"] = problem
                else:
                    counts["users would be imported"] += 1
            else:
                request = self._target.create_user(account.name, account.email)
                if await self._attempt(f"user {account.name}", request):
                    counts["users imported"] += 1
                    self._usernames.add(account.name)
        self._usernames |= self._preview.users

    async def _import_packages(self, listed: list[str]) -> None:
        with_files = set(listed)
        names = [*listed, *sorted(self._facts.covered - with_files if self._facts else ())]
        waiting, bar, skipped = iter(names), Progress("packages"), self._report.skipped

        async def work() -> None:
            for name in waiting:
                if self._failures >= FAILURES_MAX:
                    return
                try:
                    found = await self._source.releases(name) if name in with_files else []
                    await self._import_package(name, sorted(found, key=_version_order))
                    if self._failures < FAILURES_MAX:
                        self._failures = 0
                except Malformed as error:
                    skipped[name] = str(error)
                except SourceUnavailable as error:
                    self._failures += 1
                    skipped[name] = str(error)
                    skipped[INTERRUPTED] = f"{error}; run this again to continue"
                self._done += 1
                bar.show(self._done, len(names))

        tasks = [asyncio.create_task(work()) for _ in range(CONCURRENCY)]
        try:
            await asyncio.gather(*tasks)
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
            bar.end()
        Progress.reached = ""

    async def _import_package(self, name: str, found: list[SourceRelease]) -> None:
        if not found and not (self._facts and name in self._facts.covered):
            return
        hub, facts = await self._target.read(name), None
        if hub.upstream_checksums and await self._copies.includes(name):
            text = PUBLIC_COPY.format(self._target.repository, name)
            self._report.skipped |= {each.file: text for each in found}
            return
        found = [await self._copies.redirect(each) for each in found]
        if self._facts:
            facts, found = await self._facts.apply(name, found, hub)
        else:
            for id in {id for each in found for id in each.advisories} - hub.advisories:
                self._report.tolerate(f"advisory {id} of {name}", ADVISORY_MISSING)
        absent = await check_dependencies(self._source, self._target, self._report, name, found)
        conflicts = self._copies.conflicts(found)
        if conflicts and self._roles is None and not hub.releases:
            self._report.skipped[name] = NAMESAKE.format(", ".join(sorted(conflicts)))
            return
        absent |= conflicts
        releases = {each.version: self._localize(name, each, absent) for each in found}
        for each in found:
            if each.outer != releases[each.version].outer:
                self._report.skipped[each.file] = (
                    "another file has this version, with other content"
                )
        owners = await self._read_owners(name)
        expected = Expected(
            name,
            releases,
            owners,
            organizations=self._organizations,
            repository=self._target.repository,
            facts=facts,
        )
        if hub.changes.moved_to and not hub.releases and (found or (facts and facts.is_published)):
            text = f"was moved to {hub.changes.moved_to} on the hub, which an import does not undo"
            self._report.differences[name] = text
            return
        await self._exclude_namesakes(expected, hub)
        for release in comparison.omitted_releases(expected, hub):
            await self._import_retirement(expected, release, hub)
        present = [await self._import_release(expected, each, hub) for each in releases.values()]
        if expected.owners is not None and any(present):
            if not self._dry_run and not hub.releases and self._roles is None:
                hub = await self._target.read(name)  # a public package's publisher owns it
            await self._import_owners(expected, hub)
        if not self._dry_run:
            hub = await self._target.read(name)
        self._list_differences(expected, hub)

    def _list_differences(self, expected: Expected, hub: HubPackage) -> None:
        """Report each difference that no skipped item explains."""
        differences = self._report.differences
        for difference in comparison.compare(expected, hub):
            causes = {self._skip_label(expected, difference)}
            if release := expected.releases.get(difference.key):
                causes.add(release.file)
            # A stale tarball of a removed release is skipped, which must not hide the removal.
            is_explained = difference.part != "removal" and causes & self._report.skipped.keys()
            # A preview has not applied the facts that may cause a block.
            is_pending = self._dry_run and (difference.fixable or difference.part == "block")
            if is_explained or is_pending:
                continue
            label = difference.label(expected)
            if difference.resolution is Resolution.NONE:
                self._report.tolerate(label, difference.text)
                continue
            differences[label] = "; ".join(filter(None, (differences.get(label), difference.text)))

    def _skip_label(self, expected: Expected, difference: Difference) -> str:
        if difference.part == "docs" or difference.part == "retirement":
            return self._source.label(difference.part, expected.name, difference.key)
        return difference.label(expected)

    def _localize(self, name: str, release: SourceRelease, absent: set[str]) -> SourceRelease:
        """Express a release in the hub's terms, and warn if its retirement does not fit."""
        dependencies = {
            package: self._target.repository if repository == OWN else repository
            for package, repository in release.dependencies.items()
        }
        retirement = release.retirement
        if retirement is not None:
            reason, original = retirement[0], retirement[1] or ""
            message = original.replace("\0", " ")[:MESSAGE_LENGTH_MAX]
            if len(message) < MESSAGE_LENGTH_MIN or not message.strip():
                message = ""
            retirement = (reason if reason in REASONS else "other", message or None)
            if (retirement[0], message) != (reason, original):
                self._report.warnings[f"retirement of {name} {release.version}"] = (
                    "the reason or message was adapted to the hub's limits"
                )
        return replace(
            release, dependencies=dependencies, retirement=retirement, absent=frozenset(absent)
        )

    async def _read_owners(self, name: str) -> dict[str, str] | None:
        """Return the source's owners that are users or organizations on the hub."""
        report = self._report
        try:
            owners = await self._source.owners(name)
        except (Unverifiable, Malformed) as error:
            report.unverified[f"owners of {name}"] = str(error)
            if isinstance(error, OwnersHidden):
                report.counts["packages whose owners are not visible (give a key)"] += 1
            return None
        if owners is None:
            return None
        if not owners.keys() <= self._usernames:
            self._organizations = await self._target.owning_organizations()
        unknown = owners.keys() - self._usernames - self._organizations
        for username in unknown:
            label = f"owner {username} of {name}"
            if self._source.accounts is None:
                report.counts["owners without an account here"] += 1
                report.warnings[label] = (
                    "has no account: create the user or organization, and run this again"
                )
            elif any(each.name == username and not each.active for each in self._source.accounts):
                report.warnings[label] = "is not imported, because the user is inactive"
            else:
                report.skipped[label] = f"there is no user {username}"
        return {user: level for user, level in owners.items() if user not in unknown}

    async def _exclude_namesakes(self, expected: Expected, hub: HubPackage) -> None:
        """Report the owners who may be users that only share a name with an organization here."""
        owners = expected.owners or {}
        for name in sorted((owners.keys() & expected.organizations) - hub.owners.keys()):
            if owners[name] == "full" and not await self._source.confirms_organization(name):
                del owners[name]
                self._report.differences[f"owner {name} of {expected.name}"] = (
                    "is an organization on the hub, but may be a user in the source; if both are "
                    f"the same team, run `mix hex.owner transfer {expected.name} {name}`"
                )

    async def _import_release(
        self, expected: Expected, release: SourceRelease, hub: HubPackage
    ) -> bool:
        """Import a release and its parts. Returns whether the hub has it, or would have it."""
        name, version, counts = expected.name, release.version, self._report.counts
        found = hub.releases.get(version)
        same = comparison.is_same_release(release, found)
        if same and found and found.outer not in hub.missing_objects:
            counts["release there"] += 1
        elif found is None and version in hub.changes.reverted:
            return False
        elif found and not same and (release.outer or release.inner):
            self._report.skipped[release.file] = "version: already exists with different content"
            return False
        elif not await self._upload_tarball(expected, release, hub):
            return False
        repair = next(
            (each for each in comparison.compare_dependencies(release, hub) if each.fixable), None
        )
        if repair and found is not None:
            body = {
                "outer": found.outer,
                "dependencies": _format_dependencies(release, without=release.absent),
            }
            await self._write(expected, repair, {"version": version, **body})
        await self._import_retirement(expected, release, hub)
        try:
            if self._source.has_docs or expected.facts:
                await self._import_docs(expected, release, hub)
        except (Unverifiable, Malformed) as error:
            self._report.unverified[f"docs of {name} {version}"] = str(error)
        return True

    async def _import_retirement(
        self, expected: Expected, release: SourceRelease, hub: HubPackage
    ) -> None:
        fields: dict[str, object] = {"version": release.version}
        if release.retirement is not None:
            fields["reason"], fields["message"] = release.retirement
        for difference in comparison.compare_retirement(expected, release, hub):
            await self._write(expected, difference, fields)

    async def _upload_tarball(
        self, expected: Expected, release: SourceRelease, hub: HubPackage
    ) -> bool:
        try:
            body = await self._source.tarball(expected.name, release)
            if body is None:
                raise Malformed("the source lists it, but does not have its tarball")
        except Malformed as error:
            self._report.skipped[release.file] = str(error)
            return False
        query = {
            "package": expected.name,
            "version": release.version,
            "outer": release.outer,
            "inner": release.inner,
            "published_at": release.published_at.isoformat() if release.published_at else None,
            "user": self._select_publisher(expected),
            "dependencies": _format_dependencies(release),
        }
        sent = {key: value for key, value in query.items() if value}
        response = await self._upload("release", release.file, body, sent)
        if response and response["state"] == "would be imported":
            on_hub = bool(hub.releases)
            if problem := self._preview.add_release(expected.name, len(body), on_hub=on_hub):
                self._report.skipped[release.file] = problem
                return False
        return self._count("release", release.file, response)

    def _select_publisher(self, expected: Expected) -> str | None:
        """Return a full owner who may publish, or `--user`; None if a preview lacks the account."""
        owners = (name for name, level in (expected.owners or {}).items() if level == "full")
        roles = self._roles
        users = (name for name in owners if name not in self._organizations)
        able = (name for name in users if roles is None or roles.get(name, "read") != "read")
        publisher = next(able, self._user)
        return None if roles is None and publisher in self._preview.users else publisher

    async def _import_docs(
        self, expected: Expected, release: SourceRelease, hub: HubPackage
    ) -> None:
        name, version = expected.name, release.version
        found, known = hub.releases.get(version), self._source.known_docs(name, version)
        if found and known == (found.docs or NO_DOCS) and known not in hub.missing_objects:
            expected.docs[version] = str(known)
            if known:
                self._report.counts["docs there"] += 1
            return
        # Docs are unsigned and can be replaced, so only a download can verify them.
        body = await self._source.docs(name, version)
        checksum = NO_DOCS if body is None else hashlib.sha256(body).hexdigest()
        # The newest facts outrank an archive from an older or incomplete transfer.
        fact = expected.facts.of(version) if expected.facts else None
        expected.docs[version] = (fact.docs or NO_DOCS) if fact and fact.checksum else checksum
        if body is None or checksum != expected.docs[version]:
            return
        difference = next(comparison.compare_docs(expected, version, hub), None)
        if difference is None:
            self._report.counts["docs there"] += 1
        elif difference.fixable:
            label = self._skip_label(expected, difference)
            query = {"package": name, "version": version}
            self._count("docs", label, await self._upload("docs", label, body, query))

    async def _import_owners(self, expected: Expected, hub: HubPackage) -> None:
        owners = expected.owners or {}
        differences = list(comparison.compare_owners(expected, hub))
        if same := len(owners.keys() - {each.key for each in differences}):
            self._report.counts["owner there"] += same
        transfers = [
            each
            for each in differences
            if each.fixable and each.key in owners.keys() & self._organizations
        ]
        if transfers:  # first, because it removes the other owners
            await self._write(
                expected, transfers[0], {"username": transfers[0].key, "replace": True}
            )
            hub = await self._target.read(expected.name)
            differences = list(comparison.compare_owners(expected, hub))
        for difference in differences:
            username = difference.key
            if username in self._organizations:
                continue
            body: dict[str, object] = {"username": username}
            if difference.part == "owner":
                if difference.fixable and (problem := self._owner_problem(username, owners)):
                    self._report.skipped[difference.label(expected)] = problem
                    continue
                body["level"] = owners[username]
                body |= {"replace": True} if username in hub.owners else {}
            await self._write(expected, difference, body)

    def _owner_problem(self, username: str, owners: dict[str, str]) -> str | None:
        if owners[username] not in ("full", "maintainer"):
            return "level: is invalid"
        if self._roles is not None and username not in self._roles:
            repository = self._target.repository
            return f"{username} is not a member of {repository}: add them, and run this again"
        return None

    async def _upload(self, kind: str, label: str, body: bytes, query: dict[str, str]) -> Any:
        query = query | {"dry_run": "true"} if self._dry_run else query
        return await self._attempt(label, self._target.upload(kind, body, query))

    def _count(self, kind: str, label: str, response: Any) -> bool:
        """Report the response to an upload. Returns whether the hub accepted it."""
        if not response:
            return False
        self._report.counts[f"{kind} {response['state']}"] += 1
        if response.get("clash") == "unchecked":
            self._report.counts["names that could not be looked up at the upstream"] += 1
            self._report.warnings["unchecked names"] = UNCHECKED
        if response.get("warnings"):
            self._report.warnings[label] = "; ".join(response["warnings"])
        return True

    async def _write(
        self, expected: Expected, difference: Difference, fields: dict[str, Any]
    ) -> None:
        if not difference.fixable:
            return
        part, label = difference.part, difference.label(expected)
        if self._dry_run:
            self._report.counts[PREVIEW_COUNTS.get(part, f"{part} would be imported")] += 1
            return
        request = self._target.write(part, {"package": expected.name, **fields})
        if response := await self._attempt(self._skip_label(expected, difference), request):
            self._report.counts[f"{part.partition('/')[0]} {response['state']}"] += 1
            if response["state"] in ("repaired", "removed"):
                self._report.warnings[label] = f"{response['state']}: {difference.text}"

    async def _attempt(self, label: str, request: Awaitable[Any]) -> Any:
        """Return the hub's response, or None after recording its refusal."""
        try:
            return await request
        except Failed as error:
            if error.aborts_batch:
                raise
            self._report.skipped[label] = str(error)
            return None


def _format_dependencies(release: SourceRelease, without: frozenset[str] = frozenset()) -> str:
    pairs = release.dependencies.items()
    return " ".join(f"{source}/{name}" for name, source in pairs if name not in without)


def _version_order(release: SourceRelease) -> tuple[bool, Any]:
    """Oldest first, so that the newest release provides the package's metadata."""
    try:
        return False, Version.parse(release.version)
    except Malformed:
        return True, release.version
