"""What real mix can fetch and publish with each key preset."""

from __future__ import annotations

import pytest

from tests.end_to_end.support.mix import Mix, write_project

pytestmark = [pytest.mark.subject("clients", "application"), pytest.mark.mix]


@pytest.mark.parametrize(
    ("org", "owner"),
    [("acme", ("--org", "acme")), ("forge", ("--user", "mara"))],
    ids=["org", "user"],
)
def test_presets_fetch_and_publish(node, mara, tmp_path, org, owner):
    node.create_organization(org, "mara")
    mix = Mix(tmp_path / "home", {"HEX_API_URL": f"{node.url}/api"})

    def create_key(*options):
        return node.command("key", "create", "ci", *owner, "--preset", *options)

    def publish(key, version):
        project = write_project(tmp_path / version, "ledger", version)
        arguments = ("hex.publish", "package", "--organization", org, "--yes")
        return mix.extended({"HEX_API_KEY": key}).try_run(project, *arguments)

    def versions():
        package = node.request("GET", f"/api/repos/{org}/packages/ledger", key=mara).json()
        return sorted(release["version"] for release in package["releases"])

    fetch_key, publish_key = create_key("fetch"), create_key("publish")
    assert publish(publish_key, "1.0.0").code == 0
    package_key = create_key("publish", "--package", f"{org}/ledger")
    assert publish(package_key, "1.1.0").code == 0
    assert "key not authorized" in publish(fetch_key, "1.2.0").text
    assert versions() == ["1.0.0", "1.1.0"]

    for name, key in (("fetcher", fetch_key), ("publisher", publish_key)):
        developer = Mix(tmp_path / name / "home", {"HEX_API_URL": f"{node.url}/api"})
        deps = f'[{{:ledger, "~> 1.0", repo: "{org}"}}]'
        project = write_project(tmp_path / name, "shop", "0.1.0", deps)
        trust = ("--fetch-public-key", node.fingerprint(), "--auth-key", key)
        developer.run(project, "hex.repo", "add", org, f"{node.url}/repos/{org}", *trust)
        developer.run(project, "deps.get")
        assert "ledger 1.1.0" in (project / "deps/ledger/lib/ledger.ex").read_text()


@pytest.mark.parametrize(
    ("org", "owner"),
    [("mill", ("--org", "mill")), ("quarry", ("--user", "mara"))],
    ids=["org", "user"],
)
def test_a_publish_only_key_publishes_and_retires_but_cannot_revert(
    node, mara, tmp_path, org, owner
):
    node.create_organization(org, "mara")
    key = node.command("key", "create", "ci", *owner, "--preset", "publish-only")
    mix = Mix(tmp_path / "home", {"HEX_API_URL": f"{node.url}/api", "HEX_API_KEY": key})
    project, target = write_project(tmp_path, "ledger", "1.0.0"), ("--organization", org)

    mix.run(project, "hex.publish", "--yes", *target)
    mix.run(project, "hex.retire", "ledger", "1.0.0", "other", "--message", "old", *target)
    assert (
        "key not authorized"
        in mix.try_run(project, "hex.publish", "--revert", "1.0.0", *target).text
    )

    release = node.request(
        "GET", f"/api/repos/{org}/packages/ledger/releases/1.0.0", key=mara
    ).json()
    assert (release["has_docs"], release["retirement"]["message"]) == (True, "old")
