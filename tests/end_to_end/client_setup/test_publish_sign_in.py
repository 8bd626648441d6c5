"""With a laptop's profile, `mix hex.publish` signs in through the browser, as on hex.pm."""

import re

import pytest

from tests.end_to_end.client_setup.used_laptop import HUB, SAVED, Laptop, running_world
from tests.end_to_end.support.device_flow import create_account
from tests.support import setup_page

pytestmark = pytest.mark.subject("setup")


@pytest.fixture(scope="module")
def world(tmp_path_factory):
    with running_world(tmp_path_factory.mktemp("world"), "current") as world:
        world.account = create_account(world.hubs[HUB], "nora")
        world.hubs[HUB].command("org", "member", "add", "acme", "nora", "--role", "write")
        world.browser = world.account.browser
        yield world


@pytest.mark.parametrize("command", ["logout", "undo"])
def test_a_library_is_published_privately_and_signing_out_revokes_the_session(
    world, tmp_path, command
):
    laptop, node, name = Laptop(world, tmp_path), world.hubs[HUB], f"before_{command}"
    laptop.add_project(name, '{:ex_core, "~> 1.0", organization: "acme"},', "")
    personal = laptop.personal_files()
    setup = setup_page.with_options(world.block("mix, Laptop: Run once"), "--yes")
    assert laptop.sign_in(f"rm rebar.config; {setup} && mix deps.get")[0] == 0

    assert "1.0.0" in laptop.run(f"cd; {SAVED} run mix hex.info ex_core --organization acme")
    world.network.requests.clear()
    code, printed = laptop.sign_in(f"yes | HEX_OTP={world.account.code} mix hex.publish")

    assert code == 0, printed
    assert {each.host for each in world.network.requests} == {HUB}
    path = f"/api/repos/acme/packages/{name}/releases/1.0.0"
    stored = (laptop.profile / "hex.config").read_text()
    (token,) = re.findall(r'access_token =>\s*<<"(\S+\.\S+)">>', stored)
    assert node.request("GET", path, key=f"Bearer {token}").json()["has_docs"]
    assert "1.0.0" in laptop.run(f"{SAVED} status && mix hex.info {name} --organization acme")

    laptop.run(f"{SAVED} {command}")

    assert node.request("GET", path, key=f"Bearer {token}").status == 401
    assert laptop.personal_files() == personal
