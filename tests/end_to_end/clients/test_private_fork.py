"""An application follows the manual to replace a public dependency with a private fork."""

import pytest

from tests.end_to_end.support.clean import Machine, blocks
from tests.end_to_end.support.mix import mix_home, write_project
from tests.support.node import ROOT
from tests.support.packages import Requirement, mix_project, tarball

pytestmark = [pytest.mark.subject("clients"), pytest.mark.mix]


def test_override_selects_the_fork_for_every_dependent(node, mara, outside, tmp_path):
    node.create_organization("acme", admin="mara")
    needs = {"jason": Requirement("~> 1.4")}
    client = mix_project("client", "1.0.0", '[{:jason, "~> 1.4"}]')
    node.must_publish(tarball("jason", "1.4.0", mix_project("jason", "1.4.0")), mara)
    node.must_publish(tarball("client", "1.0.0", client, requirements=needs), mara)
    for version in ("1.4.0", "1.4.0-acme.1"):
        node.must_publish(tarball("jason", version, mix_project("jason", version)), mara, "acme")
    key = node.create_key("mara", "repositories", name="reader")
    variables = {"MIX_HOME": mix_home(), "HUB_KEY": key, **outside.environment}
    machine = Machine(tmp_path / "home", tmp_path, variables)
    machine.run(f"curl -fsSO {node.url}/hexhub-setup")
    machine.run("escript hexhub-setup acme --machine --no-install")

    def fetch(name, dependency):
        machine.directory = write_project(
            tmp_path, name, "1.0.0", f'[{{:client, "~> 1.0"}}, {dependency}]'
        )
        return machine.try_run(". ~/.hexhub/*/env.sh; mix deps.get && mix compile && cat mix.lock")

    text = (ROOT / "docs/private-forks.md").read_text().replace("\n   ", "\n")
    line = dict(blocks(text, "# Publish a private fork"))["elixir"].strip()
    assert "version solving failed" in fetch("plain", line.replace(", override: true", "")).text
    for name, requirement, version in (
        ("same", "~> 1.4", "1.4.0"),
        ("suffix", "== 1.4.0-acme.1", "1.4.0-acme.1"),
    ):
        done = fetch(name, line.replace("== 1.4.0-acme.1", requirement))
        assert done.code == 0, done.text
        (locked,) = (each for each in done.text.splitlines() if '"jason": ' in each)
        assert (f'"{version}"' in locked, '"acme"' in locked) == (True, True)
