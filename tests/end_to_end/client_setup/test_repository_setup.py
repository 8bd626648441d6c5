"""One run of the setup in the root of a repository with several projects."""

import re

import pytest

from tests.end_to_end.client_setup.used_laptop import (
    COMMIT,
    DEPS,
    HUB,
    SAVED,
    Laptop,
    running_world,
)
from tests.end_to_end.support import hex_clients
from tests.end_to_end.support.mix import write_project
from tests.end_to_end.support.setup_lab import replace_in
from tests.support import setup_page
from tests.upgrade import releases

pytestmark = pytest.mark.subject("setup")


@pytest.fixture(scope="module", params=hex_clients.VERSIONS)
def world(request, tmp_path_factory):
    with running_world(tmp_path_factory.mktemp("world"), request.param) as world:
        yield world


@pytest.fixture
def laptop(world, tmp_path):
    laptop = Laptop(world, tmp_path).without_stray_variables()
    for name in ("billing", "example", "former", "shop"):
        write_project(laptop.home / "all/libs", name, "1.0.0", f"[{DEPS}]")
    url = f"https://{HUB}"
    setup_page.commit_former_lines(laptop.home / "all/libs/former", releases.V0_12_0, url)
    laptop.write("all/erlang/rebar.config", "{deps, [erl_core, erl_open]}.\n")
    laptop.enter("all").run(f"git init -q && git add . && {COMMIT}")
    laptop.environment["HUB_KEY"] = world.key()
    return laptop


def test_one_run_and_one_git_command_cover_the_chosen_projects(world, laptop):
    replies = "3", "y", "y", "y"  # omit the example; add, convert, and publish privately
    printed = laptop.run(
        f"printf '%s\\n' {' '.join(replies)} | ({world.block('mix, Laptop: Run once')})"
    )

    assert "    3  libs/example\n" in printed
    assert "in their directories: libs/example\n" in printed
    assert (printed.count("git add"), printed.count("fetched and verified")) == (1, 4)
    command = printed.strip().splitlines()[-1]
    assert laptop.run(f"{command} && {COMMIT} && git status -s && git clone -q . ~/clone") == ""
    laptop.enter("clone/erlang").assert_uses(HUB, tools=["rebar3"])
    for name in ("billing", "former", "shop"):
        laptop.enter(f"clone/libs/{name}").assert_fetches("mix deps.get")
        source = (laptop.directory / "mix.exs").read_text()
        assert re.search(r'(?s)package: \[\s*organization: "acme".*select\.exs', source)
        laptop.assert_stopped("HOME=~/other mix deps.get")
    laptop.enter("clone").run("! grep -r hexhub libs/example")


def test_a_failed_check_names_its_project(laptop):
    laptop.copy_profile()
    replace_in(laptop.directory / "libs/shop/mix.exs", ":ex_core", ":ex_cora")

    output = laptop.try_run(f"{SAVED} acme --yes --no-install")

    assert (output.code, "In libs/shop: mix cannot fetch" in output.text) == (1, True), output.text
    assert "libs/billing/mix.exs" in output.stdout.partition("git add")[2]
