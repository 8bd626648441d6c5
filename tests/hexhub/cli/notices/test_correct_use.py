"""Correct use prints no warning, and the error for an ordinary mistake names the remedy."""

import gzip
import json

import pytest

from hexhub.actions.rules import rule_effects
from hexhub.domain.core import settings
from hexhub.schema import Mail, Setting
from hexhub.services.mail.text import render_email
from tests.hexhub.cli.notices.name_scene import scene as scene
from tests.hexhub.hubs import Person
from tests.hexhub.packages import package

pytestmark = pytest.mark.extended


@pytest.mark.parametrize(("preset", "warns"), [("fetch", False), ("publish", True)])
async def test_only_a_key_with_the_same_permissions_counts_as_a_replacement(scene, preset, warns):
    await scene.run("key create nightly --org acme --preset fetch")
    scene.hub.clock.advance(60)
    created = await scene.run(f"key create nightly --org acme --preset {preset}")
    assert created.err.startswith("note: The new key is named nightly-2")
    revoked = await scene.run("key revoke nightly --org acme")
    assert ("nightly-2" in revoked.err, "warning" in revoked.err) == (True, warns)


async def test_revoking_the_newer_of_two_similar_keys_warns(scene):
    assert "still work: ci." in (await scene.run("key revoke ci-2 --org acme")).err


@pytest.mark.parametrize("prefix", ["", "key:"])
async def test_a_key_id_works_in_both_spellings_and_without_an_owner(scene, prefix):
    rows = map(str.split, (await scene.run("key list --org acme")).out.splitlines())
    ids = {row[0]: prefix + row[-1].removeprefix("key:") for row in rows}
    assert "key deploy" in (await scene.run(f"downloads --key {ids['deploy']} --org acme")).out

    await scene.run(f"key revoke {ids['deploy']}")
    await scene.run(f"key revoke {ids['ci']} --org acme")
    await scene.hub.user("root", admin=True)
    root = Person(
        scene.hub,
        "root",
        (await scene.run("key create a --user root --permission admin")).out.strip(),
    )
    assert await scene.fetch("acme/billing", scene.people["ci-2"]) == 200
    assert (await root.delete(f"/api/admin/keys/{ids['ci-2']}")).status == 200

    for name in ("deploy", "ci", "ci-2"):
        assert await scene.fetch("acme/billing", scene.people[name]) == 404
    assert (await scene.node("key", "revoke", ids["deploy"])).code == 3


async def test_a_partial_list_of_blocked_releases_is_no_warning(scene, monkeypatch):
    monkeypatch.setattr(rule_effects, "PACKAGES_MAX", 1)
    output = await scene.run("rules deny acme/*in*")
    assert output.err == "  blocks acme/billing 1.0.0\n  and possibly more\n"
    value = json.loads((await scene.run("rules deny zenith/* --json")).out)
    assert (value["matched"], value["matched_all"], value["warnings"]) == ([], False, [])


async def test_caveats_about_older_releases_need_an_older_hub(scene):
    notes = (await scene.run("downloads")).err
    assert ("0.6.0" in notes, "quorum" in notes) == (False, False)
    older = Setting(name=settings.FIRST_RELEASE, value=b"0.5.0")
    await scene.hub.hub.store.transact(lambda tx: tx.put(older))
    assert "before 0.6.0" in (await scene.run("downloads")).err


async def test_deleting_a_suspended_user_does_not_mention_an_absent_sso_provider(scene):
    await scene.run("user suspend olaf")
    assert (await scene.run("user delete olaf --yes")).err == ""


async def test_only_a_managed_publishing_field_names_the_file(scene):
    file = scene.folder / "hub.yaml"
    file.write_text("organizations: {acme: {publishing: {secret_scan: block}}}")
    await scene.run(f"apply -f {file}")
    assert (await scene.run("org publishing acme --require-ci-mapping")).err == ""
    changed = await scene.run("org publishing acme --secret-scan warn")
    assert "hub.yaml manages" in changed.err
    assert "hub.yaml" not in changed.out


async def test_the_email_about_an_organization_key_links_to_its_page(scene):
    await scene.run("key create deploy --org acme")
    with scene.hub.hub.store.view() as view:
        mail = next(each for each in view.scan(Mail) if each.values.get("name") == "deploy")
    email = render_email(mail.template, mail.values, "https://hub")
    assert email.subject.endswith("for acme")
    assert "https://hub/orgs/acme?show=keys" in email.text


async def test_a_member_without_the_role_is_told_which_one(scene):
    outsider = await scene.hub.user("vera")
    for name, status in (("billing", 404), ("fresh", 403)):
        refused = await scene.people["olaf"].publish(package(name, "2.0.0"), repository="acme")
        assert (refused.status, "the write role in acme" in refused.value["message"]) == (
            status,
            True,
        )
        hidden = await outsider.publish(package(name, "2.0.0"), repository="acme")
        assert (hidden.status, "role" in hidden.value["message"]) == (404, False)


async def test_an_empty_lock_file_is_named(scene):
    (lock := scene.folder / "mix.lock").touch()
    for command in ("rules test", "mirror add", f"package export {scene.folder}/export"):
        assert "mix.lock is empty" in (await scene.run(f"{command} --lock {lock}")).err


async def test_an_error_names_the_expected_form(scene):
    (query := scene.folder / "query.json").write_text('{"vulns": []}')
    (compressed := scene.folder / "all.json.gz").write_bytes(gzip.compress(b"[]"))
    for arguments, remedy in {
        ("rules", "deny", "jason", "--version", ">= 1.0.0, < 2.0.0"): ">= 1.0.0 and <",
        ("rules", "deny", "hexpm:acme/core"): "REPOSITORY/NAME",
        ("advisory", "import", str(query)): "import its list `vulns`",
        ("advisory", "import", str(compressed)): "decompress it first",
    }.items():
        output = await scene.node(*arguments)
        assert (output.code, remedy in output.err) == (5, True), output


async def test_only_a_package_with_downloads_elsewhere_may_have_moved(scene):
    assert "was moved" not in (await scene.run("downloads --package acme/billing")).err
    await scene.run("package move acme/billing zenith")
    assert "was moved" in (await scene.run("downloads --package zenith/billing")).err


async def test_a_pattern_for_packages_that_are_not_cached_yet_is_no_mistake(scene):
    await scene.run("mirror add jason")
    await scene.run("mirror evict jason")
    assert (await scene.run("rules allow jas*")).err == ""
    assert "matches no known package" in (await scene.run("rules allow jsa*")).err
