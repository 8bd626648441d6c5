"""The Renovate and Dependabot recipes cover every repository, and send the key only to the hub."""

from __future__ import annotations

import json
import os
import re
import subprocess
from dataclasses import replace

import pytest
import yaml

from hexhub.snippets import CATALOG, Target, render
from hexhub.snippets.dependency_bots import bot_steps
from hexhub.snippets.target import Vendor
from tests.programs import require

URL = "https://hub.example.com"
VENDORS = (
    Vendor("oban", "acme"),
    Vendor("globex", "acme", is_organization=True),
)
FULL = Target(URL, "acme", "SHA256:a+b/c", "HUB\n", other_organizations=("beta",), vendors=VENDORS)
NO_UPSTREAM = replace(FULL, has_upstream=False, vendors=())
OPEN = Target(URL, "hexpm")
CLOSED = replace(OPEN, anonymous_read=False)


def renovate_rules(target):
    rules = json.loads(render("renovate", target))["packageRules"]
    return [(rule.get("matchPackageNames"), *rule["registryUrls"]) for rule in rules]


def test_renovate_rules_for_repositories_override_the_public_rule():
    assert renovate_rules(FULL) == [
        (None, f"{URL}/repo"),
        (["my_acme_package"], f"{URL}/repos/acme"),
        (["my_beta_package"], f"{URL}/repos/beta"),
        (["my_oban_package"], f"{URL}/repo/repos/oban"),
        (["my_globex_package"], f"{URL}/repo/repos/globex"),
    ]


def test_without_an_upstream_public_packages_stay_on_hexpm():
    assert renovate_rules(NO_UPSTREAM)[0] == (["/:acme$/", "/:beta$/"], f"{URL}/repo")
    assert "hexpm" not in render("dependabot", NO_UPSTREAM)
    # An entry for `hexpm:acme` would send the key to hex.pm.
    assert "hexpm" not in render("renovate-self-hosted", NO_UPSTREAM)
    assert renovate_rules(replace(OPEN, has_upstream=False)) == [(None, f"{URL}/repo")]


@pytest.mark.parametrize(("target", "needs_key"), [(FULL, True), (CLOSED, True), (OPEN, False)])
def test_steps_use_a_key_only_if_the_hub_requires_one(target, needs_key):
    for name, _title, _note in bot_steps(target):
        assert ("HUB_KEY" in render(name, target)) is needs_key, name
    assert any("HUB_KEY" in note for *_, note in bot_steps(target)) is needs_key
    host_rules = json.loads(render("renovate", target)).get("hostRules", [])
    assert [rule["matchHost"] for rule in host_rules] == [URL] * needs_key


def test_dependabot_has_a_key_for_every_repository_that_the_hub_signs():
    config = yaml.safe_load(render("dependabot", FULL))
    registries = config["registries"].values()
    assert {each["repo"]: each["url"] for each in registries} == {
        "hexpm": f"{URL}/repo",
        "acme": f"{URL}/repos/acme",
        "beta": f"{URL}/repos/beta",
    }
    assert {(each["auth-key"], each["public-key-fingerprint"]) for each in registries} == {
        ("${{ secrets.HUB_KEY }}", FULL.fingerprint)
    }
    assert config["updates"][0]["registries"] == list(config["registries"])


def test_dependabot_may_evaluate_mix_files():
    """With a registry and without this option, its Hex parser aborts."""
    (update,) = yaml.safe_load(render("dependabot", FULL))["updates"]
    assert update["insecure-external-code-execution"] == "allow"


@pytest.mark.release
def test_self_hosted_renovate_writes_a_hex_configuration(tmp_path):
    require("node")
    require("erl")
    script = tmp_path / CATALOG["renovate-self-hosted"].file
    script.write_text(render("renovate-self-hosted", FULL))
    environment = {"PATH": os.environ["PATH"], "HOME": str(tmp_path), "HUB_KEY": "secret"}

    def run(*command):
        return subprocess.check_output(command, cwd=tmp_path, env=environment, text=True)

    exported = json.loads(run("node", "-p", "JSON.stringify(require('./config.js'))"))
    assert exported["secrets"] == {"HUB_KEY": "secret"}
    file = f"{exported['customEnvVariables']['HEX_HOME']}/hex.config"
    code = '{ok, T} = file:consult(hd(init:get_plain_arguments())), io:format("~0p", [T]), halt().'
    terms = run("erl", "-noshell", "-eval", code, "-extra", file)
    assert f'{{api_url,<<"{URL}/api">>}}' in terms
    entries = dict(re.findall(r'<<"([\w:]+)">> => #\{(.*?)\}', terms))
    for name, path, public_key in (
        ("hexpm", "repo", "HUB"),
        ("acme", "repos/acme", "HUB"),
        ("beta", "repos/beta", "HUB"),
        ("oban", "repo/repos/oban", "HUB"),
        ("globex", "repo/repos/globex", "HUB"),
    ):
        assert set(entries.pop(name).split(",")) == {
            f'url => <<"{URL}/{path}">>',
            f'public_key => <<"{public_key}\\n">>',
            'auth_key => <<"secret">>',
            "oauth_exchange => false",
        }
    assert entries.keys() == {"hexpm:acme", "hexpm:beta", "hexpm:globex"}
    assert all('access_token => <<"secret">>' in each for each in entries.values())
