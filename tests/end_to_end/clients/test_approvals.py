"""mix publishes into staging, and resolves the release once it is approved."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.end_to_end.support.mix import Mix, write_project
from tests.support.node import RunningNode

pytestmark = [pytest.mark.subject("clients", "application"), pytest.mark.mix]


def test_a_release_is_resolved_once_it_is_approved(
    node: RunningNode, mara: str, tmp_path: Path
) -> None:
    node.create_organization("acme", admin="mara")
    (tmp_path / "hub.pem").write_bytes(node.request("GET", "/public_key").body)
    reader = node.create_key("mara", "repositories", name="reader")
    mix = Mix(tmp_path / "home", {"HEX_API_URL": node.url + "/api", "HEX_API_KEY": mara})
    pinned = ("--public-key", str(tmp_path / "hub.pem"), "--auth-key", reader)
    mix.run(tmp_path, "hex.repo", "add", "acme", f"{node.url}/repos/acme", *pinned)
    user = write_project(tmp_path, "garden", "0.1.0", '[{:seed, "~> 1.0", repo: "acme"}]')

    def publish(version: str) -> str:
        project = write_project(tmp_path / version, "seed", version)
        return mix.run(project, "hex.publish", "--organization", "acme", "--yes")

    publish("1.0.0")
    node.command("org", "publishing", "acme", "--approvals", "1")
    published = publish("1.1.0")
    mix.run(user, "deps.get")
    before = (user / "mix.lock").read_text()
    node.command("package", "approve", "acme/seed", "1.1.0")
    mix.run(user, "deps.update", "--all")

    assert "/staged/acme/seed/1.1.0" in published
    assert '"1.0.0"' in before
    assert '"1.1.0"' in (user / "mix.lock").read_text()
