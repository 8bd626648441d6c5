"""The links and commands in emails work for their recipients.

tests/end_to_end/client_setup/test_setup_snippets.py runs the commands of mix and curl.
"""

import re
import shlex

import pytest

from hexhub.domain.lifecycle import retention
from hexhub.schema import Mail, Retention
from hexhub.services.mail import text
from tests.hexhub.browser import Browser
from tests.hexhub.cli.commands import operated
from tests.hexhub.packages import package
from tests.hexhub.services.mail.template_values import VALUES

pytestmark = pytest.mark.extended

PASSWORD = "a good password"
NEEDS_SSO = {"/login/sso", "/dashboard/sso"}
COMMAND = re.compile(r"\b(?:hexhub|mix|rebar3|gleam|curl) [a-z-]|\brepo: ")


@pytest.fixture
async def node(tmp_path):
    async with operated(tmp_path) as node:
        yield node


@pytest.fixture
async def mara(node):
    mara = await node.hub.user("mara", password=PASSWORD, admin=True)
    await node.hub.organization("acme", mara)
    return mara


@pytest.fixture
async def olaf(node, mara):
    olaf = await node.hub.user("olaf", password=PASSWORD)
    await run(node, "hexhub org member add acme olaf --role write")
    return olaf


async def run(node, line):
    output = await node(*shlex.split(line)[1:])
    assert output.code == 0, (line, output)


def received(node, template):
    with node.hub.hub.store.view() as view:
        mail = [each for each in view.scan(Mail) if each.template == template][-1]
    return text.render_email(template, mail.values, node.hub.url).text


async def open_links(node, username, body):
    """Return the pages that an email links to, by path."""
    browser, pages = Browser(node.hub), {}
    await browser.sign_in(username, PASSWORD)
    for path in set(re.findall(re.escape(node.hub.url) + r"(/(?!api/)[^\s#]+)", body)) - NEEDS_SSO:
        pages[path] = await browser.open(path)
        assert pages[path].status == 200, path
    return pages


def test_only_the_emails_whose_commands_are_tested_have_any():
    values = VALUES | {"orphaned": "x"}
    bodies = {name: text.render_email(name, values, "").text for name in text.template_names()}
    found = {name for name, body in bodies.items() if COMMAND.search(body)}
    assert found == {"release_published", "member_keys_left", "without_administrator"}


@pytest.mark.parametrize("organization", ["acme", ""])
async def test_every_link_in_a_template_opens(node, mara, organization):
    await mara.publish(package("core"), repository=organization)
    values = VALUES | {"organization": organization, "package": "core", "version": "1.0.0"}
    values |= {"link": "", "path": "", "event": "outage", "manual": "", "fix": ""}
    names = set(text.template_names())
    if not organization:
        names -= {"member_added", "member_keys_left"}
    bodies = [text.render_email(name, values, node.hub.url).text for name in names]
    assert len(await open_links(node, "mara", "\n".join(bodies))) >= 10


@pytest.mark.parametrize(
    ("tools", "command"),
    [
        (["mix"], "mix hex.publish --revert"),
        (["rebar3", "mix"], "mix hex.publish --revert"),
        (["rebar3"], "curl "),
        (["gleam"], "curl "),
        (["gleam", "mix"], "curl "),
    ],
)
async def test_the_advice_to_revert_fits_the_build_tool(node, olaf, tools, command):
    await olaf.publish(package("core", build_tools=tools), repository="acme")
    body = received(node, "release_published")
    assert command in body
    assert ("mix " in body) == (command != "curl ")


async def test_a_release_without_mix_is_retired_on_the_linked_page(node, olaf):
    await olaf.publish(package("core", build_tools=["gleam"]), repository="acme")
    (path,) = re.findall(r"(/packages\S+)#retire", received(node, "release_published"))
    browser = Browser(node.hub)
    await browser.sign_in("olaf", PASSWORD)
    await browser.send(path, "/manage/acme/core/retire", version="1.0.0", reason="invalid")
    release = await olaf.get("/api/repos/acme/packages/core/releases/1.0.0")
    assert release.value["retirement"]["reason"] == "invalid"


async def test_an_owner_can_open_the_link_that_restores_expired_releases(node, olaf):
    await olaf.publish(package("core"), repository="acme")
    await run(node, "hexhub package add-owner acme/core olaf")
    hub = node.hub.hub
    policy = Retention(repository="acme", package="core", keep=1, created_at=hub.now())
    await hub.store.transact(retention.record_run, policy, 1, ["0.1.0"], hub.now(), complete=False)
    pages = await open_links(node, "olaf", received(node, "releases_expired"))
    assert any('id="retention"' in each.text for each in pages.values())


async def test_the_commands_for_a_former_members_packages_work(node, mara, olaf):
    await olaf.publish(package("core"))
    await olaf.put("/api/packages/core/owners/acme", {"level": "full", "transfer": True})
    await run(node, "hexhub package add-owner hexpm/core olaf")
    await run(node, "hexhub org member remove acme olaf")
    body = received(node, "member_keys_left")
    await open_links(node, "mara", body)
    assert (await olaf.publish(package("core", "1.1.0"))).status == 201

    await run(node, re.search(r"hexhub package remove-owner.*", body)[0])
    assert (await olaf.publish(package("core", "1.2.0"))).status == 403

    body = text.render_email("member_keys_left", VALUES | {"orphaned": "core"}, "").text
    await run(node, re.search(r"hexhub [^:]+", body)[0].replace("PACKAGE USERNAME", "core olaf"))
    assert (await olaf.publish(package("core", "1.2.0"))).status == 201


async def test_the_commands_that_restore_an_administrator_work(node, olaf):
    body = text.render_email("without_administrator", VALUES, "").text
    body = body.replace("ORGANIZATION", "acme").replace("NAME", "olaf")
    resume, promote, add, for_hub = re.findall(r"hexhub .*", body)
    await run(node, "hexhub user suspend olaf")
    assert (await olaf.get("/api/users/me")).status != 200

    await run(node, resume)
    assert (await olaf.get("/api/users/me")).status == 200
    for command in (promote, "hexhub org member remove acme olaf", add):
        await run(node, command)
        if command in (promote, add):
            assert (await olaf.get("/api/orgs/acme/members/olaf")).value["role"] == "admin"
    await run(node, for_hub)
    assert await open_links(node, "olaf", f"{node.hub.url}/admin/organizations")
