"""An upload replaces only the lock file of the ref that its caller meant."""

import asyncio
import html
import json
import os
import re
from pathlib import Path

import pytest
from msgspec.structs import replace

from hexhub import snippets
from hexhub.actions.projects import projects_json
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.trusted_publishing import issuers
from hexhub.schema import ProjectLock
from tests import programs
from tests.hexhub.browser import Browser
from tests.hexhub.sites.api.ci_jobs import Job
from tests.hexhub.sites.api.example_projects import AFFECTED, LOCK, PROJECTS, mara as mara
from tests.support.issuer import issuing
from tests.support.locks import mix_lock

FIXED = mix_lock({"acorn": "1.2.0"})
SHOP = f"{PROJECTS}/shop"
ODD = "main#1+2&ref=main%41{a,b}é"
JOBS = [
    ({"GITHUB_REF": "refs/heads/update/acorn"}, "branch update/acorn"),
    ({"GITHUB_REF": f"refs/heads/{ODD}"}, f"branch {ODD}"),
    (
        {"GITHUB_REF": "refs/pull/7/merge", "GITHUB_HEAD_REF": "main"},
        "merge request refs/pull/7/merge",
    ),
    (
        {"GITHUB_REF": "refs/heads/main", "GITHUB_EVENT_NAME": "pull_request_target"},
        "merge request refs/pull/8/merge",
    ),
    ({"GITHUB_REF": "refs/tags/release-42"}, "tag release-42"),
    ({"GITHUB_REF": "refs/tags/main"}, "tag refs/tags/main"),
    ({"CI_COMMIT_BRANCH": "elixir-1.18"}, "branch elixir-1.18"),
    (
        {"CI_MERGE_REQUEST_IID": "9", "CI_COMMIT_REF_NAME": "main", "CI_COMMIT_BRANCH": ""},
        "merge request refs/merge-requests/9/head",
    ),
    ({"CI_COMMIT_TAG": "shop/v1.4.0"}, "tag shop/v1.4.0"),
    (
        {"CI_COMMIT_BRANCH": "main", "CI_COMMIT_REF": "refs/pull/5/head"},
        "merge request refs/pull/5/head",
    ),
    ({}, "branch local"),
    ({"GITHUB_REF": "refs/heads/main", "CHECKOUT": "refs/heads/release-1"}, "branch release-1"),
    ({"GITHUB_REF": "refs/heads/main", "HUB_REF": "refs/tags/v2"}, "tag v2"),
]
CHECK_OUT = f"""git init -q
branch=${{CHECKOUT:-${{GITHUB_REF:-refs/heads/local}}}}
case $branch in refs/heads/*) echo "ref: $branch" ;; *) echo {"1" * 40} ;; esac > .git/HEAD"""


async def sign_in(hub, mara, role="write"):
    await hub.user(role, password="a good password")
    await mara.post("/api/orgs/acme/members", {"name": role, "role": role})
    browser = Browser(hub)
    await browser.sign_in(role, "a good password")
    return browser


async def stored(mara):
    return (await mara.get(SHOP)).value["refs"]


@pytest.mark.release
@pytest.mark.parametrize("page", ["/projects", "/setup?repository=acme&tool=mix&place=ci"])
async def test_the_offered_command_changes_main_only_on_main(hub, mara, tmp_path, page):
    programs.require("curl")
    programs.require("jq")
    text = (await (await sign_in(hub, mara)).get(page)).text
    blocks = [
        html.unescape(re.sub("<[^>]+>", "", each)) for each in re.findall("(?s)<pre.*?</pre>", text)
    ]
    (command,) = {each for each in blocks if "/my_app/lock" in each}
    command = command.replace("my_app", "shop").replace(hub.hub.url, hub.url)
    key = await hub.key("acme", "project:acme/shop", organization=True)
    (tmp_path / "event.json").write_text('{"number": 8}')
    shared = {"PATH": os.environ["PATH"], "HOME": str(tmp_path), "no_proxy": "*"}
    shared |= {"HUB_LOCK_KEY": key.authorization, "GITHUB_EVENT_PATH": "event.json"}

    async def run(variables, lock, prepare=CHECK_OUT):
        (tmp_path / "mix.lock").write_bytes(lock)
        process = await asyncio.create_subprocess_exec(
            *("sh", "-euc", f"{prepare}\n{command}"),
            cwd=tmp_path,
            env=shared | variables,
            stdout=asyncio.subprocess.PIPE,
        )
        output, _ = await process.communicate()
        return process.returncode, output.decode()

    for variables in ({"GITHUB_REF": "refs/heads/main"}, {"CI_COMMIT_BRANCH": "main"}):
        code, output = await run(variables, AFFECTED)
        assert (code, "for the branch main of acme/shop" in output) == (22, True)
    for variables, ref in JOBS:
        code, output = await run(variables, FIXED)
        assert (code, f"for the {ref} of acme/shop" in output) == (0, True), output
    code, output = await run({}, FIXED, f"echo {'1' * 40} > .git/HEAD")
    assert (code, "set HUB_REF" in output) == (22, True)
    assert (await mara.get(f"{LOCK}?ref=main")).body == AFFECTED
    assert (await mara.get(PROJECTS)).value[0]["worst"] == "high"


async def test_develop_precedes_the_branch_that_added_the_job(mara):
    for ref, lock in (("add-gate", FIXED), ("refs/tags/dev", FIXED), ("develop", AFFECTED)):
        await mara.put(f"{LOCK}?ref={ref}", data=lock)
    assert (await mara.get(PROJECTS)).value[0]["worst"] == "high"


async def test_an_unknown_parameter_deletes_no_project(mara):
    await mara.put(LOCK, data=FIXED)
    assert (await mara.delete(f"{SHOP}?pr=12")).status == 400
    assert len(await stored(mara)) == 1


def test_the_manual_has_the_offered_command():
    command = snippets.render("lock-check", snippets.Target("https://hub.example.com", "acme"))
    manual = (Path(__file__).parents[4] / "docs/vulnerability-gate.md").read_text()
    assert " ".join(command.replace("my_app", "shop").split()) in " ".join(manual.split())


async def test_a_mistaken_ref_changes_nothing(mara):
    await mara.put(LOCK, data=AFFECTED)
    mistakes = ["ref=", "ref", "ref=a&ref=main", "ref=main&ref=", "branch=a", "tag=a", "Ref=a"]
    mistakes += ["git_ref=a", "ref_name=a", "ref[]=a", "fail=high&amp;ref=a"]
    for query in mistakes:
        assert (await mara.delete(f"{SHOP}?{query}")).status == 400, query
    malformed = ["%20", "main+", "main%0A", "refs/heads/", "refs/tags/", "refs/heads", "HEAD"]
    malformed += ["refs/pull//merge", "$BRANCH", "refs/heads/$%7BREF%7D", "a..b", "a" * 600]
    for query in (*mistakes, *(f"ref={each}" for each in malformed)):
        assert (await mara.put(f"{LOCK}?{query}", data=FIXED)).status == 400, query
    for ref in malformed:
        assert (await mara.delete(f"{SHOP}?ref={ref}")).status in (400, 404), ref
    assert (await stored(mara), (await mara.get(LOCK)).body) == (["main"], AFFECTED)


@pytest.mark.parametrize(
    ("first", "second"),
    [
        ("refs/heads/main", "refs/tags/main"),
        ("refs/tags/main", "refs/heads/main"),
        ("refs/heads/v1.4", "refs/tags/v1.4"),
        ("refs/tags/stable", "refs/heads/stable"),
        ("refs/pull/1/merge", "refs/heads/refs/pull/1/merge"),
    ],
)
async def test_refs_with_the_same_short_name_are_stored_separately(mara, first, second):
    for ref, lock in [(first, AFFECTED), (second, FIXED)] * 2:
        assert (await mara.put(f"{LOCK}?ref={ref}", data=lock)).status == 200
    assert len(await stored(mara)) == 2
    assert (await mara.get(f"{LOCK}?ref={first}")).body == AFFECTED
    assert (await mara.delete(f"{SHOP}?ref={first}")).status == 204
    assert (await mara.delete(f"{SHOP}?ref={first}")).status == 404
    assert (await mara.get(f"{LOCK}?ref={second}")).body == FIXED


async def test_a_concurrent_branch_and_tag_of_one_name_do_not_replace_each_other(mara):
    locks = {"refs/heads/stable": AFFECTED, "refs/tags/stable": FIXED}
    sent = await asyncio.gather(*(mara.put(f"{LOCK}?ref={ref}", data=locks[ref]) for ref in locks))
    for ref, response in zip(locks, sent, strict=True):
        if response.status == 503:
            await mara.put(f"{LOCK}?ref={ref}", data=locks[ref])
    assert {ref: (await mara.get(f"{LOCK}?ref={ref}")).body for ref in locks} == locks


async def test_the_refs_of_earlier_releases_remain_usable(hub, mara):
    def store_as_earlier_releases(tx):
        row = tx.get(ProjectLock, "acme", "shop", "main")
        for ref, is_tag in (("main", True), ("my branch", False), ("release-42", None)):
            tx.put(replace(row, ref=ref, is_tag=is_tag))

    await mara.put(LOCK, data=AFFECTED)
    await hub.hub.store.transact(store_as_earlier_releases)
    assert (await mara.delete(f"{SHOP}?ref=my%20branch")).status == 204
    for ref, expected in (("heads/main", "branch"), ("tags/release-42", "tag")):
        assert (await mara.put(f"{LOCK}?ref=refs/{ref}", data=FIXED)).value["ref_type"] == expected
    assert await stored(mara) == ["main", "release-42"]


async def test_an_omitted_ref_is_main_unless_the_token_names_a_merge_request(hub, mara):
    async with issuing() as issuer:
        await hub.hub.store.revoke(issuers.add, OPERATOR, "ci", issuer.url, "github", hub.hub.now())
        body = {"issuer": "ci", "claims": {"repository": "acme/core"}}
        await mara.post("/api/repos/acme/packages/project:shop/publishers", body)
        for ref, expected in (("refs/heads/next", "main"), ("refs/pull/3/merge",) * 2):
            job = await Job(hub, issuer).key(ref=ref, jti=ref)
            assert (await job.put(LOCK, data=b"%{}")).value["ref"] == expected


async def test_every_format_names_the_ref_and_warns_of_another_kind_of_file(mara):
    rebar = b'{"1.2.0",\n[{<<"acorn">>,{pkg,<<"acorn">>,<<"1.2.0">>},0}]}.\n'
    assert (await mara.put(f"{LOCK}?ref=next", data=FIXED)).value["warnings"] == []
    for format in ("json", "text", "sarif"):
        await mara.put(f"{LOCK}?ref=next", data=FIXED)
        body = (await mara.put(f"{LOCK}?ref=next&format={format}", data=rebar)).body.decode()
        assert "This rebar.lock replaced a mix.lock" in body
        assert json.loads(body)["ref"] == "next" if format == "json" else "branch next" in body


async def test_the_page_marks_tags_and_removes_any_ref(hub, mara):
    for ref in ("refs/pull/1/merge", "refs/tags/stable", "main"):
        await mara.put(f"{LOCK}?ref={ref}", data=FIXED)
    await mara.put(f"{LOCK}?ref=refs/heads/develop", data=AFFECTED)
    page, writer = "/orgs/acme/projects/shop", await sign_in(hub, mara)
    assert (
        re.findall(r'>(\S+) <span class="badge">tag<', (await writer.get(page)).text)
        == ["stable"] * 2
    )

    async def remove(browser, ref):
        forms = (await writer.get(f"{page}?ref={ref}")).forms()
        (fields,) = [each.fields for each in forms if each.fields.get("act") == "remove-ref"]
        csrf = (await browser.get(page)).form("/logout").fields["csrf"]
        return (await browser.post(page, fields | {"csrf": csrf})).status

    assert await remove(await sign_in(hub, mara, "read"), "main") in (403, 404)
    assert await stored(mara) == ["main", "develop", "stable", "refs/pull/1/merge"]
    await remove(writer, "main")
    (listed,) = (await mara.get(PROJECTS)).value
    assert (listed["ref"], listed["worst"]) == ("develop", "high")
    with hub.hub.store.view() as view:
        assert projects_json.count_unready(view)["total"] == 1
    for ref in ("stable", "refs/pull/1/merge"):
        await remove(writer, ref)
    assert await stored(mara) == ["develop"]
