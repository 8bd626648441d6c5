"""Results name what they matched, what they lose, and what would undo them."""

import asyncio
import html
import json
import re
from unittest.mock import Mock

import pytest

from hexhub.actions.catalog import download_history
from hexhub.cli.framework.node import Options
from hexhub.domain.accounts import viewers
from hexhub.domain.catalog.download_history_search import Filter
from hexhub.domain.sso import group_roles, identities
from hexhub.errors import Unavailable
from hexhub.health.verdict import Failure
from hexhub.mirror import eviction
from hexhub.mirror.cache import cache_index
from hexhub.mirror.registry.transparent_use import TransparentUse
from tests.hexhub.browser import Browser
from tests.hexhub.cli.diagnostics.route_checks import check_rules
from tests.hexhub.cli.notices.name_scene import scene
from tests.hexhub.hubs import AGENT
from tests.hexhub.orphans import orphans
from tests.hexhub.sites.api.ci_jobs import operate
from tests.support.advisories import record

pytestmark = pytest.mark.extended

__all__ = ["scene"]
PASSWORD = "a good password"
VENDOR_TARBALLS = [
    f"{base}/oban/tarballs/oban_pro-1.0.0.tar" for base in ("/upstreams", "/repos", "/repo/repos")
]


async def value(scene, line):
    return json.loads((await scene.run(f"{line} --json")).out)


async def apply(scene, config, options=""):
    (scene.folder / "hub.yaml").write_text(json.dumps(config))
    return await value(scene, f"apply -f {scene.folder}/hub.yaml {options}")


async def browser_of(scene, name, **more):
    await scene.hub.user(name, password=PASSWORD, **more)
    browser = Browser(scene.hub)
    await browser.sign_in(name, PASSWORD)
    return browser


async def test_a_rule_lists_its_releases_or_its_likely_target(scene):
    await scene.publish("acme/billing", "1.1.0")
    await scene.run("rules allow acme/billing --version 1.1.0")
    added = await value(scene, "rules deny acme/Billing")
    assert added["matched"] == ["acme/billing 1.0.0"]
    assert "still allows acme/billing 1.1.0" in added["warnings"][0]
    missed = await value(scene, "rules deny twin")
    assert (missed["matched"], missed["suggestions"]) == ([], ["acme/twin", "zenith/twin"])
    await scene.run("rules deny not_published_yet")
    options = Options(str(scene.node.data_dir), None, hub="")
    (finding,) = await asyncio.to_thread(lambda: list(check_rules(options)))
    assert (
        "'deny twin' of hexpm matches no known package. Did you mean acme/twin" in finding.message
    )
    assert (await scene.node("rules", "deny", "acme/twin", "--repository", "zenith")).code == 5


async def test_a_grant_or_a_deletion_never_guesses(scene):
    await scene.run("rules deny acme/*")
    await scene.run("rules allow acme/Billing")
    for line, suggestion in {
        "package remove acme/Billing --reason x": "acme/billing",
        "package remove acme/billing 1.0 --reason x": "1.0.0",
        "package remove-owner hexpm/billing olaf": "acme/billing",
        "key revoke Deploy --org acme": "deploy",
    }.items():
        output = await scene.node(*line.split())
        assert (output.code, f"Did you mean {suggestion}?" in output.err) == (3, True), output
    assert await scene.fetch("acme/billing", scene.people["deploy"]) == 403


async def test_suggestions_name_only_what_the_caller_may_read(scene):
    browser = await browser_of(scene, "vera")
    hidden = {
        "package=biling": "acme/billing",
        "package=oban_pr": "oban/oban_pro",
        "org=acme&key=deplyo": "deploy",
    }
    for query in hidden:
        assert "Did you mean" not in (await browser.get(f"/dashboard/downloads?{query}")).text
    await scene.run("org member add acme vera --role admin")
    for query, name in hidden.items():
        assert f"Did you mean {name}?" in (await browser.get(f"/dashboard/downloads?{query}")).text
    # A bare name searches every repository that the caller can read, so it needs no suggestion.
    assert not re.search("Did you mean|zenith", (await browser.get("/projects?package=twin")).text)


async def test_only_a_deny_rule_that_names_the_vendor_blocks_its_release(scene):
    async def statuses():
        return {(await scene.mara.get(path)).status for path in 3 * VENDOR_TARBALLS}

    await scene.run("rules deny *")
    await scene.run("rules deny acme/*")
    assert (await scene.node("rules", "cooldown", "7d", "--repository", "oban")).code == 3
    assert await statuses() == {200}
    await scene.run("rules deny oban/oban_pro --version '== 1.0.0'")
    assert await statuses() == {403}
    assert (await scene.mara.get("/repo/repos/oban/packages/oban_pro")).status == 403
    rules = (await value(scene, "export"))["rules"]
    assert rules == ["deny *", "deny oban/oban_pro == 1.0.0"]
    assert await apply(scene, {"rules": rules}) == []
    await scene.run("vendor remove oban --yes")
    with scene.hub.hub.store.view() as view:
        assert orphans(view) == []


async def test_a_release_page_links_to_the_form_that_blocks_it(scene):
    browser = await browser_of(scene, "root", admin=True)
    await scene.run("org member add acme root")
    assert "Block release" not in (await browser.get("/packages/open")).text
    link = re.search(r'href="([^"#]+)#add-rule', (await browser.get("/packages/acme/billing")).text)
    form = await browser.get(html.unescape(link[1]))
    for option in ("deny", "acme"):
        assert re.search(rf'<option\s+value="{option}"\s+selected', form.text)
    await browser.submit(form, "/admin/rules/new", kind="deny", repository="acme")
    assert "It blocks acme/billing 1.0.0" in (await browser.get("/admin/rules")).text
    assert await scene.fetch("acme/billing") == 403
    await browser.send("/admin/rules", "/admin/rules/new", kind="deny", pattern="moved")
    page = await browser.get("/admin/rules")
    assert "Did you mean zenith/moved?" in page.text
    page = await browser.get("/admin/rules?repository=hexpm&name=moved&version=1.0.0")
    assert "Did you mean zenith/moved?" in page.text
    assert "HexHub 1.0.0" not in page.text


async def test_a_renamed_key_is_named_on_stderr(scene):
    output = await scene.run("key create ci --org acme")
    assert (len(output.out.split()), "is named ci-3" in output.err) == (1, True)
    assert (await value(scene, "key revoke ci-2 --org acme"))["suggestions"] == ["ci", "ci-3"]
    response = await scene.mara.delete("/api/orgs/acme/keys/ci")
    assert "still work: ci-3" in response.headers["X-Hex-Message"]


@pytest.mark.parametrize("entry", ["vera", "vera@example.org"])
async def test_removing_a_managed_member_names_the_file(scene, entry):
    await apply(scene, {"organizations": {"acme": {"members": {entry: "read"}}}})
    vera = await scene.hub.user("vera")
    assert await scene.fetch("acme/billing", vera) == 200
    assert "hub.yaml manages" in (await scene.run("org member remove acme vera")).err
    assert await scene.fetch("acme/billing", vera) == 404
    assert (await value(scene, "org member remove acme olaf"))["warnings"] == []


async def test_a_move_carries_deny_rules_and_managed_items(scene):
    job = {"claims": {"repository": "a/b"}, "workflow": "a.yml", "repositories": ["acme", "zenith"]}
    items = {
        "rules": ["deny Billing == 1.0.0"],
        "publishers": {"billing": [job]},
        "packages": {"billing": {"approvals": 1}},
    }
    await apply(scene, {"organizations": {"acme": items}})
    moved = await value(scene, "package move acme/billing zenith")
    assert await scene.fetch("zenith/billing") == 403
    assert moved["rules"] == ["deny Billing == 1.0.0"]
    assert "next prune deletes its publishers" in moved["warnings"][0]
    pruned = await apply(scene, {"organizations": {"zenith": {}}}, "--prune")
    assert [each["item"] for each in pruned] == [
        "publisher zenith billing",
    ]
    assert (
        "blocked are now served: 1.0.0"
        in (await scene.run("package move zenith/billing hexpm")).err
    )
    assert await scene.fetch("hexpm/billing") == 200


async def test_a_removal_warns_when_the_name_becomes_unusable(scene):
    await scene.publish("acme/billing", "1.1.0")
    for version, is_last in (("1.1.0", False), ("1.0.0", True)):
        line = f"package remove acme/billing {version} --reason test"
        assert ("never be published" in (await scene.run(f"{line} --dry-run")).err) == is_last
        assert (await value(scene, line))["package_removed"] == is_last
    assert "never be published" in (await scene.run("package allow acme/billing")).err
    assert (await scene.publish("acme/billing", "2.0.0")).status == 422


async def test_only_the_first_public_release_has_a_visibility_notice(scene):
    releases = ("hexpm/fresh", "1.0.0"), ("hexpm/fresh", "1.1.0"), ("acme/other", "1.0.0")
    responses = [await scene.publish(*each) for each in releases]
    assert ["is now a public" in each.headers.get("X-Hex-Message", "") for each in responses] == [
        True,
        False,
        False,
    ]


async def test_a_private_export_needs_a_repository(scene):
    await scene.run(f"package export {scene.folder}/export")
    repos = scene.folder / "export/repos"
    (scene.folder / "bare").mkdir()
    (repos / "zenith/tarballs").rename(scene.folder / "bare/tarballs")
    for folder, advice in {
        repos / "acme": "signed for 'acme'",
        scene.folder / "bare": "add --repository",
        repos.parent: "repos/NAME",
    }.items():
        output = await scene.node("import", "static", str(folder), "--user", "mara")
        assert (output.code, advice in output.err) == (2, True), output
    assert await scene.fetch("hexpm/billing") == 404
    (repos / "hexpm/packages/Thumbs.db").touch()
    await scene.run(f"import static {repos}/hexpm --user mara")
    assert (await scene.node("package", "export", f"{scene.folder}/s3://bucket")).code == 2


async def test_an_eviction_can_exceed_the_write_buffer(scene, monkeypatch):
    await scene.hub.hub.mirror.flush()
    monkeypatch.setattr(cache_index, "WAITING_MAX", 1)
    monkeypatch.setattr(eviction, "EVICTED_MAX", 1)
    assert len(await value(scene, "mirror evict jason")) == 2
    assert (await scene.node("mirror", "show", "jason")).code == 3


async def test_doctor_lists_a_missed_namesake_until_it_has_a_rule(scene):
    async def findings():
        options = Options(str(scene.node.data_dir), None, hub="")
        return await asyncio.to_thread(lambda: [each.message for each in check_rules(options)])

    await scene.run("package allow acme/jason")
    for target in ("acme/jason", "acme/acme_core"):
        assert (await scene.publish(target)).status == 201
    await apply(scene, {"rules": ["deny jason", "deny acme_*", "deny oban_*"]})
    assert [each.split()[-1] for each in await findings()] == ["acme/jason?", "oban/oban_pro?"]
    await scene.run("rules deny acme/jason")
    await scene.run("rules remove 'deny oban_*'")
    assert await findings() == []


async def test_a_vendor_block_names_the_clients_caches(scene):
    explain = "rules explain oban/oban_pro 1.0.0"
    assert (await scene.run(explain)).err == ""
    await scene.mara.get("/repo/repos/oban/packages/oban_pro", User_Agent=AGENT)
    assert (await value(scene, "rules deny oban/oban_pro"))["warnings"] == []
    await scene.mara.get("/upstreams/oban/packages/oban_pro", User_Agent=AGENT)
    for line in ("rules deny oban/oban_pro", explain):
        assert "mix used /upstreams/oban" in (await scene.run(line)).err
    assert (await value(scene, "rules deny jason"))["warnings"] == []
    assert "its deny rules" in (await scene.run("vendor remove oban --dry-run")).out


async def test_other_members_know_the_transparent_mirrors_clients_for_a_week(scene):
    hub = scene.hub.hub
    other = TransparentUse(hub.store, scene.hub.clock, "hexpm")
    await scene.mara.get("/packages/jason", User_Agent=AGENT)
    assert "mix used the transparent mirror" in (await scene.run("rules deny jason")).err
    assert not other.is_recent
    await hub.mirror.transparent_use.save()
    assert other.is_recent
    scene.hub.clock.advance(8 * 86400)
    assert (await value(scene, "rules deny jason"))["warnings"] == []


async def test_a_name_is_sent_upstream_only_if_its_verdict_depends_on_that(scene, monkeypatch):
    lock, explain = scene.folder / "rebar.lock", "rules explain secret 1.0.0"
    lock.write_text('[{<<"secret">>,{pkg,<<"secret">>,<<"1.0.0">>},0}].')
    for rule in ("list", "cooldown 7d --package jason", "deny secret", "cooldown 7d"):
        await scene.run(f"rules {rule}")
        assert "secret 1.0.0 is not cached" in (await scene.run(explain)).err
        assert "secret" in (await scene.node("rules", "test", "--lock", str(lock))).out
        assert scene.public.count("/packages/secret") == 0
    await scene.run("rules remove 'deny secret'")
    assert "was not found" in (await scene.run(explain)).out

    async def fail(*args, **more):
        raise Unavailable("outage")

    monkeypatch.setattr(scene.hub.hub.mirror.releases, "package", fail)
    output = await scene.run(explain)
    assert ("not found" in output.out, "upstream is unavailable" in output.err) == (False, True)


async def test_a_rule_for_an_uncached_package_does_not_claim_a_miss(scene):
    await scene.run("mirror add jason")
    await scene.run("mirror evict jason")
    output = await scene.run("rules deny jason --version 1.0.0")
    assert "applies to hexpm/jason, which is not cached" in output.err
    assert await scene.fetch("hexpm/jason") == 403


@pytest.mark.parametrize("is_managed", [True, False])
async def test_withdrawing_a_managed_grant_names_the_file(scene, is_managed):
    await scene.run("org member role acme olaf admin")
    await scene.run("sso map developers acme:read")
    await scene.run("package allow acme/jason")
    added = await value(scene, "publisher add acme/billing --claim repository=a/b --workflow a.yml")
    if is_managed:
        await apply(scene, await value(scene, "export"))
    for line in (
        f"publisher remove acme/billing {added['id']}",
        "org member role acme olaf read",
        "sso remove developers",
        "package disallow acme/jason",
        "vendor remove oban --yes",
    ):
        assert ("hub.yaml manages" in (await scene.run(line)).err) == is_managed, line


async def test_the_rule_forms_name_an_unknown_repository(scene):
    browser = await browser_of(scene, "root", admin=True)
    for page in (
        await browser.send("/admin/rules", "/admin/rules/new", kind="deny", pattern="acm/core"),
        await browser.get("/admin/rules?name=acm/core&version=1.0.0"),
    ):
        assert (page.status, "there is no repository acm" in page.text) == (422, True)


async def test_removing_an_unknown_rule_suggests_only_a_similar_one(scene):
    await scene.run("rules deny own")
    assert "Did you mean" not in (await scene.node("rules", "remove", "deny jason")).err
    assert (await scene.node("rules", "remove", "deny Own")).err.endswith("'deny own' of hexpm?\n")


async def test_a_key_is_revoked_by_its_identity(scene):
    identity = re.search(r"key:\w+", (await scene.run("downloads --key deploy")).out)[0]
    assert (await scene.node("key", "revoke", identity, "--org", "zenith")).code == 3
    await scene.run(f"key revoke {identity} --org acme")
    assert await scene.fetch("acme/billing", scene.people["deploy"]) == 404
    assert await scene.fetch("acme/billing", scene.people["ci"]) == 200


async def test_a_prefetch_accepts_a_vendors_package(scene):
    await scene.run("mirror evict oban/oban_pro")
    await scene.run("mirror add oban/oban_pro")
    assert "tarballs/oban_pro-1.0.0" in (await scene.run("mirror show oban/oban_pro")).out
    assert (await scene.node("mirror", "add", "oban/oban_pro", "jason")).code == 2


async def apply_warnings(scene, acme, options="", **public):
    changes = await apply(scene, {"organizations": {"acme": acme}, **public}, options)
    return " ".join(warning for each in changes for warning in each.get("warnings", ()))


async def test_a_protection_for_an_unknown_package_names_its_likely_target(scene):
    right, wrong = ({name: {"trusted_only": True}} for name in ("billing", "biling"))
    assert "mean acme/billing?" in await apply_warnings(scene, {}, "--dry-run", packages=right)
    assert "mean acme/billing?" in await apply_warnings(scene, {"packages": wrong})
    assert await apply_warnings(scene, {"packages": right}) == ""


async def test_an_apply_reports_a_role_that_a_group_retains(scene):
    hub = scene.hub.hub
    await scene.run("sso map developers acme:write")
    await hub.store.transact(
        group_roles.apply, "olaf", ("developers",), group_roles.OIDC, hub.now()
    )
    assert await apply_warnings(scene, {"members": {"olaf": "admin"}}) == ""
    assert "still has the write role" in await apply_warnings(scene, {"members": {"olaf": "read"}})
    warnings = await apply_warnings(scene, {"members": {"olav": "read"}}, "--prune")
    assert "olaf is still a member" in warnings
    assert "Did you mean olaf?" in warnings


async def test_an_apply_reports_an_address_that_a_user_added(scene):
    browser = await browser_of(scene, "guest")
    await browser.send("/dashboard/emails", "/dashboard/emails", email="nora@example.org")
    for address, is_reported in {"nora@example.org": True, "guest@example.org": False}.items():
        warnings = await apply_warnings(scene, {"members": {address: "admin"}}, "--dry-run")
        assert ("guest is the intended member" in warnings) == is_reported


async def test_a_form_that_changes_a_managed_item_names_the_file(scene):
    await apply(scene, {"rules": ["deny jason"]})
    browser = await browser_of(scene, "root", admin=True)
    await browser.send("/admin/rules", "/admin/rules/remove")
    page = (await browser.get("/admin/rules")).text
    assert "Rule removed." in page
    assert "hub.yaml manages" in page


async def test_deleting_a_suspended_user_notes_that_the_suspension_remains(scene):
    await scene.hub.user("vera")
    await operate(scene.hub, identities.link, "vera", "https://sso.example.org", "1", "vera")
    await scene.run("user suspend vera")
    assert (await scene.run("user delete vera --yes")).err.startswith(
        "note: vera remains suspended"
    )
    assert "Lifted the suspension" in (await scene.run("user resume vera")).out


async def test_a_mistyped_owner_is_named(scene):
    assert (
        "unknown user olav" in (await scene.node("package", "add-owner", "hexpm/open", "olav")).err
    )


async def test_a_rule_reports_only_its_own_effect(scene):
    for line in ("allow acme/billing --despite deny", "cooldown 7d --repository acme"):
        await scene.run(f"rules {line}")
    assert (await value(scene, "rules deny acme/*"))["matched"] == ["acme/twin 1.0.0"]
    assert "still blocks" in (await scene.run("rules allow acme/twin --despite cooldown")).err


async def test_an_advisory_for_the_wrong_repository_names_its_likely_target(scene):
    missed = {
        "billing": "acme/billing",
        "acmee/billing": "acme/billing",
        "acme/biling": "acme/billing",
        "oban_pro": "oban/oban_pro",
    }
    file = scene.folder / "advisory.json"
    for number, name in enumerate((*missed, "acme/billing", "jason", "billings")):
        file.write_text(json.dumps(record(f"A-{number}", name)))
        output = await scene.run(f"advisory import {file}")
        found = re.findall(r"Did you mean pkg:hex/(\S+)\?", output.out + output.err)
        assert found == ([missed[name]] if name in missed else [])


async def test_an_allowlist_names_the_rules_that_it_overrides(scene):
    assert "overrides" not in (await scene.run("rules deny *")).err
    assert "overrides" not in (await scene.run("rules advisory high")).err
    for line in ("rules allow jason", "rules advisory high"):
        assert "overrides every advisory" in (await scene.run(line)).err
    options = Options(str(scene.node.data_dir), None, hub="")
    (finding,) = await asyncio.to_thread(lambda: list(check_rules(options)))
    assert "'allow jason' of hexpm overrides" in finding.message


async def test_an_empty_version_does_not_remove_the_package(scene):
    assert (await scene.node("package", "remove", "acme/billing", "", "--reason=x")).code == 2
    assert await scene.fetch("acme/billing") == 200


async def test_a_default_that_shortens_a_retention_policy_is_reported(scene):
    assert (await scene.run("retention set acme --keep-days 730")).err == ""
    assert "from 730 to 90" in (await scene.run("retention set acme --keep 30")).err


async def test_the_download_history_names_a_member_that_cannot_record(scene):
    hub = Mock(store=scene.hub.hub.store, access_settings=scene.hub.hub.access_settings)
    hub.health.verdict.failures = [
        Failure(member="hub2", work="write", problem="the disk is full", is_isolated=True)
    ]
    page = await download_history.read_page(hub, viewers.UNRESTRICTED, Filter(), "", hub_wide=True)
    assert "downloads from hub2 are missing" in page.match.warnings[0]


@pytest.mark.parametrize(
    ("claims", "warns"), [("ref=a", False), ("ref=a --claim ref=b", True), ("ref=v*", True)]
)
async def test_a_repeated_claim_or_a_wildcard_causes_a_warning(scene, claims, warns):
    added = await scene.run(f"publisher add acme/billing --claim repository=a/b --claim {claims}")
    assert ("claim matches only" in added.err) == warns


@pytest.mark.parametrize("has_secrets", [True, False])
async def test_verifying_a_backup_reports_an_unused_passphrase(scene, has_secrets):
    backup, passphrase = scene.folder / "hub.tar.gz", scene.folder / "passphrase"
    passphrase.write_text("a sufficiently long passphrase\n")
    option = f"--passphrase-file {passphrase}"
    await scene.run(f"backup create {backup} {option if has_secrets else '--without-secrets'}")
    verified = await scene.run(f"backup verify {backup} {option}")
    assert ("has no secrets" in verified.err) != has_secrets
