"""No route or MCP tool shows hidden content, to any kind of caller, in any read mode.

Each request is also sent by an authorized caller, and must succeed. Reads are generated from the
matrix. Changes, and reads that need preparation, are in `steps`. A route without a valid request, or
a tool that is not in TOOL_CALLS, fails the test.
"""

import re
from contextlib import asynccontextmanager
from dataclasses import replace

import pytest
import pytest_asyncio

from hexhub.domain.accounts.anonymous_access import BY_SETTING
from hexhub.sites.mcp.tools import TOOLS
from hexhub.sites.web.packages.package_tabs import TABS
from scripts.signing_chain import SigningChain, root_settings
from tests.hexhub.packages import docs, package
from tests.hexhub.permission_matrix import hidden_content
from tests.hexhub.permission_matrix.callers import PASSWORD, Caller
from tests.hexhub.permission_matrix.hidden_content import (
    LOCK,
    PLANTED,
    VERSION,
    markers_in,
    may_know,
)
from tests.hexhub.permission_matrix.probe import (
    Probe,
    callers_of,
    control_of,
    named,
    read,
    set_read_mode,
)
from tests.hexhub.permission_matrix.requests import (
    all_requests,
    in_process,
    is_authorized,
    with_input,
)
from tests.hexhub.permission_matrix.routes import API_AGAIN, no_one
from tests.hexhub.permission_matrix.steps import accounts, hub, organizations, packages
from tests.ports import free_port
from tests.support import provider
from tests.support.elixir_docs import add_elixir
from tests.support.source_registry import PEM, Registry

pytestmark = [pytest.mark.release, pytest.mark.asyncio(loop_scope="module")]

STEPS = (
    *packages.STEPS,
    *organizations.STEPS,
    *accounts.STEPS,
    *hub.STEPS,
    packages.remove_content,
)
HOSTED = ("pub", "acme/sec")
TOOL_CALLS = {
    "search_packages": [{"query": "quokka"}],
    "package": [{"package": name} for name in (*HOSTED, "plug")],
    "search_docs": [
        {"query": "quokka"},
        *({"query": "quokka", "package": name} for name in HOSTED),
    ],
    "read_docs": [{"package": name} for name in (*HOSTED, "plug", "elixir")],
    "explain": [{"package": name, "version": VERSION} for name in HOSTED],
    "changes": [{"package": name, "from": "1.0.0", "to": VERSION} for name in HOSTED],
    "check_lock": [{"lock": LOCK.decode()}],
}
VENDOR_FILE = f"tarballs/paid-{VERSION}.tar"
RANGE = f"1.0.0..{VERSION}"
SUBPAGES = [
    *(f"?show={tab}" for tab in TABS),
    "/files/lib/a.ex",
    "/raw/lib/a.ex",
    "/raw/guides/images/flow.svg",
    "/provenance",
]
URLS = {
    "/packages/{name}/{rest*}": [
        *(f"/packages/{name}/{VERSION}{page}" for name in HOSTED for page in SUBPAGES),
        "/packages/plug/1.0.0?show=dependants",
    ],
    "/docs/{name}/{rest*}": [
        *(f"/docs/pub/{VERSION}/{file}" for file in ("index.html", "tour.livemd")),
        *("/docs/elixir/index.html", "/docs/plug/docs_config.js"),
    ],
    "/repos/{repository}/docs/{name}/{rest*}": [
        f"/repos/acme/docs/sec/{VERSION}/{file}" for file in ("index.html", "tour.livemd")
    ],
    "/packages": ["/packages", "/packages?search=quokka", "/packages?search=depends:plug"],
    "/api/packages": ["/api/packages", "/api/packages?search=quokka"],
    "/search": ["/search?q=quokka"],
    "/search.json": [
        "/search.json?q=quokka",
        "/search.json?q=zzmembernam",
        "/search.json?q=zzhostednam",
    ],
    "/dashboard/downloads": ["/dashboard/downloads", "/dashboard/downloads?export=csv"],
    "/setup/plain": ["/setup/plain", "/setup/plain?repository=acme"],
    "/setup": ["/setup", "/setup?repository=acme"],
    "/orgs/{name}": [
        f"/orgs/acme?show={tab}" for tab in ("packages", "members", "keys", "policies", "audit")
    ],
    "/diff/{name}": [f"/diff/pub?from=1.0.0&to={VERSION}"],
    "/preview/{name}/{version}/show/{path*}": [f"/preview/pub/{VERSION}/show/lib/a.ex"],
    "/staged/{repository}/{name}/{version}": ["/staged/acme/sec/2.0.0"],
    "/sources/-/platforms/{platform}/nifs/{name}/{version}": [
        f"/sources/-/platforms/linux-x64/nifs/acme:sec/{VERSION}"
    ],
    "/api/admin/mirror/bytes": [f"/api/admin/mirror/bytes?upstream=vendor&path={VENDOR_FILE}"],
    "/admin/cached-packages/{name}": ["/admin/cached-packages/plug"],
}
"""Replace the matrix's request, where a route has several views or needs other parameters."""
NEED_PREPARATION = {
    # Static and mirrored files
    *("/assets/{file}", "/help/{guide}", "/installs/{file*}", "/builds/{file*}"),
    *("/repo/installs/{file*}", "/repo/builds/{file*}", "/sources/{location*}"),
    "/sources/-/nifs/{name}/{version}/{file}",
    "/sources/-/platforms/{platform}/tools/{tool}/{version}",
    *(
        f"/{base}/{{repository}}/keys/{name}"
        for base in ("repos", "upstreams")
        for name in ("intermediate", "signing")
    ),
    # Steps of a sign-in, redirects and the 404 page
    *("/login/confirm/link", "/oauth/authorize", "/oauth/device/authorize", "/l/{code}"),
    *("/dev/dashboard", "/dev/dashboard/{rest*}", "/{path*}"),
    # Staged uploads
    *(
        f"/api{prefix}/packages/{{name}}/releases/{{version}}{docs}/staged"
        for prefix in ("", "/repos/{repository}")
        for docs in ("", "/docs")
    ),
    # Administration
    *("/admin/jobs/{id}", "/admin/jobs/{id}/live", "/api/admin/backups"),
    *("/api/admin/jobs/{id}", "/api/admin/jobs/{id}/result", "/api/admin/sources/bytes"),
    "/api/admin/mirror/transfer/files",
    *("/api/admin/package-export/releases", "/api/admin/package-export/object"),
}
"""GET routes that have nothing to return on this hub. A step prepares and requests each."""


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def world(tmp_path_factory):
    async with planted(tmp_path_factory.mktemp("leaks")) as world:
        yield world


@asynccontextmanager
async def planted(folder, **settings):
    upstream, vendor = Registry("hexpm", chain=SigningChain()), Registry("vendor")
    upstream.add(package("plug"), docs=docs())
    add_elixir(upstream, "1.18.4")
    for name in ("paid", "sec"):
        vendor.add(package(name, VERSION, "zzmembervendor"), docs=docs("zzmembervendor"))
    settings |= root_settings(folder)
    (folder / "upstream.pem").write_bytes(PEM)
    with upstream.build().serve() as url, vendor.build().serve() as vendor_url:
        settings |= {f"upstream{part}_url": url for part in ("", "_repo", "_api", "_builds")}
        async with in_process(
            folder,
            upstream_enabled="true",
            dependency_check="upstream",
            hexhub_hook_hosts="127.0.0.1",
            upstream_public_key_file=str(folder / "upstream.pem"),
            readme_pictures="false",
            **settings,
        ) as world:
            world.upstream = upstream
            world.ids = await hidden_content.plant(world, vendor_url)
            await world.boss("GET", f"/upstreams/vendor/{VENDOR_FILE}")
            await world.boss("GET", "/tarballs/plug-1.0.0.tar")
            world.outsiders = await other_outsiders(world)
            yield world


async def other_outsiders(world):
    """The matrix has these kinds of credentials only for callers who may read `sec`."""
    key = await world.key("stranger", "api", "repositories")
    organization = await world.hub.key("other", "api", "repositories", organization=True)
    await world.boss("POST", "/api/repos/acme/publish", data=package("granted"))
    restricted = await world.key("boss", "fetch:acme/granted")
    credentials = {
        "key for another package": restricted,
        "token for another package": f"Bearer {await world.exchange(restricted, 'repositories')}",
        "publish-only key": await world.key("stranger", "releases", "repositories"),
        "MCP key": await world.key("stranger", "mcp"),
        "token": f"Bearer {await world.exchange(key, 'api repositories')}",
        "password": world.hub.basic("stranger", PASSWORD).authorization,
        "organization key": organization.authorization,
    }
    return [
        Caller(f"outsider's {kind}", {"Authorization": value}, "stranger")
        for kind, value in credentials.items()
    ]


@pytest.fixture(params=BY_SETTING)
def mode(request, world):
    set_read_mode(world, request.param)
    return request.param


async def reads(world):
    """Yield valid requests for the planted content."""
    for request in all_requests():
        path = {
            name: value.replace("1.0.0", VERSION) for name, value in request.expected.path.items()
        }
        id = next(id for prefix, id in world.ids.items() if request.pattern.startswith(prefix))
        path = {"version": VERSION, "range": RANGE, "id": id} | path
        request = with_input(request, path=path)
        if request.site == "admin":
            name = {"users": "boss", "issuers": "ci", "upstreams": "vendor"}.get(
                request.pattern.split("/")[3], "sec"
            )
            path |= {"name": name, "package": "sec", "check": "live"}
            request = with_input(request, path=path, query="?org=acme&repository=acme&package=sec")
        if request.again and request.site == "api":
            continue  # the same handler and pipeline, without /api
        if request.method == "GET" and request.pattern not in NEED_PREPARATION:
            for url in URLS.get(request.pattern, [None]):
                yield replace(request, url=url)
            if request.site in ("repository", "docs") and re.search(
                "/(repos|git)/", request.pattern
            ):
                public = request.path.replace("/acme/", "/hexpm/").replace("/sec", "/pub")
                if "/policies/" not in public:
                    yield replace(request, url=public)
        elif request.method == "POST" and request.pattern.startswith("/mcp"):
            for tool in TOOLS:
                for arguments in TOOL_CALLS[tool]:
                    call = {
                        "method": "tools/call",
                        "params": {"name": tool, "arguments": arguments},
                    }
                    yield with_input(request, value=request.expected.value | call)
        elif request.pattern == "/api/check":
            for format in ("text", "json", "sarif"):
                yield with_input(request, data=LOCK, query=f"?format={format}")
        elif request.pattern.endswith("/git-upload-pack"):
            for remote in ("/git/hexpm/pub", "/git/acme/sec"):
                refs = await world.boss("GET", f"{remote}/info/refs?service=git-upload-pack")
                commit = re.findall(rb"([0-9a-f]{40}) HEAD", refs.body)[0]
                fetch = with_input(request, data=b"0032want %b\n00000009done\n" % commit)
                yield replace(fetch, url=f"{remote}/git-upload-pack")


def succeeded(response):
    return response.status < 300 and b'"isError":true' not in response.body


async def test_reads_show_only_what_the_caller_may_know(world, mode):
    problems, shown = [], set()
    async for requested in reads(world):
        title = f"{requested} {requested.path} {requested.expected.value or ''}"
        # The control comes first, so that a response that it leaves in a cache is found.
        if control := control_of(world, requested):
            response, found = await read(world, requested, control)
            shown |= found
            if not succeeded(response):
                problems.append(f"{title}: the control got {response.status} {response.body[:90]}")
        for caller in callers_of(world, requested):
            _, found = await read(world, requested, caller)
            if leaked := [each for each in found if not may_know(caller, mode, each)]:
                problems.append(f"{title}: {caller.name} saw {leaked}")
    assert not problems, "\n".join(problems)
    assert shown == PLANTED - {hidden_content.WEBHOOK_PATH}


def needs_step(requested):
    if requested.method == "GET" and requested.pattern in NEED_PREPARATION:
        return True
    return not requested.again and (requested.method != "GET" or requested.expected.who is no_one)


async def test_valid_changes_are_refused_and_show_nothing(tmp_path):
    features = {
        "registration": "open",
        "hexhub_backup_dir": str(tmp_path / "backups"),
        "smtp_url": f"smtp://127.0.0.1:{free_port()}",
    }
    async with (
        provider.providing() as sso,
        planted(tmp_path, **features, **provider.settings(sso)) as world,
    ):
        world.provider, sso.now = sso, world.hub.clock.now
        probe = Probe(world)
        for step in STEPS:
            await step(probe)
        assert not probe.problems, "\n".join(probe.problems)
    assert {str(each) for each in all_requests() if needs_step(each)} - probe.covered == set()


async def test_disabled_routes_and_wider_requests_are_refused(world, mode):
    problems = []
    for request in all_requests():
        is_selected = request.expected.who is no_one or request.expected in API_AGAIN.values()
        if request.method == "GET" or request.again or not is_selected:
            continue
        for caller in callers_of(world, request):
            if caller in world.outsiders or request.expected.who(caller):
                continue
            response, found = await read(world, request, caller)
            leaked = [each for each in found if not may_know(caller, mode, each)]
            if leaked or is_authorized(request, response, wanted=False):
                problems.append(f"{request}: {caller.name} got {response.status} {leaked}")
    assert not problems, "\n".join(problems)


async def test_another_organizations_project_shows_no_private_package(world):
    (stranger,), project = named(world.callers, ["key of stranger"]), "/api/orgs/other/projects/app"
    ask, headers = world.site.send_request, stranger.headers
    upload = await ask("PUT", f"{project}/lock", headers, data=LOCK)
    views = [await ask("GET", project + view, headers) for view in ("", "/sbom")]
    assert all(map(succeeded, views))
    found = markers_in(b" ".join(each.body for each in (upload, *views)))
    assert found == {"zzhostedadvisory", "zzhostedretirement"}
