"""`installs/`: builds of Hex and rebar3 for `mix local.hex` and `mix local.rebar`.

A list of builds and its signature are fetched together. A build is verified by its SHA-512 in the
list. Older Mix versions verify the signature; Elixir 1.19 does not request it.
"""

from __future__ import annotations

import asyncio
import base64
import binascii
import hashlib
import re
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from datetime import datetime, timedelta

from cachetools import LRUCache

from hexhub.errors import BadUpstreamResponse, HubError, NotFound, Unavailable
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.file_cache import FileCache
from hexhub.mirror.cache.policies import CachePolicy, CacheResult
from hexhub.mirror.cache.usage import Usage
from hexhub.mirror.client.response_body import Fetched
from hexhub.mirror.client.settings import Site
from hexhub.mirror.client.upstream import AccessDenied
from hexhub.mirror.registry.verified_files import REFETCH_INTERVAL, VerifiedFiles
from hexhub.schema import CachedFile
from hexhub.snippets.setup_script import NEWEST_HEX, NEWEST_REBAR3

OLD_LISTS = ("hex-1.x.csv", "rebar3-1.x.csv")
NEW_LISTS = ("hex.csv", "rebar.csv")
BUILD = re.compile(
    r"(?P<elixir>[0-9]+\.[0-9]+\.[0-9]+(?:-[A-Za-z0-9.-]{1,32})?)/"
    r"(?P<program>hex|rebar3)-(?P<version>[0-9]+\.[0-9]+\.[0-9]+(?:-(?!otp)[A-Za-z0-9.]{1,32})?)"
    r"(?:-otp-(?P<otp>[0-9]+(?:\.[0-9]+)*))?(?P<ending>\.ez)?"
)
LIST_SIZE_MAX = 4 * 1024 * 1024
BUILD_SIZE_MAX = 64 * 1024 * 1024
SELECTED_MAX = 100
HOUR = timedelta(hours=1)
AVAILABILITY_TIMEOUT = timedelta(seconds=5)
"""A setup waits for this, and load balancers retry a read after 10 seconds."""

_known_digests: LRUCache[bytes, str] = LRUCache(1000)
"""SHA-512 by SHA-256, which is the same for every mirror."""


class Installers:
    def __init__(
        self, index: CacheIndex, cache: FileCache, files: VerifiedFiles, usage: Usage
    ) -> None:
        self._usage = usage
        self._index = index
        self._cache = cache
        self._files = files

    async def get(self, file: str) -> CacheResult:
        """Return a file under `installs/`. Raises NotFound for an unlisted build."""
        if is_list(file):
            return await self._list(file.removesuffix(".signed"), file)
        path, (policy, wanted) = f"installs/{file}", await self._build_policy(file)
        # The upstream rebuilds installers under the same name.
        row = self._index.get(path)
        if row is not None:
            with suppress(Unavailable):  # the cache replaces a lost object
                if await self._digest(row) not in wanted and self._index.get(path) == row:
                    self._cache.evict(path)
        try:
            return await self._cache.get(path, policy)
        except BadUpstreamResponse:
            policy, current = await self._build_policy(file, self._cache.now() - REFETCH_INTERVAL)
            if current == wanted:
                raise
        self._cache.failures.clear_error(path)
        return await self._cache.get(path, policy)

    async def are_available(self, *, is_offline: bool) -> bool:
        """Whether `mix local.hex` can use this hub. A cached list counts during an outage."""
        # An import may have only the list of the older Elixir that the site uses.
        names = ("hex.csv", "hex-1.x.csv") if is_offline else ("hex.csv",)
        if any((row := self._index.get_any(f"installs/{each}")) and row.size for each in names):
            return True
        with suppress(HubError, TimeoutError):
            async with asyncio.timeout(AVAILABILITY_TIMEOUT.total_seconds()):
                return (await self._list("hex.csv", "hex.csv")).row.size > 0
        return False

    async def _digest(self, row: CachedFile) -> str:
        """Return the SHA-512 of a cached build. Raises Unavailable."""
        digest = _known_digests.get(row.checksum)
        if digest is None:
            body = await self._files.read(row)
            digest = await self._files.on_thread(lambda: hashlib.sha512(body).hexdigest())
            _known_digests[row.checksum] = digest
        return digest

    async def cache_policy(self, file: str) -> CachePolicy:
        """Return the cache policy of a file under `installs/`. Raises NotFound."""
        if is_list(file):
            rows, signature = _list_policies(file.removesuffix(".signed"))
            return signature if file.endswith(".signed") else rows
        return (await self._build_policy(file))[0]

    def policy_in(self, body: bytes, file: str) -> CachePolicy:
        """Return a build's cache policy by a list that is not cached. Raises NotFound."""
        name = _list_of(match) if (match := BUILD.fullmatch(file)) else ""
        if not (wanted := {row[1].lower() for row in _rows(body) if _file(name, row) == file}):
            raise NotFound
        return self.policy_of(file, wanted)

    async def _build_policy(
        self, file: str, newer_than: datetime | None = None
    ) -> tuple[CachePolicy, set[str]]:
        """Return the cache policy of a build and its listed SHA-512 checksums. Raises NotFound."""
        match = BUILD.fullmatch(file)
        if match is None:
            raise NotFound
        wanted = await self._digests(match, newer_than)
        if not wanted:
            raise NotFound
        return self.policy_of(file, wanted), wanted

    def policy_of(self, file: str, wanted: set[str]) -> CachePolicy:
        """Return the cache policy of a build with these SHA-512 checksums."""

        async def verify(path: str, fetched: Fetched, old: CachedFile | None) -> None:
            body = await self._files.on_thread(fetched.read)
            if hashlib.sha512(body).hexdigest() not in wanted:
                raise BadUpstreamResponse(f"{path}: checksum does not match the build list")

        site: Site = "builds" if "-otp-" in file else "repo"
        return CachePolicy(
            site=site,
            size_max=BUILD_SIZE_MAX,
            verify=verify,
            fresh=None,
            is_archive=True,
            ignores_quota=True,
        )

    async def _list(
        self, name: str, wanted: str, newer_than: datetime | None = None
    ) -> CacheResult:
        rows, signature = _list_policies(name)
        listed = await self._cache.get(f"installs/{name}", rows, newer_than=newer_than)
        if wanted == name and listed.row.size == 0:
            return listed  # an empty list has no signature
        # The signature must be at least as new as the list, or Mix would reject the pair.
        try:
            signed = await self._cache.get(
                f"installs/{name}.signed",
                signature,
                newer_than=listed.row.fetched_at - timedelta(microseconds=1),
            )
        except (NotFound, Unavailable):
            if wanted in NEW_LISTS:
                return listed  # A client that needs the signature fails when it requests that file.
            raise
        return listed if wanted == name else signed

    async def _digests(self, build: re.Match[str], newer_than: datetime | None) -> set[str]:
        """Return the SHA-512 checksums listed for a build."""
        return {
            row[1].lower()
            for row in await self._listed(build, newer_than)
            if row[0] == build["version"]
            and row[2] == build["elixir"]
            and (not build["otp"] or (len(row) > 3 and row[3] == build["otp"]))
        }

    async def _listed(
        self, build: re.Match[str], newer_than: datetime | None = None
    ) -> list[list[str]]:
        name = _list_of(build)
        listed = await self._list(name, name, newer_than)
        return _rows(await self._files.read(listed.row))

    async def successors(self, file: str) -> list[str]:
        """Return the builds that Mix may now select on a machine that installed `file`.

        Mix takes the last row that its Elixir and OTP satisfy, and those may be newer than the build's.
        """
        if (build := BUILD.fullmatch(file)) is None:
            return []
        return _select(_list_of(build), await self._listed(build), build)

    async def refresh_lists(
        self, download: Callable[[str, CachePolicy], Awaitable[None]]
    ) -> dict[str, str]:
        """Cache the current lists and their signatures. Return the errors by the list's path."""

        async def refresh(path: str, policy: CachePolicy, since: datetime) -> datetime:
            if not (row := self._index.get(path)) or self._cache.freshness.checked_at(row) < since:
                await download(path, policy)
            return row.fetched_at if (row := self._index.get(path)) else since

        errors = {}
        for name in (*OLD_LISTS, *NEW_LISTS):  # a firewall may block only the host of the new ones
            path, (rows, signature) = f"installs/{name}", _list_policies(name)
            try:
                listed_at = await refresh(path, rows, self._cache.now() - HOUR / 2)
                await refresh(f"{path}.signed", signature, listed_at)
            except AccessDenied:
                errors[path] = "the upstream returned 403"
            except NotFound:
                pass  # the upstream has no such list
            except HubError as error:
                errors[path] = str(error)
        return errors

    def outdated_signatures(self) -> dict[str, tuple[datetime, CachePolicy]]:
        """Return the cached signatures that are older than their list, and the list's time."""
        found = {}
        for name in (*OLD_LISTS, *NEW_LISTS):
            listed, signed = (self._index.get(f"installs/{name}{end}") for end in ("", ".signed"))
            if listed and signed and self._cache.freshness.checked_at(signed) < listed.fetched_at:
                found[signed.path] = (listed.fetched_at, _list_policies(name)[1])
        return found

    async def selectable(
        self,
        new: Mapping[str, bytes] | None = None,
        *,
        with_newest: bool = False,
        with_used: bool = True,
    ) -> dict[str, set[str]]:
        """Return the builds for the Elixir and OTP versions in use.

        `with_newest` adds the newest and the last tested ones for every version. Each path has its
        listed SHA-512 checksums. `new` replaces cached lists. This sends no request. Raises Unavailable.
        """
        cached = [row async for rows in self._index.batches("installs/") for row in rows]
        used = (row.path for row in cached if with_used and self._usage.includes(row))
        builds = list(filter(None, (BUILD.fullmatch(each.partition("/")[2]) for each in used)))
        found: dict[str, set[str]] = {}
        for name in (*NEW_LISTS, *OLD_LISTS) if with_newest else sorted(set(map(_list_of, builds))):
            listed, body = (
                self._index.get_any(f"installs/{name}"),
                (new or {}).get(f"installs/{name}"),
            )
            rows = _rows(body or (await self._files.read(listed) if listed else b""))
            files = [_file(name, row) for row in rows]
            # The setup script names these versions if a newer client fails.
            known = NEWEST_HEX if name.startswith("hex") else NEWEST_REBAR3
            fallback = [row for row in rows if row[0] == known]
            wanted = set(_select(name, rows) + _select(name, fallback) if with_newest else ())
            for build in builds:
                if _list_of(build) == name:
                    wanted.update(_select(name, rows, build), [build[0]])
            for file, row in zip(files, rows, strict=True):
                if file in wanted and BUILD.fullmatch(file):
                    found.setdefault(f"installs/{file}", set()).add(row[1].lower())
        return found

    async def is_current(self, path: str, wanted: set[str]) -> bool:
        """Whether a build is cached. The upstream rebuilds installers under the same name."""
        row = self._index.get_any(path)
        return row is not None and await self._digest(row) in wanted


def _select(name: str, rows: list[list[str]], build: re.Match[str] | None = None) -> list[str]:
    """Return the builds of a list that any machine selects, or one that installed an earlier `build`."""
    own = (_numbers(build["elixir"]), _numbers(build["otp"] or "")) if build else ([], [])
    found: dict[str, tuple[list[int], list[int]]] = {}
    for row in reversed(rows):
        file = _file(name, row)
        if build and file == build[0]:
            break
        needs = _numbers(row[2]), _numbers(row[3] if row[3:] and name in NEW_LISTS else "")
        elixir, otp = map(max, own, needs)
        if not any(later[0] <= elixir and later[1] <= otp for later in found.values()):
            found[file] = needs
        if len(found) == SELECTED_MAX:
            break
    return list(found)


def list_path(file: str) -> str:
    """Return the path of the list that a build or signature belongs to, or of the list itself."""
    build = BUILD.fullmatch(file)
    return f"installs/{_list_of(build) if build else file.removesuffix('.signed')}"


def _list_of(build: re.Match[str]) -> str:
    if build["otp"]:
        return "hex.csv" if build["program"] == "hex" else "rebar.csv"
    return f"{build['program']}-1.x.csv"


def _file(list_name: str, row: list[str]) -> str:
    version, _, elixir, *more = row
    otp = f"-otp-{more[0]}" if more and more[0] and list_name in NEW_LISTS else ""
    if list_name.startswith("hex"):
        return f"{elixir}/hex-{version}{otp}.ez"
    return f"{elixir}/rebar3-{version}{otp}"


def is_list(file: str) -> bool:
    """Whether a file under `installs/` is a list of builds or its signature."""
    return file.removesuffix(".signed") in (*OLD_LISTS, *NEW_LISTS)


def _list_policies(name: str) -> tuple[CachePolicy, CachePolicy]:
    """Return the cache policies of a list and of its signature."""
    site: Site = "builds" if name in NEW_LISTS else "repo"
    return (
        CachePolicy(site=site, size_max=LIST_SIZE_MAX, verify=_verify_list, fresh=HOUR, stale=HOUR),
        CachePolicy(site=site, size_max=LIST_SIZE_MAX, verify=_verify_signature, fresh=HOUR),
    )


async def _verify_list(path: str, fetched: Fetched, old: CachedFile | None) -> None:
    """Validate a build list. An upstream hub without a mirror sends an empty one."""
    if not fetched.size and (old is None or not old.size):
        return
    if not _rows(fetched.read()):
        raise BadUpstreamResponse(f"{path}: not a list of builds")


async def _verify_signature(path: str, fetched: Fetched, old: CachedFile | None) -> None:
    text = fetched.read()
    try:
        base64.b64decode(b"".join(text.split()), validate=True)
    except binascii.Error:
        raise BadUpstreamResponse(f"{path}: not a signature") from None
    if not text.strip():
        raise BadUpstreamResponse(f"{path}: empty")


def _numbers(version: str) -> list[int]:
    return [int(part[:9]) for part in version.split(".") if part.isdecimal()]


def _rows(body: bytes) -> list[list[str]]:
    """Parse rows of version, SHA-512, Elixir version and optional OTP; empty if malformed."""
    try:
        rows = [
            line.strip().split(",") for line in body.decode("ascii").splitlines() if line.strip()
        ]
    except UnicodeDecodeError:
        return []
    sound = all(len(row) >= 3 and re.fullmatch("[0-9a-fA-F]{128}", row[1]) for row in rows)
    return rows if sound else []
