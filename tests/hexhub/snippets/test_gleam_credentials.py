"""Gleam's setup gives Git one key for each hub."""

import re

import pytest

from hexhub.snippets import Target, render
from tests.end_to_end.support.clean import Machine
from tests.programs import require

pytestmark = pytest.mark.release

FIRST = Target("https://first.test", "acme", read_key="first-secret")
SECOND = Target("https://second.test:8443", "acme", read_key="second-secret")


@pytest.fixture
def laptop(tmp_path):
    require("git")
    laptop = Machine(tmp_path, tmp_path, {"GIT_TERMINAL_PROMPT": "0"})
    laptop.run("git config --global credential.helper store")
    return laptop


def password(laptop, target):
    """Look up the credential, and approve it as Git does after a successful request."""
    lookup = f"found=$(echo url={target.url}/git/acme/core.git | git credential fill)"
    output = laptop.try_run(f'{lookup} && git credential approve <<< "$found" && echo "$found"')
    return "".join(re.findall("password=(.*)", output.stdout))


def test_each_hub_receives_its_own_key_until_its_setup_is_undone(laptop):
    for target in (FIRST, SECOND, SECOND):
        laptop.run(render("gleam-laptop", target))
    assert [password(laptop, each) for each in (FIRST, SECOND)] == [FIRST.read_key, SECOND.read_key]

    laptop.run(render("gleam-undo", FIRST))

    assert [password(laptop, each) for each in (FIRST, SECOND)] == ["", SECOND.read_key]
    laptop.run(f"! grep -r {FIRST.read_key} ~")


def test_the_shared_key_file_of_0_7_0_works_until_its_hub_is_undone(laptop):
    helper = "!f() { echo username=git+key; echo password=$(cat ~/.hexhub-git-key); }; f"
    laptop.run(f"git config --global credential.{FIRST.url}.helper '{helper}'")
    shared = laptop.home / ".hexhub-git-key"
    shared.write_text(FIRST.read_key)

    laptop.run(render("gleam-laptop", SECOND))
    laptop.run(render("gleam-undo", SECOND))
    assert password(laptop, FIRST) == FIRST.read_key

    laptop.run(render("gleam-undo", FIRST))
    assert not shared.exists()


def test_a_job_of_0_7_0_can_follow_a_current_one_on_the_same_runner(laptop):
    laptop.environment["HUB_KEY"] = "job-secret"
    laptop.run(render("gleam-ci", FIRST).replace("gleam deps download", ""))
    assert password(laptop, FIRST) == "job-secret"
    assert laptop.try_run(f"git config --global credential.{FIRST.url}.helper other").code == 0
