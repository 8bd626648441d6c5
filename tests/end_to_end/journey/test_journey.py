"""A team's first day and an ordinary week work at the first attempt, and print no warning."""

from dataclasses import dataclass

import pytest

from tests.end_to_end.journey import projects, steps, umbrella, unexpected_warnings, week
from tests.end_to_end.journey.deployment import NEWEST_PROXIES, SYSTEM_PROXIES
from tests.end_to_end.support.setup_lab import replace_in
from tests.support import matrix

pytestmark = pytest.mark.timeout(900)
WEEK_PROXY, *OTHER_PROXIES = SYSTEM_PROXIES + NEWEST_PROXIES


@pytest.fixture
def upstream(upstream):
    upstream.publish_many(week.MIRRORED)
    upstream.publish_many(["fresh"], days_ago=0)
    return upstream


@dataclass
class Keys:
    ci: str
    developer: str


def prepare_profile(hub, developer, laptop):
    """Publish a first version by signing in, with an account that has no second factor."""
    assert hub.node.fingerprint() in steps.set_up_laptop(developer, laptop)
    laptop.run("mix deps.get")
    replace_in(laptop.directory / "mix.exs", '"1.0.0"', '"0.1.0"')
    printed = steps.run_with_sign_in(developer, laptop, "mix hex.publish", enroll=True)
    assert f"{hub.url}/packages/acme/ledger/0.1.0" in printed
    replace_in(laptop.directory / "mix.exs", '"0.1.0"', '"1.0.0"')


def build_in_ci(hub, page, setup, name, key):
    runner = hub.machine(name, HUB_KEY=key)
    projects.write(runner.directory, projects.application())
    if setup == "plain":
        steps.trust_upstream(hub, runner)
    steps.run_ci_job(page, runner, "Plain setup" if setup == "plain" else "mix, CI")
    assert (runner.directory / "result").read_text() == "42 in money 1.0.0, router 1.0.0"
    assert (hub.upstream.downloads("money"), hub.upstream.downloads("router")) == (1, 1)


def spend_first_day(hub, admin, developer, setup):
    steps.accept_invitation(developer, steps.invite(admin, "nora"), "nora")
    laptop = hub.machine("laptop", **projects.require_ex_doc())
    projects.write(laptop.directory, projects.library())
    if setup == "plain":
        steps.set_up_plain_laptop(hub, developer, laptop)
        laptop.run("mix deps.get")
        assert f"{hub.url}/setup" in laptop.try_run("mix hex.publish --yes").stderr
    else:
        prepare_profile(hub, developer, laptop)

    keys = Keys(steps.create_ci_key(admin), steps.create_publish_key(developer))
    section = "Plain setup" if setup == "plain" else "mix, Laptop"
    publish = steps.publish_command(developer, keys.developer, section)
    with steps.uploaded_once(hub, keys.ci, "tarballs/ledger-1.0.0.tar", "docs/ledger-1.0.0.tar.gz"):
        laptop.run(publish)
    build_in_ci(hub, developer, setup, "runner", keys.ci)

    steps.open_docs(developer, "ledger")
    steps.read_guide(developer, "Refunds")
    steps.follow_reference(developer, "Ledger.balance/0")
    return keys


@pytest.mark.parametrize("hub", [WEEK_PROXY], indirect=True)
@pytest.mark.parametrize("setup", ["profile", "plain"])
def test_an_ordinary_week_prints_no_warning(hub, admin, window, setup):
    keys = spend_first_day(hub, admin, window(), setup)

    new_key = week.rotate_ci_key(hub, keys.ci)
    week.add_cooldown(hub)
    week.offboard(hub, "nora", keys.developer)
    week.back_up(hub)
    week.reload_settings(hub)
    build_in_ci(hub, admin, setup, "later-runner", new_key)
    week.check_health(hub)

    assert unexpected_warnings.find(hub) == []


@pytest.mark.parametrize("hub", matrix.cases(OTHER_PROXIES, routine=NEWEST_PROXIES), indirect=True)
def test_a_team_publishes_builds_and_reads_the_docs(hub, admin, window):
    spend_first_day(hub, admin, window(), "profile")

    assert unexpected_warnings.find(hub) == []


@pytest.mark.parametrize("hub", [WEEK_PROXY], indirect=True)
def test_the_manuals_recipes_serve_an_umbrella(hub, admin):
    key = steps.create_publish_key(admin)
    laptop = umbrella.publish(hub, key)
    umbrella.upload_docs_twice(hub, admin, laptop, key)
    umbrella.deploy_with_a_buildpack(hub, key)
    umbrella.install_tools(hub, laptop)
