"""The SSO requirement: its first period, messages, linking, exemptions, reminders and reports."""

import json
from dataclasses import replace

import pytest

from hexhub.domain.accounts import users
from hexhub.domain.auth import oauth_clients
from hexhub.domain.core.audit import Origin
from hexhub.domain.sso import identities, rechecks
from hexhub.errors import Invalid
from hexhub.monitoring.findings.sso import check_deprovisioning
from hexhub.schema import Mail
from hexhub.services.sso import sso_rechecks, sso_reminders
from tests.hexhub.browser import Browser
from tests.hexhub.cli.automation.config_files import write_config
from tests.hexhub.cli.commands import operated
from tests.hexhub.sites.scim.directory import PASSWORD, Directory
from tests.support import provider

DAY = 86_400


@pytest.fixture
async def sso():
    async with provider.providing() as running:
        yield running


@pytest.fixture
async def node(tmp_path, sso):
    async with operated(tmp_path, **provider.settings(sso)) as running:
        sso.now = running.hub.clock.now
        yield running
        assert not running.hub.faults
        assert not running.hub.undocumented()


@pytest.fixture
def directory(node, sso):
    return Directory(node.hub, sso)


@pytest.fixture
async def key(node):
    """The key of mara, an administrator with a password and without an SSO link."""
    return await node.hub.user("mara", password=PASSWORD, admin=True, address="mara@acme.example")


async def works(key):
    return {200: True, 403: False}[(await key.get("/api/users/me")).status]


async def block(node):
    assert (await node("sso", "require", "8d")).code == 0
    node.hub.clock.advance(8 * DAY)


async def sign_in_with_password(node):
    page = await (browser := Browser(node.hub)).sign_in("mara", PASSWORD)
    assert "SSO sign-in required" in (await browser.open(page.location)).text
    return browser


async def read_status(node):
    return json.loads((await node("sso", "status", "--json")).out)


async def test_the_first_period_can_be_corrected_but_never_reopens(node, key):
    await node("sso", "require", "3h")
    enabled = await node("sso", "require", "3d")
    assert ("No account is blocked before" in enabled.out, enabled.err) == (True, "")
    node.hub.clock.advance(2 * DAY)
    assert await works(key)
    node.hub.clock.advance(DAY)
    assert not await works(key)
    await node("sso", "require", "off")
    assert await works(key)
    assert "mara" in (await node("sso", "require", "90d")).err
    assert not await works(key)


@pytest.mark.parametrize("duration", ["30", "30m", "0d", "366d", "1h", "soon"])
async def test_an_unusable_duration_is_refused(node, duration):
    assert (await node("sso", "require", duration)).code != 0
    assert (await read_status(node))["requirement"] == "off"


@pytest.mark.parametrize("requires_two_factor", [False, True])
async def test_linking_and_then_signing_in_restore_the_same_key(
    node, directory, key, requires_two_factor
):
    hub = node.hub.hub
    hub.access_settings.require_two_factor = requires_two_factor
    await block(node)
    for path in ("/api/users/me", "/repos/acme/names"):
        refusal = await key.get(path)
        assert f"{hub.url}/dashboard/sso" in refusal.body.decode()
        assert f"{hub.url}/dashboard/sso" in refusal.headers["x-hex-message"]

    browser, page = await directory.sign_in("mara", "subject", await sign_in_with_password(node))
    await browser.send(page.location, "/login/sso/link")
    assert await works(key)
    assert "You cannot unlink" in (await browser.get("/dashboard/sso")).text

    node.hub.clock.advance(8 * DAY)
    assert f"{hub.url}/login/sso" in (await key.get("/api/users/me")).value["message"]
    await directory.sign_in("mara", "subject", browser)
    assert await works(key)


async def test_a_blocked_session_cannot_replace_its_link_or_test_a_sign_in(node, directory, key):
    await directory.link("mara", "subject")
    await block(node)
    browser = await sign_in_with_password(node)
    assert (await directory.sign_in("mara", "other", browser, "?trial"))[1].location == "/login"
    _, page = await directory.sign_in("mara", "other", browser)
    assert (await browser.send(page.location, "/login/sso/link")).status == 422
    assert not await works(key)


@pytest.mark.parametrize("is_expired", [False, True])
async def test_a_replaced_providers_link_lasts_only_its_remaining_time(
    node, directory, key, is_expired
):
    await block(node)
    await directory.link("mara", "subject")
    async with provider.providing() as new:
        new.now, sso = node.hub.clock.now, node.hub.hub.auth.sso
        sso.settings, directory.acme = replace(sso.settings, issuer=new.url), new
        if is_expired:
            node.hub.clock.advance(8 * DAY)
            assert (await directory.link("mara", "new")).status == 422
        assert (await node("sso", "move", "--new-provider")).err == ""
        assert await works(key) != is_expired
        node.hub.clock.advance(8 * DAY)
        assert not await works(key)
        await directory.link("mara", "new")
        assert await works(key)


async def test_an_exemption_applies_until_it_is_removed(node, key):
    await node.hub.organization("acme", key)
    await block(node)
    assert (await node("sso", "exempt", "marra")).code == 3
    await node("sso", "exempt", "Mara")
    assert [each["name"] for each in (await read_status(node))["exempt_accounts"]] == ["mara"]
    reader = await node.hub.key("mara", "repositories")
    assert (await reader.get("/repos/acme/names")).status == 200
    await node("sso", "exempt", "mara", "--remove")
    assert (await reader.get("/repos/acme/names")).status == 403


async def test_hub_yaml_sets_the_requirement_and_reserves_an_exempt_name(node, key, tmp_path):
    hub, file = node.hub.hub, write_config(tmp_path, "sso: {require: 1w, exempt: [Bot]}")
    assert "bot has no account" in (await node("apply", "-f", file)).err
    assert "sso:\n  require: 7d\n  exempt:\n  - bot\n" in (await node("export")).out
    with pytest.raises(Invalid, match="reserved"):
        await hub.store.transact(
            users.create, Origin(), "bot", "b@example.org", None, hub.now(), verified=True
        )
    bot = await node.hub.user("bot")
    node.hub.clock.advance(7 * DAY)
    assert (await works(bot), await works(key)) == (True, False)
    await node("apply", "--prune", "-f", write_config(tmp_path, "sso: {require: off}"))
    assert "sso:" not in (await node("export")).out
    assert await works(key)


async def test_only_users_without_working_rechecks_are_reminded_once(node, directory, key, sso):
    hub, sent = node.hub.hub, []
    await directory.sign_in("vera", "subject")
    await node("sso", "require", "8d")
    for days in (5, 1, 1, 6, 0):
        node.hub.clock.advance(days * DAY)
        if len(sent) < 3:
            await sso_rechecks.run_once(hub.store, hub.auth.sso, hub.keys.root, hub.now())
        await sso_reminders.task(hub.store, hub.now).step()
        with hub.store.view() as view:
            sent.append(
                [(row.username, row.template) for row in view.scan(Mail) if "sso" in row.template]
            )
    mara, vera = ("mara", "sso_link_required"), ("vera", "sso_sign_in_required")
    assert sent == [[], [mara], [mara], [mara, vera], [mara, vera]]


async def test_reports_list_unlinked_accounts_without_scim_and_preview_their_keys(
    node, directory, key
):
    await directory.sign_in("vera", "subject")
    status = await read_status(node)
    (finding,) = check_deprovisioning(status)
    assert (finding.level, finding.message.endswith("cannot deprovision: mara")) == ("note", True)
    (preview,) = status["unconfirmed_accounts"]
    assert (preview["name"], preview["is_blocked"], len(preview["keys"])) == ("mara", False, 1)
    await (browser := Browser(node.hub)).sign_in("mara", PASSWORD)
    for text in ((await node("sso", "status")).out, (await browser.get("/admin/sso")).text):
        assert "cannot deprovision" in text
        assert preview["keys"][0] in text

    await block(node)
    status = await read_status(node)
    assert not list(check_deprovisioning(status))
    assert [each["is_blocked"] for each in status["unconfirmed_accounts"]] == [True, True]


async def test_the_report_promises_no_suspension_of_an_unmatched_account(node, directory, key):
    """The login differs from the address, and the first sign-in created a second account."""
    directory.token = json.loads((await node("sso", "scim-token", "--json")).out)["token"]
    await node.hub.user("olaf", password=PASSWORD, address="olaf@acme.example")
    await node.hub.user("vera", password=PASSWORD, address="vera@acme.example")
    await directory.sign_in("e123", "subject")
    ids = [
        await directory.add("e123", "subject", emails=[{"value": "olaf@acme.example"}]),
        *[await directory.add(name, name) for name in ("mara", "vera")],
    ]
    status = await read_status(node)
    promised = [
        row["name"] for row in status["uncontrolled_accounts"] if "suspends" in row["reason"]
    ]
    assert [row["name"] for row in status["unmanaged_accounts"]] == ["mara", "olaf"]
    for id in ids:
        await directory.change(f"/Users/{id}", {"op": "replace", "value": {"active": False}})
    with node.hub.hub.store.view() as view:
        suspended = [name for name in ("mara", "olaf", "vera") if users.find(view, name).disabled]
    assert promised == suspended == ["vera"]


async def test_a_shorter_duration_does_not_end_the_first_period_at_once(node, key):
    await node("sso", "require", "30d")
    node.hub.clock.advance(10 * DAY)
    await node("sso", "require", "7d")
    assert await works(key)
    node.hub.clock.advance(7 * DAY)
    assert not await works(key)
    await node("sso", "require", "off")
    assert "would apply immediately" in (await node("sso", "status")).out


async def test_the_link_url_creates_no_second_account(node, directory, key):
    await block(node)
    browser, page = await directory.sign_in("m.lee", "subject", query="?return=/dashboard/sso")
    assert page.location == "/login/sso/account"
    page = await browser.send(
        "/login?return=/login/sso/link", "/login", username="mara", password=PASSWORD
    )
    await browser.send(page.location, "/login/sso/link")
    assert await works(key)


async def test_a_block_after_failing_rechecks_is_a_problem(node, directory):
    hub = node.hub.hub
    await directory.sign_in("vera", "subject")
    await block(node)
    with hub.store.view() as view:
        link = identities.of_user(view, "vera")
    await hub.store.transact(rechecks.record_failure, link, "unreachable", None, hub.now())
    (problem,) = [
        each for each in check_deprovisioning(await read_status(node)) if each.level == "bad"
    ]
    assert ("blocks vera" in problem.message, "require off" in problem.fix) == (True, True)


async def test_scim_deprovisions_nobody_without_its_token(node, directory):
    directory.token = json.loads((await node("sso", "scim-token", "--json")).out)["token"]
    await directory.add("vera", "subject")
    assert (await read_status(node))["unmanaged_accounts"] == []
    await node("sso", "scim-token", "--remove")
    assert [row["name"] for row in (await read_status(node))["unmanaged_accounts"]] == ["vera"]


async def test_a_blocked_accounts_new_key_has_a_warning_and_can_be_revoked(node, key):
    await block(node)
    created = await node("key", "create", "hexhub-setup", "--user", "mara", "--json")
    value = json.loads(created.out)
    assert "sso exempt mara" in value["warnings"][0]
    revocation = {"token": value["secret"], "client_id": oauth_clients.SETUP.client_id}
    assert (await node.hub.nobody.post("/api/oauth/revoke", revocation)).status == 200
    assert (await node.hub.nobody.get("/api/users/me", Authorization=value["secret"])).status == 401


async def test_only_rebar3_receives_the_cause_as_an_uncached_tarball(node, key):
    await block(node)
    path, rebar3 = "/repos/acme/tarballs/core-1.0.0.tar", "hex_core/0.12.0 (rebar3/3.28.0) (httpc)"
    tarball = await key.get(path, User_Agent=rebar3)
    assert (tarball.status, tarball.headers["cache-control"]) == (200, "no-store")
    assert b"SIGN IN TO THE HUB WITH SSO" in tarball.body
    assert (await key.get(path)).status == 403
    assert (await key.get("/repos/acme/packages/core", User_Agent=rebar3)).status == 403
