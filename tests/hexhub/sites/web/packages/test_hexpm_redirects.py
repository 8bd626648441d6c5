"""hex.pm URL paths redirect to the equivalent hub pages."""

from __future__ import annotations

import pytest

from tests.hexhub.hubs import Person, TestHub
from tests.hexhub.mirror.release_checks import open_world
from tests.hexhub.packages import package
from tests.hexhub.services.search.searching import sign_up


@pytest.fixture
async def acorn(hub: TestHub, mara: Person) -> Person:
    """Who publishes `acorn` in two versions, and the organization's `forest/cone`."""
    await hub.organization("forest", mara)
    for version in ("1.0.0", "1.1.0"):
        assert (await mara.publish(package("acorn", version))).status == 201
        assert (await mara.publish(package("cone", version), repository="forest")).status == 201
    return mara


@pytest.mark.extended
@pytest.mark.usefixtures("acorn")
@pytest.mark.parametrize(
    ("known", "here"),
    [
        ("/packages/acorn/versions", "/packages/acorn?show=versions"),
        ("/packages/acorn/versions?page=2", "/packages/acorn?show=versions&page=2"),
        ("/packages/acorn/1.0.0/dependencies", "/packages/acorn/1.0.0?show=dependencies"),
        ("/packages/acorn/dependents", "/packages/acorn?show=dependants"),
        ("/packages/acorn/advisories", "/packages/acorn?show=advisories"),
        ("/preview/acorn", "/packages/acorn/1.1.0/files"),
        ("/preview/acorn/1.0.0", "/packages/acorn/1.0.0/files"),
        ("/preview/acorn/1.0.0/show/lib/a.ex", "/packages/acorn/1.0.0/files/lib/a.ex"),
        ("/diffs?diffs[]=acorn:1.0.0:1.1.0", "/diff/acorn/1.0.0..1.1.0"),
    ],
)
async def test_hexpm_style_urls_redirect_to_hub_pages(hub: TestHub, known: str, here: str) -> None:
    response = await hub.nobody.get(known, Accept="text/html")
    assert (response.status, response.headers["Location"]) == (302, here)
    assert (await hub.nobody.get(here, Accept="text/html")).status == 200


async def test_subpages_redirect_without_revealing_a_private_package(hub: TestHub) -> None:
    for package_path in ("/packages/forest/cone", "/packages/a%0Ab", "/packages/forest/cone/1.0.0"):
        response = await hub.nobody.get(f"{package_path}/versions", Accept="text/html")
        assert (response.status, response.headers["Location"]) == (
            302,
            f"{package_path}?show=versions",
        )
    assert (await hub.nobody.get("/packages/forest/cone/other", Accept="text/html")).status == 404


async def test_the_phoenix_dashboard_url_redirects_to_admin(hub: TestHub) -> None:
    for path in ("/dev/dashboard", "/dev/dashboard/home"):
        response = await hub.nobody.get(path, Accept="text/html")
        assert (response.status, response.headers["Location"]) == (302, "/admin")


async def test_a_private_package_does_not_shadow_a_public_subpage_for_anonymous_users(
    hub: TestHub, mara: Person
) -> None:
    await hub.organization("acorn", mara)
    await mara.publish(package("acorn"))
    await mara.publish(package("versions"), repository="acorn")

    response = await hub.nobody.get("/packages/acorn/versions", Accept="text/html")

    assert response.headers["Location"] == "/packages/acorn?show=versions"


async def short(who: Person, *diffs: str) -> str:
    """Where the link that `mix hex.outdated` prints leads."""
    url = "https://hex.pm/diffs?" + "&".join(f"diffs[]={each}" for each in diffs)
    created = await who.post("/api/short_url", {"url": url})
    assert created.status == 201
    response = await who.hub.nobody.get("/l/" + created.value["url"].rpartition("/")[2])
    return str(response.headers["Location"])


async def test_diff_links_for_hosted_packages_stay_on_the_hub(hub: TestHub, acorn: Person) -> None:
    link = await short(acorn, "jason:1.0.0:1.1.0", "acorn:1.0.0:1.1.0", "<b>:1.0.0:x")

    page = await hub.nobody.get(link, Accept="text/html")

    assert link.startswith("/diffs?")
    assert b'href="/diff/acorn/1.0.0..1.1.0"' in page.body
    assert b'href="https://hex.pm/diffs?diffs%5B%5D=jason%3A1.0.0%3A1.1.0"' in page.body
    assert b"<b>" not in page.body


async def test_diff_links_for_other_packages_point_to_hexpm(acorn: Person) -> None:
    for name in ("jason", "forest/cone"):
        link = await short(acorn, f"{name}:1.0.0:1.1.0")
        assert link.startswith("https://hex.pm/diffs?"), "a private name is nobody's business"


@pytest.mark.extended
@pytest.mark.usefixtures("acorn")
@pytest.mark.parametrize("query", ["", "?diffs[]=acorn", "?diffs[]=a/b/c:1:2"])
async def test_the_diffs_page_is_404_without_a_valid_comparison(hub: TestHub, query: str) -> None:
    assert (await hub.nobody.get("/diffs" + query, Accept="text/html")).status == 404


@pytest.mark.extended
@pytest.mark.parametrize("offline", ["true", "false"])
async def test_diff_links_stay_on_a_hub_that_can_fetch_the_releases(tmp_path, offline):
    async with open_world(tmp_path) as world:
        hub = (await world.start("hub", offline=offline)).hub
        mara, browser = await sign_up(hub, "mara")
        url = await short(mara, "jason:1.0.0:1.1.0")
        assert url.startswith("https://hex.pm")
        code = (await mara.post("/api/short_url", {"url": url})).value["url"].rpartition("/")[2]
        target = (await browser.get(f"/l/{code}")).location
        assert target.startswith("/") == (offline == "false")
