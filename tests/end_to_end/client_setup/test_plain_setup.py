"""The plain setup and the Nix recipes on /setup, with a stand-in for hex.pm that records requests."""

import pytest

from tests.end_to_end.client_setup.used_laptop import HUB, PERSONAL, Laptop, running_world
from tests.end_to_end.support.setup_lab import fetched
from tests.support import setup_page
from tests.support.source_registry import PEM

pytestmark = pytest.mark.subject("setup")

DEPS = '{:ex_core, "~> 1.0", repo: "acme"}, {:ex_open, "~> 1.0"}'
TRUST = 'mix hex.repo set hexpm --public-key "$UPSTREAM_KEY"'
"""The stand-in cannot sign with hex.pm's key, so every new HEX_HOME needs this."""
NIX_VARIABLES = (
    "HOME=/homeless-shelter MIX_ENV=prod HEX_HOME=$TMPDIR/.hex MIX_DEPS_PATH=$TMPDIR/deps"
    " REBAR_GLOBAL_CONFIG_DIR=$TMPDIR/rebar3 REBAR_CACHE_DIR=$TMPDIR/rebar3.cache"
)


@pytest.fixture(scope="module")
def world(tmp_path_factory):
    with (
        running_world(tmp_path_factory.mktemp("world"), "current") as world,
        world.restarted(ANONYMOUS_READ="mirror"),
    ):
        yield world


@pytest.fixture
def laptop(world, tmp_path):
    laptop = Laptop(world, tmp_path).without_stray_variables()
    (tmp_path / "upstream.pem").write_bytes(PEM)
    (tmp_path / "tmp").mkdir()
    laptop.environment["UPSTREAM_KEY"] = str(tmp_path / "upstream.pem")
    laptop.environment["TMPDIR"] = str(tmp_path / "tmp")
    return laptop


def assert_fetched_from_the_hub(laptop):
    assert fetched(laptop, "mix") == {"core": HUB, "open": "hex.pm"}
    assert laptop.contacted == {HUB}
    assert not any(each.contains(PERSONAL) for each in laptop.requests)


def test_a_laptop_uses_the_hub_until_the_setup_is_undone(world, laptop):
    for key in (world.key(), world.key()):  # the second run replaces the key
        laptop.run(world.block("Plain setup, Laptop: Run once").replace("KEY", key))
    laptop.assert_uses(HUB, tools=["mix"])

    laptop.run(world.block("Plain setup, Undo"))

    config = (laptop.home / ".hex/hex.config").read_text()
    assert (HUB in config, key in config, PERSONAL in config) == (False, False, True)


def test_a_library_publishes_only_to_the_hub(world, laptop):
    label = "Plain setup, Publish a package"
    laptop.check_out("library", "", world.block(f"{label}: Prevent"))
    refused = laptop.try_run("mix hex.publish --yes")
    assert (refused.code, f"{HUB}/setup" in refused.text, laptop.requests) == (1, True, [])

    key = world.key(HUB, "api")
    laptop.run(world.block(f"{label}: Publish").replace("=KEY", f"={key}"))

    assert world.hubs[HUB].request("GET", "/api/repos/acme/packages/library", key=key).status == 200


def test_a_ci_job_fetches_from_the_hub(world, laptop):
    laptop.run(f"export HUB_KEY={world.key()}\n{world.block('Plain setup, CI')}")
    assert_fetched_from_the_hub(laptop)


def test_a_docker_build_fetches_from_the_hub_and_stores_no_key(world, laptop, tmp_path):
    key, secret = world.key(), tmp_path / "secret"
    secret.write_text(key)
    text = world.block("Plain setup, Docker").replace("mix deps.get", f"{TRUST} && mix deps.get")

    laptop.run(" && ".join(f"({step})" for step in setup_page.docker_steps(text, secret)))

    assert_fetched_from_the_hub(laptop)
    laptop.run(f'! grep -rq {key} ~ "$TMPDIR"')


@pytest.mark.parametrize("place", ["CI", "Docker"])
def test_a_build_uses_the_merged_repository_if_it_is_open(world, laptop, tmp_path, place):
    (tmp_path / "secret").write_text(key := world.key())
    with world.restarted(ANONYMOUS_READ="true"):
        text = world.block(f"Plain setup, {place}")
        # As an earlier job left it. A build machine has no hex.pm account.
        laptop.run(f"rm ~/.hex/hex.config; mix hex.config mirror_url https://{HUB}")
        if place == "Docker":
            steps = setup_page.docker_steps(text, tmp_path / "secret")
            text = " && ".join(f"({step})" for step in steps)
        laptop.run(f"export HUB_KEY={key}\n{text}")

    assert_fetched_from_the_hub(laptop)
    public = [each for each in laptop.requests if "ex_open" in each.path]
    assert {(each.path.split("/")[1], each.contains(key)) for each in public} == {("repo", False)}


@pytest.mark.parametrize("is_plain", [True, False])
def test_the_nix_hook_fetches_in_the_environment_of_fetch_mix_deps(world, laptop, is_plain):
    recipe = setup_page.block(world.page, "Plain setup, Nix" if is_plain else "mix, CI, Nix")
    hook, key = setup_page.nix_hook(recipe), world.key()
    if is_plain:
        hook += TRUST
    else:
        laptop.check_out("shop", DEPS)

    laptop.run(f"export HUB_KEY={key} {NIX_VARIABLES}\n{hook}\nmix deps.get; mv $TMPDIR/deps .")

    assert_fetched_from_the_hub(laptop)
    # The release is a separate derivation, without the key or Hex's configuration.
    off = "HUB_PROFILE=off" if 'env.HUB_PROFILE = "off"' in recipe else ""
    laptop.run(f"find $TMPDIR -mindepth 1 -delete; ! grep -rq {key} deps")
    laptop.run(f"{off} HEX_OFFLINE=1 HEX_HOME=$TMPDIR mix do deps.compile + compile")
    assert laptop.requests == []


def test_a_closed_hub_serves_private_packages_and_leaves_the_others_to_hexpm(world, laptop):
    with world.restarted(ANONYMOUS_READ="false"):
        setup = world.block("Plain setup, Laptop: Run once")
        assert "mirror_url" not in setup
        assert "public packages come directly from hex.pm" in " ".join(world.page.split())
        laptop.run(f"{setup.replace('KEY', world.key())}\nmix deps.get")

    assert fetched(laptop, "mix") == {"core": HUB, "open": "hex.pm"}
    assert {each.host for each in laptop.requests if "open" in each.path} == {"repo.hex.pm"}
