"""One of three members differs in each setting that the declarations make members compare."""

import re
from dataclasses import replace

import msgspec
import pytest

from hexhub.config import values
from hexhub.derived.cluster_settings import FILES_INTERVAL_S
from hexhub.domain.operations import member_settings
from hexhub.formats.configuration.strictness import INHERITED
from hexhub.monitoring.findings.settings import settings_findings
from hexhub.node.background import background_tasks
from hexhub.node.wiring.local_settings import COMPARED
from tests.hexhub import hubs
from tests.hexhub.browser import Browser
from tests.hexhub.node.unequal_members import configure, load, three_members
from tests.hexhub.packages import package
from tests.hexhub.sites.web.sign_in.sso_flow import visit
from tests.hexhub.storage.maintenance import metric, run_task
from tests.support import provider as providers
from tests.support.polling import eventually

pytestmark = pytest.mark.release  # members hold real elections

PASSWORD = "a good password"
SECRET = "a-secret-that-no-row-has"
STRICT = {
    "anonymous_read": ("false", "true", lambda hub: not hub.anonymous.reads_mirror),
    "basic_auth": ("false", "true", lambda hub: not hub.basic_auth),
    "password_sign_in": ("false", "true", lambda hub: not hub.password_sign_in),
    "require_two_factor": ("true", "false", lambda hub: hub.require_two_factor),
    "secret_scan": ("block", "warn", lambda hub: hub.access_settings.secret_scan == "block"),
    "backup_keep": ("30", "7", lambda hub: hub.backups.keep == 30),
    "oidc_required_group": (
        "staff",
        "all",
        lambda hub: hub.auth.sso.settings.required_group == "staff",
    ),
}
"""A strict value, a weaker one, and whether a hub applies the strict one."""
SSO = {"oidc_issuer": "https://login.example.org", "oidc_client_id": "hub"}
CANDIDATES = ("true", "false", "9", "20M", "10.0.0.0/8", "hub@example.org", "https://example.org")


@pytest.fixture
async def trio(tmp_path):
    """hub1 and hub2 share a backup directory under different paths."""
    (tmp_path / "backups-hub1").mkdir()
    (tmp_path / "backups-hub2").symlink_to(tmp_path / "backups-hub1")
    own = {
        name: {"hexhub_backup_dir": str(tmp_path / f"backups-{name}")}
        for name in ("hub1", "hub2", "hub3")
    }
    async with three_members(tmp_path, own) as members:
        yield members


def other_value(name, member):
    """A valid value that is not the default. A file has the same content on every member."""
    setting = COMPARED[name]
    if name in STRICT:
        return STRICT[name][0]
    if setting.parse is values.path:
        (member.folder / name).write_text("<svg/>")
        return str(member.folder / name)
    candidates = getattr(setting.parse, "words", CANDIDATES)
    if setting.secret or name == "advisories_url":
        candidates = (f"smtp://user:{SECRET}@example.org", f"https://example.org/{SECRET}")
    for text in candidates:
        try:
            if setting.parse(text) != getattr(load(member, SSO), name):
                return text
        except ValueError:
            continue
    raise AssertionError(f"add a valid value of {name} to CANDIDATES")


def reported(members, variable):
    """The kinds of differences in a setting, and their members. All members must agree."""
    first, *others = (each.hub.settings.differences() for each in members)
    assert others == [first, first]
    return {each.kind: each.members for each in first if each.setting == variable}


def applies_strict(members, name):
    return [STRICT[name][2](each.hub) for each in members]


async def test_one_member_differs_in_each_setting(trio):
    assert {COMPARED[name].variable_name(name) for name in STRICT} == set(INHERITED)
    for name, setting in COMPARED.items():
        variable = setting.variable_name(name)
        first, second, third = (SSO | {name: other_value(name, each)} for each in trio)
        await configure(trio, first, second, third)
        assert trio[0].hub.settings.differences() == [], name
        with trio[0].hub.store.view() as view:
            assert SECRET.encode() not in msgspec.json.encode(member_settings.read_rows(view))

        await configure(trio, None, None, SSO)
        kind = "inherited" if name in STRICT else "conflict"
        assert reported(trio, variable) == {kind: ["hub3"]}, name
        assert (variable in trio[2].hub.settings.inherited) == (name in STRICT)
        assert (await trio[2].nobody.get("/health/ready")).status == 200, name

        await configure(trio, None, None, SSO | {"local_settings": variable})
        assert reported(trio, variable) == {"deliberate": ["hub3"]}, name

    for name, (strict, weak, _) in STRICT.items():
        await configure(trio, SSO | {name: strict}, SSO, SSO)
        assert applies_strict(trio, name) == [True, True, True], name
        await configure(trio, SSO, None, None)  # the others do not pass it back
        assert applies_strict(trio, name) == [False, False, False], name
        await configure(trio, SSO | {name: strict, "local_settings": name}, None, None)
        assert applies_strict(trio, name) == [True, False, False], name
        await configure(trio, SSO | {name: strict}, None, SSO | {name: weak})
        assert applies_strict(trio, name) == [True, name != "oidc_required_group", False], name
        assert "hub3" in reported(trio, COMPARED[name].variable_name(name))["conflict"]


async def test_requests_follow_an_inherited_value(trio):
    third, numbers = trio[2], iter(range(100))
    nils = await third.user("nils", password=PASSWORD)
    assert (await nils.publish(package("pine"))).status == 201
    leak = hubs.SIGNING_KEY.read_text()
    async with providers.providing() as acme:
        acme.now = third.clock.now
        acme.person["groups"] = ["developers"]
        sso = {name.lower(): value for name, value in providers.settings(acme).items()}
        requests = {
            "anonymous_read": (lambda: third.nobody.get("/tarballs/pine-1.0.0.tar"), 200, 404),
            "basic_auth": (lambda: third.basic("nils", PASSWORD).get("/api/users/me"), 200, 401),
            "password_sign_in": (lambda: third.basic("nils", PASSWORD).get("/api/keys"), 200, 401),
            "require_two_factor": (lambda: nils.publish(package(f"oak{next(numbers)}")), 201, 403),
            "secret_scan": (
                lambda: nils.publish(package(f"oak{next(numbers)}", text=leak)),
                201,
                422,
            ),
            "oidc_required_group": (lambda: visit(Browser(third), acme), 303, 403),
        }
        assert requests.keys() == STRICT.keys() - {"backup_keep"}
        for name, (send, admitted, refused) in requests.items():
            await configure(trio, sso, sso, sso)
            for _ in range(4):  # enters the response cache
                assert (await send()).status == admitted, name
            await configure(trio, sso | {name: STRICT[name][0]}, None, None)
            assert (await send()).status == refused, name

        await configure(trio, None, sso | {"oidc_required_group": "developers"}, None)
        disputed = await visit(Browser(third), acme)
        assert (disputed.status, "HEXHUB_OIDC_REQUIRED_GROUP" in disputed.text) == (401, True)


async def test_a_member_without_a_provider_refuses_and_names_the_setting(trio):
    third = trio[2]
    admin = await third.user("mara", password=PASSWORD, admin=True, permissions=("admin",))
    browser = Browser(third)
    await configure(trio, SSO | {"oidc_required_group": "staff"}, {}, {})
    refused = await browser.send("/password/reset", "/password/reset", username="mara")
    assert (refused.status, "HEXHUB_OIDC_ISSUER" in refused.text) == (403, True)

    form = await browser.get("/login")
    await configure(
        trio, SSO | {"oidc_required_group": "staff", "password_sign_in": "false"}, None, None
    )
    assert (await browser.submit(form, "/login", username="mara", password=PASSWORD)).status == 403
    assert "HEXHUB_OIDC_ISSUER" in (await browser.get("/login")).text
    link = (await admin.post("/api/admin/users/mara/password", json={})).value["link"]
    page = await browser.get(link.removeprefix(third.hub.url))
    await browser.submit(page, "/login/link")
    assert (await browser.get("/admin/cluster")).status == 200


async def test_doctor_the_metric_and_the_page_report_a_conflict(trio):
    first = trio[0]
    admin = await first.user("mara", password=PASSWORD, admin=True, permissions=("admin",))
    await configure(trio, {"basic_auth": "false"}, {}, {"title": "<b>Acme</b>"})
    state = (await admin.get("/api/admin/cluster")).value
    assert [each.message for each in settings_findings(state) if each.level == "bad"] == [
        "HEXHUB_TITLE differs: HexHub on hub1, hub2; <b>Acme</b> on hub3"
    ]
    state["members"][1]["address"] = "10.0.0.2:5000"
    failures = [each.message for each in settings_findings(state) if each.level == "bad"]
    assert failures[1:] == ["hub2 could become a new hub on an empty disk"]
    assert [await metric(each, "hexhub_settings_conflicts") for each in trio] == [1, 1, 1]
    browser = Browser(first)
    await browser.sign_in("mara", PASSWORD)
    page = (await browser.get("/admin/cluster")).text
    rows = [re.findall("<code>(.*?)</code>", row) for row in re.findall("<tr>.*?</tr>", page, re.S)]
    assert rows[1:] == [[], ["BASIC_AUTH"], ["BASIC_AUTH", "HEXHUB_TITLE"]]
    assert "&lt;b&gt;Acme" in page


async def test_only_a_shared_directory_is_pruned_with_the_longest_retention(trio):
    await configure(trio, {"backup_keep": "1"}, {"backup_keep": "3"}, {"backup_keep": "2"})
    for member in trio:
        await run_task(member, "backup_ownership")
    for member, retained in ((trio[0], 3), (trio[2], 2)):
        for _ in range(4):
            member.clock.advance(1)
            await member.hub.backups.run(member.hub.backup_source())
        assert len(await member.hub.backups.entries()) == retained


async def test_work_runs_on_one_voter_that_has_its_settings(trio):
    feed = {"advisories_url": "https://example.org/all.zip"}
    for member in trio:
        await run_task(member, "storage_ownership")
        await run_task(member, "backup_ownership")
    tasks = [
        {task.name: task for task in background_tasks.configured(each.hub, load(each, feed))}
        for each in trio
    ]

    async def expect(name, member):
        expected = [each is member for each in trio]
        await eventually(lambda: [each[name].is_assigned() for each in tasks] == expected, name)

    for name, lacking, complete in (
        ("email", {}, {"smtp_url": "smtp://mail.example.org"}),
        ("advisory_feed", {}, feed),
        ("advisory_feed", feed | {"offline": "true"}, feed),
        ("sso_rechecks", {}, SSO),
        ("sso_rechecks", SSO | {"oidc_recheck": "0"}, SSO),
        ("sso_rechecks", SSO, SSO | {"oidc_client_secret": SECRET}),
    ):
        for member in trio:
            await configure(trio, *(complete if each is member else lacking for each in trio))
            await expect(name, member)
        await configure(trio, complete, complete, complete)
        await expect(name, next(each for each in trio if each.hub.node.leading))


async def test_a_voter_that_was_last_seen_with_an_older_release_is_inherited_from(
    trio, monkeypatch
):
    """A member can miss a voter's upgrade, and a rejected downgrade also reports its schema."""
    await configure(trio, {"basic_auth": "false"}, {}, {})
    hub = trio[2].hub
    seen = tuple(
        replace(each, schema=4, reachable=False) if each.name == "hub1" else each
        for each in hub.node.members()
    )
    monkeypatch.setattr(hub.node, "members", lambda: seen)
    await hub.settings.task().step()
    assert not hub.basic_auth


async def test_a_file_that_changes_without_a_reload_is_compared(trio):
    await configure(trio, *({"apply": other_value("apply", each)} for each in trio))
    (trio[1].folder / "apply").write_text("organizations: {}")
    trio[1].clock.advance(FILES_INTERVAL_S)
    await trio[1].hub.settings.task().step()
    await configure(trio, None, None, None)
    assert reported(trio, "HEXHUB_APPLY") == {"conflict": ["hub2"]}
