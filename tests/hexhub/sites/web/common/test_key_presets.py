"""The key forms and `hexhub key create` offer the same presets, with the same permissions."""

from __future__ import annotations

import re
from datetime import timedelta

import pytest

from hexhub.formats.configuration import key_presets
from hexhub.schema import Key
from tests.hexhub.browser import Browser
from tests.hexhub.cli.commands import operated
from tests.hexhub.hubs import Person
from tests.hexhub.packages import Requirement, package
from tests.support.packages import tarball

PASSWORD = "correct horse battery"
PERSONAL = ("/dashboard/keys", "/dashboard/keys")
ORGANIZATION = ("/orgs/acme?show=keys", "/orgs/acme/keys")
SETUP = ("/setup?repository=acme", "/setup/key")


@pytest.fixture
async def node(tmp_path):
    async with operated(tmp_path) as running:
        mara = await running.hub.user("mara", password=PASSWORD)
        await running.hub.organization("acme", mara)
        await mara.publish(tarball("lantern", "1.0.0", {"README.md": b"x"}))
        await mara.publish(tarball("ledger", "1.0.0", {"README.md": b"x"}), repository="acme")
        yield running


@pytest.fixture
async def browser(node):
    browser = Browser(node.hub)
    await browser.sign_in("mara", PASSWORD)
    return browser


def key_in(node, text: str) -> Key:
    """Return the key whose secret a page or command printed."""
    hub = node.hub.hub
    with hub.store.view() as view:
        secrets = set(re.findall(r"\b[0-9a-f]{32}\b", text))
        (key,) = filter(None, (view.get(Key, hub.secret_hash(each)[:32]) for each in secrets))
    return key


def granted(node, text: str) -> str:
    given = key_in(node, text).permissions
    return " ".join(":".join(filter(None, (each.domain, each.resource))) for each in given)


def select(text: str, name: str) -> str:
    return re.search(rf'<select\s+name="{name}".*?</select>', text, re.DOTALL)[0]


@pytest.mark.extended
async def test_every_entry_grants_the_same_permissions(node, browser):
    owners = {
        "repositories": (["--user", "mara"], [PERSONAL]),
        "repository:acme": (["--org", "acme"], [ORGANIZATION, SETUP]),
    }
    for fetch, (owner, forms) in owners.items():
        for preset, options, expected in (
            ("fetch", [], fetch),
            ("publish-only", [], f"releases {fetch}"),
            ("publish", [], f"api:write {fetch}"),
            ("project", ["--project", "acme/shop"], "project:acme/shop"),
        ):
            output = await node("key", "create", "ci", *owner, "--preset", preset, *options)
            assert granted(node, output.out) == expected
            # A browser also submits the fields that the selected preset hides.
            fields = {"project": "shop", "project_organization": "acme", "api": "write"}
            for form in forms:
                page = await browser.send(*form, name="ci", key="ci", preset=preset, **fields)
                assert granted(node, page.text) == expected, form
    output = await node("key", "create", "ci", "--org", "acme", "--preset", "org-admin")
    page = await browser.send(*ORGANIZATION, key="ci", preset="org-admin")
    for text in (output.out, page.text):
        assert granted(node, text) == "api:write repository:acme organization:acme"


async def test_the_forms_list_the_presets_and_preselect_an_expiry(browser):
    for (address, _), presets, days in (
        (PERSONAL, [*key_presets.PERSONAL, "custom"], "30"),
        (ORGANIZATION, list(key_presets.LABELS), ""),
        (SETUP, ["fetch", "publish-only", "publish", "project"], None),
    ):
        text = (await browser.get(address)).text
        assert re.findall(r'value="([^"]*)"', select(text, "preset")) == presets
        if days is not None:
            assert re.findall(r'value="(\d*)"\s+selected', select(text, "days")) == [days]


async def test_a_key_can_be_limited_to_packages(node, browser):
    both = "package:hexpm/lantern package:acme/ledger"
    assert 'name="package:hexpm/lantern"' in (await browser.get("/dashboard/keys")).text
    fields = {"name": "ci", "package__hexpm/lantern": "on", "packages": "acme/ledger,"}
    for preset, expected in (("publish", f"{both} repositories"), ("custom", both)):
        page = await browser.send(*PERSONAL, preset=preset, **fields)
        assert granted(node, page.text) == expected
    page = await browser.send(*ORGANIZATION, key="ci", preset="publish", packages="ledger")
    options = ("--org", "acme", "--preset", "publish", "--package", "ledger")
    for text in (page.text, (await node("key", "create", "ci", *options)).out):
        assert granted(node, text) == "package:acme/ledger repository:acme"


async def test_a_fetch_key_names_its_missing_dependencies(node, browser):
    needs = {"ledger": Requirement("~> 1.0", repository="acme")}
    publisher = await node.hub.key("mara", "api")
    await publisher.publish(package("shop", requirements=needs), repository="acme")
    options = ("--org", "acme", "--preset", "fetch-packages", "--package", "shop")
    output = await node("key", "create", "ci", *options)
    fields = {"name": "ci", "key": "ci", "preset": "fetch-packages", "fetch_packages": "acme/shop"}
    pages = [(await browser.send(*form, **fields)).text for form in (PERSONAL, ORGANIZATION)]
    for text in (output.out + output.err, *pages):
        assert granted(node, text) == "fetch:acme/shop"
        assert "cannot fetch acme/ledger" in text


async def test_requests_without_a_preset_behave_as_before(node, browser):
    page = await browser.send(*PERSONAL, name="ci", api="read")
    assert (granted(node, page.text), key_in(node, page.text).revoke_at) == ("api:read", None)
    for form in (ORGANIZATION, SETUP):
        assert granted(node, (await browser.send(*form, key="ci")).text) == "repository:acme"
    assert granted(node, (await node("key", "create", "ci", "--user", "mara")).out) == "api"


async def test_setup_puts_a_key_only_into_the_commands_that_it_permits(node, browser):
    for preset, days, fetches, publishes in (
        ("fetch", 365, True, False),
        ("publish-only", 30, False, True),
        ("publish", 30, False, True),
        ("project", 365, False, False),
    ):
        text = (await browser.send(*SETUP, preset=preset, project="shop")).text
        key, plain = key_in(node, text), re.sub(r"<[^>]*>", "", text)
        assert key.revoke_at - key.created_at == timedelta(days=days)
        assert bool(re.search(r"--auth-key [0-9a-f]{32}", plain)) == fetches
        assert bool(re.search(r"HEX_API_KEY=[0-9a-f]{32} mix hex.publish", plain)) == publishes
        assert "HEX_API_KEY=KEY hexhub mcp" in plain
        assert ("/projects/shop/lock?" in plain) == (preset == "project")
        assert ("/projects/my_app/lock?" in plain) == (preset != "project")


async def test_invalid_input_is_explained(node, browser):
    for form, fields, message in (
        (PERSONAL, {"preset": "root"}, "Choose one of fetch, fetch-packages"),
        (PERSONAL, {"preset": "fetch-packages"}, "Name at least one package"),
        (ORGANIZATION, {"preset": "fetch-packages", "fetch_packages": "no"}, "does not exist"),
        (PERSONAL, {"preset": "org-admin"}, "Invalid resource"),
        (PERSONAL, {"preset": "publish", "packages": "other"}, "access to this package"),
        (ORGANIZATION, {"preset": "publish", "packages": "other"}, "access to this package"),
        (ORGANIZATION, {"preset": "project"}, "Use letters, digits"),
        (SETUP, {"preset": "project"}, "Use letters, digits"),
        (SETUP, {"preset": "org-admin"}, "Choose one of fetch, publish-only"),
    ):
        page = await browser.send(*form, name="ci", key="ci", **fields)
        assert (page.status, message in page.text) == (422, True), (form, fields)
    for options, message in (
        (["--preset", "org-admin"], "requires --org"),
        (["--preset", "project"], "must be used together"),
        (["--project", "acme/shop"], "must be used together"),
        (["--preset", "fetch", "--package", "lantern"], "requires --preset publish"),
    ):
        output = await node("key", "create", "ci", "--user", "mara", *options)
        assert (output.code, message in output.err) == (2, True), options


async def test_a_publish_key_requires_reauthentication_in_every_form(node, browser):
    forms = [
        (await browser.get(address), action) for address, action in (PERSONAL, ORGANIZATION, SETUP)
    ]
    node.hub.clock.ahead = 61 * node.hub.minute
    for page, action in forms:
        sent = await browser.submit(page, action, name="ci", key="ci", preset="publish")
        assert sent.location.startswith("/login/confirm?"), action


@pytest.mark.extended
async def test_the_setup_page_gives_ci_an_organization_key_or_calls_the_key_personal(node, browser):
    await node.hub.user("nora", password=PASSWORD)
    await node("org", "member", "add", "acme", "nora", "--role", "write")
    await (member := Browser(node.hub)).sign_in("nora", PASSWORD)
    for who, place, owner in (
        (browser, "ci", "org:acme"),
        (browser, "laptop", "user:mara"),
        (member, "ci", "user:nora"),
    ):
        text = (await who.send(*SETUP, preset="fetch", place=place)).text
        assert key_in(node, text).owner == owner
        assert ("your personal key" in text) == owner.startswith("user:")


async def test_setup_gives_ci_an_organization_key_among_several_organizations(node, browser):
    await node("org", "create", "zenith", "--admin", "mara")
    page = await browser.get("/setup")
    assert re.findall(r'value="(\w+)"', select(page.text, "organization")) == ["acme", "zenith"]
    for fields, owner, permissions in (
        ({"place": "ci"}, "org:acme", "repository:acme"),
        ({"place": "ci", "organization": "zenith"}, "org:zenith", "repository:zenith"),
        ({"place": "laptop", "organization": "zenith"}, "user:mara", "repositories"),
    ):
        text = (await browser.send("/setup", "/setup/key", repository="", **fields)).text
        assert (key_in(node, text).owner, granted(node, text)) == (owner, permissions)
        assert ("read access to all your organizations" in text) == (owner == "user:mara")


def offered(page):
    return re.findall(r'value="([^"]*)"', select(page.text, "preset"))


async def test_a_key_for_public_packages_reaches_no_private_one(node, browser):
    form = ("/setup?repository=hexpm", "/setup/key")
    assert offered(await browser.get(form[0])) == ["publish-only"]
    assert (await browser.send(*form, preset="publish")).status == 422
    text = (await browser.send(*form, place="ci")).text
    assert (granted(node, text), "no access to private packages" in text) == (
        "releases:hexpm",
        True,
    )
    (secret,) = set(re.findall(r"HEX_API_KEY=([0-9a-f]{32})", re.sub(r"<[^>]*>", "", text)))
    key = Person(node.hub, "mara", secret)
    assert (await key.publish(package("lantern", "1.1.0"))).status == 201
    assert (await key.publish(package("owned"))).status == 201
    owner = await node.hub.key("mara", "api")
    assert (await owner.put("/api/packages/owned/owners/acme", {"transfer": True})).status == 204
    assert (await key.publish(package("owned", "1.1.0"))).status == 201
    for name in ("ledger", "fresh"):
        assert (await key.publish(package(name, "1.1.0"), repository="acme")).status == 404
    release = "/api/repos/acme/packages/ledger/releases/1.0.0"
    assert (await key.post(f"{release}/retire", {"reason": "other"})).status == 404
    for path in ("/repos/acme/tarballs/ledger-1.0.0.tar", "/api/repos/acme/staged", release):
        assert (await key.get(path)).status in (403, 404), path
    assert b"ledger" not in (await key.get("/api/packages")).body
    name = key_in(node, text).name
    widened = await node("key", "grant", name, "--user", "mara", "repositories")
    assert (widened.code, "cannot have other permissions" in widened.err) == (5, True)


async def test_a_fetch_key_for_public_packages_opens_a_closed_hub_only(node, browser):
    node.hub.hub.access_settings.anonymous_read = "false"
    text = (await browser.send("/setup?repository=hexpm", "/setup/key")).text
    assert granted(node, text) == "repository:hexpm"
    key = Person(node.hub, "mara", re.search(r"\b[0-9a-f]{32}\b(?=<)", text)[0])
    assert (await key.get("/repo/tarballs/lantern-1.0.0.tar")).status == 200
    assert (await key.get("/repos/acme/tarballs/ledger-1.0.0.tar")).status in (403, 404)


async def test_setup_offers_only_what_the_role_allows(node):
    await node.hub.user("nora", password=PASSWORD)
    await node("org", "member", "add", "acme", "nora", "--role", "read")
    await (member := Browser(node.hub)).sign_in("nora", PASSWORD)
    assert offered(await member.get(SETUP[0])) == ["fetch"]
    assert (await member.send(*SETUP, preset="publish-only")).status == 422
    await node("package", "add-owner", "acme/ledger", "nora")
    assert offered(await member.get(SETUP[0])) == ["fetch", "publish-only", "publish"]
    text = (await member.send(*SETUP, preset="publish-only")).text
    assert "in all your organizations, and for your public packages" in text
