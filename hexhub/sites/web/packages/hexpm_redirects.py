"""Redirects hex.pm-style paths to the equivalent pages on this hub."""

from __future__ import annotations

from dataclasses import dataclass
from urllib.parse import parse_qsl, quote, urlencode, urlsplit

from aiohttp.web import StreamResponse

from hexhub.domain.catalog import packages
from hexhub.errors import NotFound
from hexhub.formats.repository import resource_path
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import PUBLIC
from hexhub.sites.shared.catalog import visibility
from hexhub.sites.shared.urls import package_paths
from hexhub.sites.shared.urls.url_quoting import quote_segment
from hexhub.sites.web.common import pages

routes = Routes(pages.web)

HEXPM = "https://hex.pm"
DIFFS = "diffs[]"
DIFFS_MAX = 200
TABS = {
    "versions": "?show=versions",
    "dependencies": "?show=dependencies",
    "dependents": "?show=dependants",
    "audit-logs": "?show=audit",
    "advisories": "?show=advisories",
}


@dataclass(frozen=True, slots=True)
class Diff:
    """Two versions of a package, as `mix hex.outdated` lists them: `acorn:1.0.0:1.1.0`."""

    repository: str
    name: str
    old: str
    new: str

    @property
    def path(self) -> str:
        """The path of the diff page."""
        return package_paths.diff_path(self.repository, self.name, self.old, self.new)


def redirect_to_tab(call: Call, word: str) -> StreamResponse:
    """Redirect a subpage of a package or release, such as `…/versions`, to its tab.

    Nothing is looked up, so the redirect does not reveal whether the package exists. Raises
    NotFound for an unknown subpage.
    """
    if word not in TABS:
        raise NotFound
    parent = [call.path["name"], *call.path["rest"].split("/")[:-1]]
    number = pages.page_number(call)
    query = TABS[word] + (f"&page={number}" if number > 1 else "")
    return pages.redirect(f"/packages/{'/'.join(map(quote_segment, parent))}{query}", status=302)


def read_diffs(query: str) -> list[Diff]:
    """Parse the version pairs in a query string, skipping invalid ones."""
    try:
        given = parse_qsl(query, max_num_fields=DIFFS_MAX)
    except ValueError:
        return []
    found = (_read(value) for key, value in given if key == DIFFS)
    return [each for each in found if each is not None]


def _read(text: str) -> Diff | None:
    package, _, versions = text.partition(":")
    old, _, new = versions.partition(":")
    repository, slash, name = package.rpartition("/")
    known = resource_path.parse(f"packages/{name}") is not None and (
        not slash or resource_path.parse(f"packages/{repository}") is not None
    )
    if not known or not package_paths.is_version(old) or not package_paths.is_version(new):
        return None
    return Diff(repository or PUBLIC, name, old, new)


def local_diff_path(call: Call, url: str) -> str | None:
    """Return the local path for a hex.pm diff URL, if this hub can show a comparison.

    Also applies to anonymous callers on a hub that requires sign-in, so that they sign in first.
    """
    if not url.startswith(f"{HEXPM}/diffs?"):
        return None
    query = urlsplit(url).query
    closed = call.actor.anonymous and not call.hub.anonymous.reads_mirror
    if closed or any(
        _is_hosted(call, each) or _is_mirrored(call, each) for each in read_diffs(query)
    ):
        return f"/diffs?{query}"
    return None


def _is_mirrored(call: Call, diff: Diff) -> bool:
    if (mirror := call.hub.mirror) is None or diff.repository != PUBLIC:
        return False
    cached = (mirror.cached.tarball(diff.name, each) for each in (diff.old, diff.new))
    return not (mirror.upstream.settings.offline or call.actor.anonymous) or all(cached)


def _is_hosted(call: Call, diff: Diff) -> bool:
    """Whether the package is published on this hub and visible to the caller."""
    try:
        with call.hub.store.view() as view:
            packages.find(view, call.viewer, diff.repository, diff.name)
    except NotFound:
        return False
    return True


@routes.get("/diffs", allow=pages.READER)
async def diffs(call: Call) -> StreamResponse:
    """List the diffs that `mix hex.outdated` links to, or redirect if there is only one."""
    found = read_diffs(call.request.query_string)
    if not found:
        raise NotFound("Nothing to compare. Specify versions as ?diffs[]=NAME:OLD:NEW.")
    links = [(each, _address(call, each)) for each in found]
    if len(links) == 1:
        return pages.redirect(links[0][1], status=302)
    return pages.page("packages/diffs.html", links=links, public=PUBLIC)


def _address(call: Call, diff: Diff) -> str:
    """Link to the local diff if this hub has or can fetch the files, or else to hex.pm."""
    if _is_hosted(call, diff) or _is_mirrored(call, diff):
        return diff.path
    name = diff.name if diff.repository == PUBLIC else f"{diff.repository}/{diff.name}"
    return f"{HEXPM}/diffs?{urlencode({DIFFS: f'{name}:{diff.old}:{diff.new}'})}"


@routes.get("/preview/{name}", allow=pages.READER)
async def newest_files(call: Call) -> StreamResponse:
    """Redirect to the files of the latest release."""
    shown = await visibility.find(call, PUBLIC, call.path["name"])
    return _files(call.path["name"], shown.release(None).version, "")


@routes.get("/preview/{name}/{version}", allow=pages.READER)
async def files(call: Call) -> StreamResponse:
    """Redirect to the files of a release."""
    return _files(call.path["name"], call.path["version"], "")


@routes.get("/preview/{name}/{version}/show/{path*}", allow=pages.READER)
async def file(call: Call) -> StreamResponse:
    """Redirect to one file of a release."""
    return _files(call.path["name"], call.path["version"], "/" + quote(call.path["path"]))


def _files(name: str, version: str, path: str) -> StreamResponse:
    base = package_paths.release_path(PUBLIC, quote(name, safe=""), version)
    return pages.redirect(f"{base}/files{path}", status=302)


@routes.get("/dev/dashboard", allow=pages.ANYONE)
@routes.get("/dev/dashboard/{rest*}", allow=pages.ANYONE)
async def dashboard(call: Call) -> StreamResponse:
    """Redirect the Phoenix LiveDashboard path to the administration overview."""
    return pages.redirect("/admin", status=302)
