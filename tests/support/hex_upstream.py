"""A signed upstream that rebuilds only the files that its real counterpart rebuilds.

hex.pm does not rebuild `names` and `versions` for a retirement. `mix hex.registry build` (`vendor`)
dates a package by its newest tarball, so a withdrawal lowers the date, and it dates no release.

The mock of hex.pm signs with the key chain alone. Any other has only the RSA key.
"""

from collections import Counter
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from datetime import timedelta
from hashlib import sha256

from aiohttp.web import Response, Server, ServerRunner, TCPSite

from hexhub.clock import SYSTEM_CLOCK
from hexhub.errors import Malformed
from hexhub.formats.packages import tarball
from hexhub.formats.repository import envelope, registry as wire
from scripts.signing_chain import DAY_S, HEADER, SigningChain, purpose_of, root_settings
from tests.hexhub.packages import docs, package
from tests.support.source_registry import KEY, PEM

LISTS = ("/names", "/versions")


def payload_of(body):
    """Return a registry file's payload, whoever has signed it."""
    return envelope.read_unverified(body, size_max=1 << 26)


class HexUpstream:
    def __init__(self, name, vendor, *, has_rsa=None):
        self.name, self.vendor, self.url = name, vendor, ""
        self.ahead = timedelta()
        self.chain = None
        if name == "hexpm" and not vendor:
            # Many tests advance only the hub's clock.
            self.chain = SigningChain(lambda: self.now().timestamp(), 50 * DAY_S, 50 * DAY_S)
        self.has_rsa = self.chain is None if has_rsa is None else has_rsa
        """Set it for a client before Hex 2.8 on the transparent mirror, or an earlier release."""
        self.files, self.stale, self.statuses = {}, {}, {}
        """`stale` overrides files as a caching proxy does, and `statuses` overrides both."""
        self.outage = None
        """A coroutine function that handles every request instead."""
        self.requests = Counter()
        self._releases, self._advisories, self._updated = {}, {}, {}

    def now(self):
        return SYSTEM_CLOCK.now() + self.ahead

    def settings(self, folder):
        (folder / "upstream.pem").write_bytes(PEM)
        roots = root_settings(folder) if self.chain else {}
        return {name.lower(): value for name, value in roots.items()} | {
            "upstream_enabled": "true",
            "upstream_url": self.url,
            "upstream_public_key_file": str(folder / "upstream.pem"),
            "upstream_retry_delay": "1",
            "hexhub_upstream_wait": "60000",
        }

    def publish(
        self, name, version, *, age=timedelta(days=30), licenses=("MIT",), body=None, needs=()
    ):
        """Each of `needs` is a `wire.Dependency`, or the name of a required package."""
        needs = (
            wire.Dependency(each, "~> 1.0") if isinstance(each, str) else each for each in needs
        )
        body = body or package(name, version, licenses=licenses)
        read, at = tarball.read_metadata(body), self.now() - age
        self._releases.setdefault(name, {})[version] = wire.RegistryRelease(
            version, read.inner_checksum, read.outer_checksum, tuple(needs), published_at=at
        )
        self.files[f"/tarballs/{name}-{version}.tar"] = body
        self.files[f"/docs/{name}-{version}.tar.gz"] = docs()
        self._updated[name] = max(at, self._updated.get(name, at))
        self._build(name)

    def releases(self, name):
        """Return a package's current releases by version."""
        return dict(self._releases[name])

    def remove(self, name, version):
        del self._releases[name][version]
        del self.files[f"/tarballs/{name}-{version}.tar"]
        del self.files[f"/docs/{name}-{version}.tar.gz"]
        dates = [each.published_at for each in self._releases[name].values()]
        self._updated[name] = max(dates) if self.vendor and dates else self.now()
        self._build(name)

    def retire(self, name, version, reason=wire.RetirementReason.SECURITY):
        """A `reason` of None reverses a retirement."""
        retired = None if reason is None else wire.Retired(reason, "do not use")
        self._releases[name][version] = replace(self._releases[name][version], retired=retired)
        self._build(name, lists=False)

    def set_advisories(self, name, version, *severities):
        self._advisories[name, version] = [
            wire.Advisory(f"GHSA-{name}-{version}-{each.name}", "a flaw", "", "", each)
            for each in severities
        ]
        self._build(name)

    def freeze(self, *paths):
        """Keep serving the current content of these files."""
        self.stale |= {
            path: body for path in paths if (body := self.files.get(path) or self.content(path))
        }

    def _entry(self, name):
        releases, advisories = [], []
        for version, release in sorted(self._releases[name].items()):
            own = self._advisories.get((name, version), [])
            indexes = tuple(range(len(advisories), len(advisories) + len(own)))
            advisories += own
            date = None if self.vendor else release.published_at
            releases.append(replace(release, advisory_indexes=indexes, published_at=date))
        return wire.RegistryPackage(name, self.name, tuple(releases), tuple(advisories))

    def sign(self, path, payload):
        """Serve this payload as a registry file."""
        self.files[path] = self.seal(path, payload)

    def seal(self, path, payload):
        if self.chain is None:
            return wire.seal(payload, KEY)
        return self.chain.seal(path, payload, envelope.sign(payload, KEY) if self.has_rsa else None)

    def _build(self, name, *, lists=True):
        self.sign(f"/packages/{name}", wire.encode_package(self._entry(name)))
        if not self._releases[name]:
            del self.files[f"/packages/{name}"], self._releases[name]
        if lists:
            self.build_lists()

    def build_lists(self):
        entries = [self._entry(name) for name in sorted(self._releases)]
        names = [wire.NamesEntry(each.name, self._updated[each.name]) for each in entries]
        versions = [
            wire.VersionsEntry(
                each.name,
                tuple(one.version for one in each.releases),
                tuple(at for at, one in enumerate(each.releases) if one.retired),
                tuple(at for at, one in enumerate(each.releases) if one.advisory_indexes),
            )
            for each in entries
        ]
        self.sign("/names", wire.encode_names(self.name, names))
        self.sign("/versions", wire.encode_versions(self.name, versions))

    async def respond(self, request):
        self.requests[request.path] += 1
        if self.outage is not None:
            return await self.outage(request)
        return self.file_response(request, request.path)

    def content(self, path):
        key_list = self.chain.key_list(path) if self.chain else None
        return self.stale.get(path) or self.files.get(path) or key_list

    def freshness_headers(self, path, body):
        """As on hex.pm's CDN, a stale copy receives a current header too."""
        with suppress(Malformed):
            if self.chain and purpose_of(path):
                return {HEADER: self.chain.header(payload_of(body))}
        return {}

    def file_response(self, request, path):
        body = self.content(path)
        if body is None or path in self.statuses:
            return Response(status=self.statuses.get(path, 404))
        etag = f'"{sha256(body).hexdigest()}"'
        headers = self.freshness_headers(path, body)
        if request.headers.get("If-None-Match") == etag:
            return Response(status=304, headers=headers)
        return Response(body=body, headers=headers | {"ETag": etag})


@asynccontextmanager
async def listening(upstream, tls_context=None):
    runner = ServerRunner(Server(upstream.respond), shutdown_timeout=0.1)
    await runner.setup()
    await TCPSite(runner, "127.0.0.1", 0, ssl_context=tls_context).start()
    upstream.url = f"{'https' if tls_context else 'http'}://127.0.0.1:{runner.addresses[0][1]}"
    try:
        yield upstream
    finally:
        await runner.cleanup()


def serving(name="hexpm", *, vendor=False, has_rsa=None):
    return listening(HexUpstream(name, vendor, has_rsa=has_rsa))
