"""Projects with the selector in their configuration, as up to 0.12.0, and their conversion."""

import itertools

import pytest

from tests.end_to_end.client_setup.used_laptop import (
    COMMIT,
    DEPS,
    EDITOR,
    HUB,
    PUBLISH,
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

SETUP = f"{SAVED} acme --no-install --no-check"
FILES = "config/config.exs", "mix.exs"


@pytest.fixture(scope="module", params=hex_clients.VERSIONS)
def world(request, tmp_path_factory):
    with running_world(tmp_path_factory.mktemp("world"), request.param) as world:
        yield world


@pytest.fixture
def bare(world, tmp_path):
    laptop = Laptop(world, tmp_path).without_stray_variables()
    laptop.expire_sign_in()
    return laptop


def check_out(laptop, release):
    laptop.directory = write_project(laptop.home, "shop", "1.0.0", f"[{DEPS}]")
    replace_in(laptop.directory / "mix.exs", "package: [", 'package: [organization: "acme", ')
    setup_page.commit_former_lines(laptop.directory, release, f"https://{HUB}")
    laptop.write("shop/.gitignore", "deps\n_build\nmix.lock\n")
    laptop.run(f"git init -q && git add . && {COMMIT}")


def assert_requires_and_uses_the_profile(laptop, *more):
    for script in ("mix deps.get", *more):
        laptop.assert_fetches(script)
    for script in ("mix deps.get", PUBLISH, *more):
        laptop.assert_stopped(f"export HOME=~/other\n{script}")


def test_a_project_of_0_12_0_keeps_working_untouched(bare):
    check_out(bare, releases.V0_12_0)
    bare.copy_profile()

    for command in (f"{SETUP} --yes <<< y", f"CI=true {SETUP} --yes", f"{SETUP} <<< n", SETUP):
        assert "This project selects the profile" in bare.run(command)
        assert bare.run("git status -s") == ""

    status = bare.try_run(f"{SAVED} status")
    assert (status.code, status.stderr) == (0, ""), status.text
    assert "Selected by:   config/config.exs" in status.stdout
    assert_requires_and_uses_the_profile(bare, EDITOR.format(""))
    bare.assert_stopped("rm -r config; mix deps.get", "lacks the HexHub selector")
    assert "Updated mix.exs" in bare.run(f"! {SAVED} status && {SETUP} --yes")
    bare.assert_fetches("mix deps.get")


@pytest.mark.parametrize("release", [releases.V0_7_0, releases.V0_12_0], ids=["0.7.0", "0.12.0"])
def test_every_subset_of_a_conversions_files_uses_the_hub_or_stops(bare, release):
    check_out(bare, release)
    bare.copy_profile()

    assert "git add mix.exs\n" in bare.run(f"{SETUP} <<< y")
    assert bare.run("git diff --numstat").split()[1:] == ["0", "mix.exs"]
    assert_requires_and_uses_the_profile(bare, EDITOR.format(""))
    assert "Remove the former lines?" not in bare.run(f"{SETUP} <<< y")
    assert "Updated" not in bare.run(f"{COMMIT} -a && {SETUP} --yes <<< y")

    assert f"git add {' '.join(FILES)}\n" in bare.run(f"{SETUP} <<< y")
    bare.run(f"git add -A && {COMMIT}")
    for subset in (each for size in (1, 2) for each in itertools.combinations(FILES, size)):
        bare.run(f"git checkout -qf HEAD^ && git restore --source @{{-1}} -- {' '.join(subset)}")
        assert_requires_and_uses_the_profile(bare, EDITOR.format(""))
        assert "Selected by:   mix.exs" in bare.run(f"{SAVED} status && git checkout -qf -")
    assert "former" not in bare.run(f"test ! -e config && {SETUP} && {SAVED} status")


def test_a_profile_and_a_selector_of_0_6_0_keep_working(world, bare):
    bare.write("old", world.released_script(releases.V0_6_0))
    bare.enter("work").run(f"HUB_KEY={world.key()} escript ~/old acme --yes --no-install")
    bare.assert_uses(HUB, tools=world.tools_of_old_setups)

    bare.check_out("shop", DEPS)
    bare.assert_fetches("mix deps.get")

    printed = bare.enter("work").run(world.block("mix, Laptop: Run once"))
    assert ("Setup succeeded" in printed, "Updated" in printed) == (True, False)
    assert "lacks the current lines" in bare.run(f"{SAVED} status")
    bare.assert_uses(HUB)


def test_the_saved_script_of_0_12_0_leaves_a_project_with_the_block_safe(world, bare):
    """It does not recognize the block, and adds its own lines."""
    bare.write("old", world.released_script(releases.V0_12_0))
    bare.enter(".").run(f"HUB_KEY={world.key()} escript ~/old acme --no-install")
    bare.check_out("shop", DEPS)
    assert_requires_and_uses_the_profile(bare)

    bare.try_run(f"{SAVED} acme --yes --no-install")

    assert_requires_and_uses_the_profile(bare, EDITOR.format(""))


def test_the_former_lines_and_the_block_work_with_a_former_host_name(world, bare):
    check_out(bare, releases.V0_12_0)
    bare.environment["HUB_KEY"] = world.key()
    setup = "curl -fsS https://new.test/hexhub-setup -o ~/s && escript ~/s acme --no-install"
    with world.restarted(HEXHUB_URL="https://new.test", HEXHUB_ALTERNATE_URLS=f"https://{HUB}"):
        bare.enter("shop").run(f"({setup} <<< y) && {COMMIT} -a")
        bare.assert_fetches("mix deps.get")
        assert "Deleted config/config.exs" in bare.run(f"{setup} <<< y")
        bare.assert_fetches("mix deps.get")
