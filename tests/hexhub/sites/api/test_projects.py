"""The projects API: lock file uploads, findings and SBOMs."""

from __future__ import annotations

import hashlib
import html
import re

import msgspec
import pytest

from tests.hexhub.browser import Browser
from tests.hexhub.hubs import Person, TestHub
from tests.hexhub.sites.api.example_projects import AFFECTED, LOCK, PROJECTS, mara as mara
from tests.support.locks import mix_lock
from tests.support.packages import tarball

pytestmark = pytest.mark.extended


async def test_an_uploaded_lock_file_is_checked_and_stored(hub: TestHub, mara: Person) -> None:
    response = await mara.put(LOCK, data=AFFECTED)
    assert response.status == 200
    value = response.value
    assert (value["project"], value["ref"], value["file"]) == ("shop", "main", "mix.lock")
    assert (value["packages"], value["worst"]) == (3, "high")
    (found,) = value["findings"]
    assert (found["package"], found["version"]) == ("acorn", "1.0.0")
    assert [reason["id"] for reason in found["reasons"]] == ["EEF-CVE-2026-0001"]
    assert found["clean_version"] == "1.2.0"  # 2.0.0 does not fit birch

    assert (await mara.get(LOCK)).body == AFFECTED
    (listed,) = (await mara.get(PROJECTS)).value
    assert (listed["project"], listed["worst"], listed["findings"]["high"]) == ("shop", "high", 1)
    shown = (await mara.get(f"{PROJECTS}/shop")).value
    assert shown["findings"] == value["findings"]
    assert [day["high"] for day in shown["history"]] == [1]


async def test_the_links_of_a_ref_with_query_characters_work(hub: TestHub, mara: Person) -> None:
    await hub.user("olaf", password="a good password")
    await mara.post("/api/orgs/acme/members", {"name": "olaf", "role": "read"})
    for query in ("", "?ref=v1.2.0%2B5"):
        assert (await mara.put(LOCK + query, data=AFFECTED)).status == 200
    browser = Browser(hub)
    await browser.sign_in("olaf", "a good password")
    page = await browser.get("/orgs/acme/projects/shop?ref=v1.2.0%2B5")
    links = re.findall(r'href="(/[^"]*ref=v1[^"]*)"', page.text)
    assert {(await browser.get(html.unescape(link))).status for link in links} == {200}


@pytest.mark.parametrize("page", ["/projects", "/setup?repository=acme&tool=mix&place=ci"])
async def test_a_pages_ci_command_fails_for_a_high_finding(
    hub: TestHub, mara: Person, page: str
) -> None:
    await hub.user("olaf", password="a good password")
    await mara.post("/api/orgs/acme/members", {"name": "olaf", "role": "write"})
    browser = Browser(hub)
    await browser.sign_in("olaf", "a good password")
    text = html.unescape((await browser.get(page)).text)
    (url,) = set(re.findall(r'/api/orgs/acme/projects/my_app/lock[^"]*', text))
    assert (await mara.put(url.replace("$ref", "main"), data=AFFECTED)).status == 422


async def test_the_fail_parameter_returns_422_at_its_severity(hub: TestHub, mara: Person) -> None:
    refused = await mara.put(f"{LOCK}?fail=high", data=AFFECTED)
    assert refused.status == 422
    assert refused.value["message"] == "acorn 1.0.0 (high): update to 1.2.0"
    assert (await mara.put(f"{LOCK}?fail=critical", data=AFFECTED)).status == 200
    response = await mara.put(f"{LOCK}?fail=high&format=text", data=AFFECTED)
    assert response.status == 422
    assert b"high: acorn 1.0.0\n  EEF-CVE-2026-0001: " in response.body
    assert b"-> update to 1.2.0" in response.body
    rejected = await mara.put(f"{LOCK}?fail=hi", data=AFFECTED)
    assert rejected.errors == {"fail": "must be one of low, medium, high, critical"}


async def test_a_lock_file_with_a_form_content_type_is_accepted(hub: TestHub, mara: Person) -> None:
    form = {"Content-Type": "application/x-www-form-urlencoded"}
    assert (await mara.put(LOCK, data=AFFECTED, headers=form)).value["packages"] == 3
    assert (await mara.post("/api/check", data=AFFECTED, headers=form)).value["packages"] == 3


async def test_a_project_lists_the_changes_between_lock_files(hub: TestHub, mara: Person) -> None:
    await mara.put(LOCK, data=AFFECTED)
    await mara.put(LOCK, data=mix_lock({"acorn": "1.2.0", "birch": "0.3.0", "acme/core": "3.0.0"}))
    shown = (await mara.get(f"{PROJECTS}/shop")).value
    assert shown["changes"] == [{"package": "acorn", "before": "1.0.0", "after": "1.2.0"}]
    assert (shown["worst"], shown["packages"]) == (None, 3)
    with hub.hub.store.view() as view:
        from hexhub.schema import ProjectRelease

        assert view.count(ProjectRelease, "acme", "shop") == 3


@pytest.mark.parametrize(
    ("lock", "message"),
    [
        (b"", "the lock file is empty"),
        (b"<html>no</html>", "not a complete mix.lock, rebar.lock or manifest.toml"),
        (AFFECTED.replace(b"%{\n", b"%{\n<<<<<<< HEAD\n"), "line 2: an unresolved merge conflict"),
        (b'%{"a": {:hex, :"../a", "1", "x"}}', "not a Hex package"),
        (AFFECTED[:-3], "line 4"),
    ],
)
async def test_an_invalid_lock_file_is_400(
    hub: TestHub, mara: Person, lock: bytes, message: str
) -> None:
    response = await mara.put(LOCK, data=lock)
    assert response.status == 400
    assert message in response.value["message"]
    assert (await mara.get(PROJECTS)).value == []


async def test_private_packages_of_rebar3_are_found_by_their_checksum(
    hub: TestHub, mara: Person
) -> None:
    """Its lock file names no repositories."""
    await hub.organization("other", mara)
    twin = tarball("core", "3.0.0", {"b": b"other"})
    assert (await mara.publish(twin, repository="other")).status == 201
    private = (await mara.get("/api/repos/acme/packages/core/releases/3.0.0")).value["checksum"]
    head = '{"1.2.0",\n[{<<"core">>,{pkg,<<"core">>,<<"3.0.0">>},0}]}.\n'
    sums = '[\n{pkg_hash_ext,[\n {<<"core">>, <<"%s">>}]}\n].\n'
    other = hashlib.sha256(twin).hexdigest()
    for lock, found in {
        head: "acme",
        head + sums % private.upper(): "acme",
        head + sums % other.upper(): "other",
        head + sums % ("AB" * 32): "acme",
    }.items():
        response = await mara.put(LOCK, data=lock.encode())
        assert response.status == 200
        kinds = [one["kind"] for each in response.value["findings"] for one in each["reasons"]]
        assert kinds == (["checksum"] if "AB" * 32 in lock else [])
        bill = (await mara.get(f"{PROJECTS}/shop/sbom?format=cyclonedx")).value
        purl = bill["components"][0]["purl"]
        assert purl.startswith(f"pkg:hex/{found}/core@")


async def test_git_dependencies_are_not_evaluated(hub: TestHub, mara: Person) -> None:
    more = '"mine": {:git, "https://example.org/mine.git", "0123abc", []}'
    value = (await mara.put(LOCK, data=mix_lock({"acorn": "1.2.0"}, more))).value
    assert value["not_judged"] == ["mine (git)"]


async def test_projects_are_filtered_by_package_and_requirement(hub: TestHub, mara: Person) -> None:
    await mara.put(LOCK, data=AFFECTED)
    await mara.put(f"{PROJECTS}/blog/lock", data=mix_lock({"acorn": "1.2.0"}))
    both = (await mara.get(f"{PROJECTS}?package=acorn")).value
    assert [(each["project"], each["version"]) for each in both] == [
        ("blog", "1.2.0"),
        ("shop", "1.0.0"),
    ]
    below = (await mara.get(f"{PROJECTS}?package=acorn&requirement=%3C%201.1")).value
    assert [each["project"] for each in below] == ["shop"]
    assert (await mara.get(f"{PROJECTS}?package=acorn&requirement=old")).status == 422


async def test_a_project_key_can_access_only_its_project(hub: TestHub, mara: Person) -> None:
    key = await hub.key("acme", "project:acme/shop", organization=True)
    assert (await key.put(LOCK, data=AFFECTED)).status == 200
    assert (await key.get(f"{PROJECTS}/shop")).status == 200
    assert (await key.put(f"{PROJECTS}/blog/lock", data=AFFECTED)).status == 401
    assert (await key.get(PROJECTS)).status == 401
    assert (await key.get("/api/orgs/acme/members")).status == 401


async def test_only_organization_members_can_read_projects(hub: TestHub, mara: Person) -> None:
    await mara.put(LOCK, data=AFFECTED)
    reader = await hub.user("rita")
    stranger = await hub.user("sam")
    await hub.organization("other", stranger)
    await mara.post("/api/orgs/acme/members", {"name": "rita", "role": "read"})
    assert (await reader.get(f"{PROJECTS}/shop")).status == 200
    assert (await reader.put(LOCK, data=AFFECTED)).status == 404
    for path in (PROJECTS, LOCK, f"{PROJECTS}/shop/sbom"):
        assert (await stranger.get(path)).status == 404
    theirs = await stranger.put("/api/orgs/other/projects/copy/lock", data=AFFECTED)
    assert [each["package"] for each in theirs.value["findings"]] == ["acorn"]
    assert [each["reason"] for each in theirs.value["not_checked"]] == ["no_access"]
    hidden = await stranger.post("/api/check", data=AFFECTED)
    absent = await stranger.post("/api/check", data=AFFECTED.replace(b"acme", b"nope"))
    assert hidden.body.replace(b"acme", b"nope") == absent.body


async def test_a_project_is_removed_by_branch_or_whole(hub: TestHub, mara: Person) -> None:
    await mara.put(LOCK, data=AFFECTED)
    await mara.put(f"{LOCK}?ref=refs/heads/next", data=AFFECTED)
    assert (await mara.get(PROJECTS)).value[0]["refs"] == ["main", "next"]
    assert (await mara.delete(f"{PROJECTS}/shop?ref=next")).status == 204
    assert (await mara.delete(f"{PROJECTS}/shop?ref=next")).status == 404
    assert (await mara.delete(f"{PROJECTS}/shop")).status == 204
    assert (await mara.get(f"{PROJECTS}/shop")).status == 404


async def test_sarif_results_include_the_lock_file_line(hub: TestHub, mara: Person) -> None:
    response = await mara.post("/api/check?format=sarif", data=AFFECTED)
    assert response.headers["Content-Type"].startswith("application/sarif+json")
    (run,) = msgspec.json.decode(response.body)["runs"]
    (result,) = run["results"]
    assert result["ruleId"] == "advisory/EEF-CVE-2026-0001"
    place = result["locations"][0]["physicalLocation"]
    assert place == {"artifactLocation": {"uri": "mix.lock"}, "region": {"startLine": 3}}
    assert (await mara.get(PROJECTS)).value == []


@pytest.mark.release
async def test_lock_files_are_accepted_up_to_4_mb(hub: TestHub, mara: Person) -> None:
    lock = mix_lock({f"package_{n}": ("1.0.0", [f"package_{n // 2}"]) for n in range(9000)})
    assert len(lock) < 4 * 1024 * 1024
    assert (await mara.put(LOCK, data=lock)).value["packages"] == 9000
    assert (await mara.get(LOCK)).body == lock
    too_large = await mara.put(LOCK, data=lock * 3)
    assert too_large.status == 413
    assert too_large.value["message"] == "a lock file has at most 4 MB"


async def test_a_personal_key_uploads_the_packages_of_two_organizations(hub, mara):
    await hub.organization("zen", mara)
    await mara.publish(tarball("calm", "1.0.0", {"a": b"a"}), repository="zen")
    lock = mix_lock({"acme/core": "3.0.0", "zen/calm": "1.0.0"})
    shared = await hub.key("acme", "project:acme/shop", organization=True)
    refused = await shared.put(f"{LOCK}?fail=high", data=lock)
    assert (refused.status, "personal key" in refused.value["message"]) == (403, True)
    personal = await hub.key("mara", "project:acme/shop", "repositories")
    assert (await personal.put(f"{LOCK}?fail=high", data=lock)).status == 200
