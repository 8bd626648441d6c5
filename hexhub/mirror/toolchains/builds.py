"""Mirrors `builds/`: hex.pm's Elixir and OTP builds, used by setup-beam and version managers.

Each folder has a list with the SHA-256 of every build. Branch builds are replaced daily under the
same name, so each request compares the cached build with the list. Old builds have no checksum
there, and are only checked to be complete archives.
"""

from __future__ import annotations

import asyncio
import gzip
import io
import re
import zipfile
import zlib
from collections.abc import Iterable, Mapping
from datetime import datetime, timedelta
from functools import lru_cache

from hexhub.errors import BadUpstreamResponse, NotFound
from hexhub.formats.network import time_budgets
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.file_cache import FileCache
from hexhub.mirror.cache.policies import CachePolicy, CacheResult
from hexhub.mirror.cache.usage import Usage
from hexhub.mirror.client.response_body import PIECE, Fetched
from hexhub.mirror.registry.verified_files import REFETCH_INTERVAL, VerifiedFiles
from hexhub.schema import CachedFile

LIST = "builds.txt"
_PART = r"[A-Za-z0-9][A-Za-z0-9._-]{0,63}"
_FILE = re.compile(rf"(?:elixir|otp/{_PART}(?:/{_PART})?)/(?P<name>{_PART})")
"""Matches `elixir/v1.18.4-otp-27.zip`, `otp/amd64/ubuntu-24.04/OTP-27.3.tar.gz` and lists."""
ENDINGS = (".zip", ".tar.gz")
_LINE = re.compile(r"[A-Za-z0-9][^\s<>]*\s+[0-9a-f]{7,64}(?:\s|$)")
_RELEASE = re.compile(
    r"(?:v(?=\d{1,4}\.\d{1,4}\.)|OTP-)"  # `v1.19` is a branch
    r"(?P<numbers>\d{1,4}(?:\.\d{1,4}){1,5})(?P<pre>-rc\.?\d{1,4})?(?:-otp-(?P<otp>\d{1,4}))?"
)
_SUM = re.compile("[0-9a-f]{64}")
LIST_SIZE_MAX = 4 * 1024 * 1024
BUILD_SIZE_MAX = 512 * 1024 * 1024
UNPACKED_SIZE_MAX = 4 * BUILD_SIZE_MAX
BUILD_WAIT_S = time_budgets.BUILDS.wait_s
HOUR = timedelta(hours=1)


class Builds:
    def __init__(
        self, index: CacheIndex, cache: FileCache, files: VerifiedFiles, usage: Usage
    ) -> None:
        self._usage = usage
        self._index = index
        self._cache = cache
        self._files = files

    async def get(self, file: str) -> CacheResult:
        """Return a file under `builds/`. Raises NotFound for an unlisted build."""
        path = f"builds/{file}"
        if _name(file) == LIST:
            return await self._cache.get(path, LISTS)
        try:
            wanted = await self._listed_checksum(file)
        except NotFound:  # the build may be newer than the cached list
            wanted = await self._listed_checksum(file, self._cache.now() - REFETCH_INTERVAL)
        row = self._index.get(path)
        if row is not None and wanted not in (None, row.checksum):
            self._cache.evict(path)
        try:
            return await self._cache.get(path, _build_policy(wanted))
        except BadUpstreamResponse:
            # The build may have been replaced since its list was cached.
            current = await self._listed_checksum(file, self._cache.now() - REFETCH_INTERVAL)
            if current == wanted:
                raise
        self._cache.failures.clear_error(path)
        return await self._cache.get(path, _build_policy(current))

    async def cache_policy(self, file: str) -> CachePolicy:
        """Return the cache policy of a file under `builds/`. Raises NotFound, BadUpstreamResponse."""
        return LISTS if _name(file) == LIST else _build_policy(await self._listed_checksum(file))

    async def selectable(self) -> dict[str, set[str]]:
        """Return the builds in use and their successors, with the listed checksum of each.

        This sends no request. Raises Unavailable.
        """
        cached = [row async for rows in self._index.batches("builds/") for row in rows]
        found = {}
        for row in cached:
            folder, _, file = row.path.rpartition("/")
            listed = self._index.get(f"{folder}/{LIST}")
            if listed is None or file == LIST or not self._usage.includes(row):
                continue
            sums, name = await self._read_checksums(listed), _stem(file)
            for each in (name, *_successors(name, sums)):
                if _SUM.fullmatch(sums.get(each, "")):
                    found[f"{folder}/{each}{file.removeprefix(name)}"] = {sums[each]}
        return found

    async def successors(self, file: str) -> list[str]:
        """Return the builds that a job may now select instead of `file`. Raises Unavailable."""
        (folder, _, name), listed = file.rpartition("/"), self._index.get(list_path(file))
        found = _successors(_stem(name), await self._read_checksums(listed) if listed else ())
        return [f"{folder}/{each}{name.removeprefix(_stem(name))}" for each in sorted(found)]

    async def is_current(self, path: str, wanted: set[str]) -> bool:
        """Whether a build is cached with its listed checksum."""
        row = self._index.get_any(path)
        return row is not None and row.checksum.hex() in wanted

    def policy_of(self, file: str, wanted: set[str]) -> CachePolicy:
        """Return the cache policy for a result of `selectable`."""
        (checksum,) = wanted
        return _build_policy(bytes.fromhex(checksum))

    async def _read_checksums(self, listed: CachedFile) -> dict[str, str]:
        body = await self._files.read(listed)
        return await self._files.on_thread(lambda: _parse_checksums(body))

    async def _listed_checksum(self, file: str, newer_than: datetime | None = None) -> bytes | None:
        """Look up a build's SHA-256 in its folder's list. Raises NotFound, BadUpstreamResponse."""
        listed = await self._cache.get(list_path(file), LISTS, newer_than=newer_than)
        return _checksum_in(await self._read_checksums(listed.row), file)


def _checksum_in(sums: Mapping[str, str], file: str) -> bytes | None:
    if (found := sums.get(_stem(_name(file)))) is None:
        raise NotFound
    if found and not _SUM.fullmatch(found):
        raise BadUpstreamResponse(f"builds/{file}: its checksum in the build list is malformed")
    return bytes.fromhex(found) or None


def _stem(name: str) -> str:
    return name.removesuffix(ENDINGS[0]).removesuffix(ENDINGS[1])


def list_path(file: str) -> str:
    """Return the path of the list in a file's folder."""
    return f"builds/{file.rpartition('/')[0]}/{LIST}"


def is_list(file: str) -> bool:
    """Whether a file under `builds/` is a list of builds."""
    return file.endswith(f"/{LIST}")


def _successors(name: str, listed: Iterable[str]) -> set[str]:
    """Return the highest stable release of each series that contains `name`.

    setup-beam selects those for `latest`, `27`, `27.3` and so on. A job may use Elixir's build for
    an earlier OTP until there is one for its own, so each later OTP has its own successors.
    """
    if (used := _RELEASE.fullmatch(name)) is None:
        return set()
    series, used_otp = _numbers(used), int(used["otp"] or 0)
    newer = sorted(
        (numbers, otp, each[0])
        for each in filter(None, map(_RELEASE.fullmatch, listed))
        if not each["pre"] and bool(each["otp"]) == bool(used["otp"])
        if (numbers := _numbers(each)) >= series and (otp := int(each["otp"] or 0)) >= used_otp
    )
    highest = {
        (length, otp): each
        for numbers, otp, each in newer
        for length in range(len(series) + 1)
        if numbers[:length] == series[:length]
    }
    return set(highest.values())


def _numbers(release: re.Match[str]) -> list[int]:
    return [int(each) for each in release["numbers"].split(".")]


def _name(file: str) -> str:
    """Return the file name of a list or build. Raises NotFound for any other path."""
    match = _FILE.fullmatch(file)
    if match is None or not match["name"].endswith((LIST, *ENDINGS)):
        raise NotFound
    return match["name"]


def _build_policy(wanted: bytes | None) -> CachePolicy:
    """Return a cache policy that requires this SHA-256, if the list has one."""
    if wanted is None:
        return WITHOUT_CHECKSUM

    async def verify(path: str, fetched: Fetched, old: CachedFile | None) -> None:
        if fetched.checksum != wanted:
            raise BadUpstreamResponse(f"{path}: checksum does not match the build list")

    return CachePolicy(
        site="builds",
        size_max=BUILD_SIZE_MAX,
        verify=verify,
        fresh=None,
        wait_s=BUILD_WAIT_S,
        is_archive=True,
    )


async def _verify_archive(path: str, fetched: Fetched, old: CachedFile | None) -> None:
    """Reject a truncated download or a captive portal's page."""
    if not await asyncio.to_thread(_is_complete_archive, path, fetched):
        raise BadUpstreamResponse(f"{path}: not a complete archive")


def _is_complete_archive(path: str, fetched: Fetched) -> bool:
    held = fetched.held
    spooled = None if isinstance(held, bytes) or held.data is not None else held.path
    with spooled.open("rb") if spooled else io.BytesIO(fetched.read()) as file:
        if path.endswith(".zip"):
            return zipfile.is_zipfile(file)  # the directory is at the end of the file
        try:
            with gzip.GzipFile(fileobj=file) as archive:
                while archive.read(PIECE):
                    if archive.tell() > UNPACKED_SIZE_MAX:
                        return False
                return archive.tell() > 0
        except (gzip.BadGzipFile, EOFError, zlib.error):
            return False


async def _verify_list(path: str, fetched: Fetched, old: CachedFile | None) -> None:
    if not await asyncio.to_thread(lambda: _parse_checksums(fetched.read())):
        raise BadUpstreamResponse(f"{path}: not a list of builds")


@lru_cache(maxsize=8)
def _parse_checksums(body: bytes) -> dict[str, str]:
    """Parse a build list into SHA-256 checksums by name. Malformed input gives an empty result.

    Each line has a name, a commit, a time and a checksum. Older lines have an empty checksum.
    """
    try:
        lines = [line for line in body.decode("ascii").splitlines() if line.strip()]
    except UnicodeDecodeError:
        return {}
    if not all(_LINE.match(line) for line in lines):
        return {}
    return {name: rest[2] if len(rest) > 2 else "" for name, *rest in map(str.split, lines)}


LISTS = CachePolicy(
    site="builds", size_max=LIST_SIZE_MAX, verify=_verify_list, fresh=HOUR, stale=HOUR
)
WITHOUT_CHECKSUM = CachePolicy(
    site="builds",
    size_max=BUILD_SIZE_MAX,
    verify=_verify_archive,
    fresh=timedelta(days=1),  # only revalidation can reveal a replacement
    stale=timedelta(days=1),
    wait_s=BUILD_WAIT_S,
    is_archive=True,
)
