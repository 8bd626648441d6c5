"""After a migration, an existing project fetches its locked dependencies without the source."""

import json
import re
import shlex
import shutil
import sys

import pytest

from hexhub.snippets import setup_script
from tests.end_to_end.support import hex_clients
from tests.end_to_end.support.mix import Mix, write_project
from tests.end_to_end.support.operations_pages import DOCS
from tests.hexhub.hubs import SIGNING_KEY
from tests.hexhub.packages import docs
from tests.support import setup_page
from tests.support.node import ROOT, RunningNode, run
from tests.support.packages import Requirement, mix_project, tarball
from tests.support.source_registry import FINGERPRINT, PEM, Registry

pytestmark = pytest.mark.subject("clients")

PACKAGES = 600


@pytest.fixture
def node(tmp_path):
    running = RunningNode(tmp_path, {})
    try:
        running.create_user("mara")
        yield running
    finally:
        running.stop()


def developer(home):
    return Mix(home, hex_clients.require("oldest").environment)


def commands(page, heading):
    """The shell blocks from a heading to the next one."""
    section = (DOCS / page).read_text("utf-8").partition(f"# {heading}\n")[2].partition("\n#")[0]
    return "".join(re.findall(r"^```sh\n(.*?)^```", section, flags=re.M | re.S))


def test_manual_moves_a_large_organization_from_a_rate_limited_source(node, tmp_path):
    source = Registry("acme", "/repos/acme")
    source.secret, source.limit = "old-key", 200
    source.files["/api/auth"] = b""
    owners = {"nora": "full"}
    for number in range(PACKAGES):
        name = f"lib{number:03}"
        needs = {"lib599": Requirement("~> 1.0", repository="acme")} if number == 0 else {}
        deps = '[{:lib599, "~> 1.0", organization: "acme"}]' if needs else "[]"
        body = tarball(name, "1.0.0", mix_project(name, "1.0.0", deps), requirements=needs)
        extras = {"retired": "leaks", "docs": docs()} if number == 7 else {}
        source.add(body, owners=owners, **extras)
    (tmp_path / "hexpm.key").write_text("old-key\n")
    (tmp_path / "old.pem").write_bytes(PEM)
    project = write_project(
        tmp_path, "shop", "1.0.0", '[{:lib000, "~> 1.0", organization: "acme"}]'
    )
    node.create_user("nora")

    with source.build().serve() as url:
        developer(tmp_path / "before").shell(
            project,
            f"mix hex.config api_url {url}/api\n"
            f"mix hex.repo add hexpm {url} --public-key ../old.pem\n"
            "mix hex.organization auth acme --key old-key\nmix deps.get",
        )
        script = commands("operations/migration.md", "Move from a hex.pm organization")
        script = re.sub(
            r"https://(repo\.)?hex\.pm", url, re.sub(r"SHA256:\S+", FINGERPRINT, script)
        )
        for line in script.replace("hexpm.key", str(tmp_path / "hexpm.key")).splitlines():
            command = [sys.executable, "-m", *shlex.split(line)]
            output = run(command, cwd=ROOT, environment=node.environment)
            assert output.code == 0, output
    assert "rate limited by 127.0.0.1" in output.stderr
    assert output.stdout.splitlines() == [
        "1 docs imported",
        f"{PACKAGES} owners imported",
        f"{PACKAGES} releases imported",
        "1 retirement imported",
        "The comparison with the source found no differences.",
    ]

    key = node.create_key("mara", "api", "repositories")
    listed = node.request("GET", "/api/repos/acme/packages/lib599/owners", key=key).json()
    assert {each["username"]: each["level"] for each in listed} == owners
    shutil.rmtree(project / "deps")
    script = commands("clients.md", "Fetch private packages in CI").replace(
        "https://hub.example.com", node.url
    )
    script = script.replace("hub.example.com", setup_script.profile_name(node.url))
    script = f"export HUB_KEY={key}\n{setup_page.without_installation(script)}"
    developer(tmp_path / "after").shell(
        project, script.replace("deps.get", "deps.get --check-locked")
    )
    assert (project / "deps/lib599/mix.exs").is_file()


def test_registry_built_by_mix_keeps_private_dependencies_and_legacy_metadata(node, tmp_path):
    folder, before = tmp_path / "public", developer(tmp_path / "before")
    (folder / "tarballs").mkdir(parents=True)
    # As with rebar3, billing's tarball does not name the repository of ledger, which sorts later.
    for name, version, more in (
        ("billing", "1.0.0", {"requirements": {"ledger": Requirement("~> 1.0")}}),
        ("ledger", "1.0.0", {"pages": {"Source": "git@git.example.org:ledger.git"}}),
        ("stamped", "1.0.0+build.7", {}),
    ):
        body = tarball(name, version, mix_project(name, version), **more)
        (folder / f"tarballs/{name}-{version}.tar").write_bytes(body)
    build = ("hex.registry", "build", str(folder), "--name=acme", f"--private-key={SIGNING_KEY}")
    before.run(tmp_path, *build)
    project = write_project(tmp_path, "shop", "1.0.0", '[{:billing, "~> 1.0", repo: "acme"}]')
    source = Registry("acme")
    files = (path for path in folder.rglob("*") if path.is_file())
    source.files = {f"/{path.relative_to(folder)}": path.read_bytes() for path in files}
    with source.serve() as url:
        add = f"mix hex.repo add acme {url} --public-key {folder}/public_key"
        before.shell(project, f"{add}\nmix deps.get")

    node.create_organization("acme", "mara")
    command = ("import", "static", str(folder), "--repository", "acme", "--user", "mara", "--json")
    report = json.loads(node.command(*command))
    assert report["counts"] == {"release imported": 3}
    assert set(report["warnings"]) == {"ledger-1.0.0.tar", "stamped-1.0.0+build.7.tar"}

    shutil.rmtree(project / "deps")
    key = node.create_key("mara", "api", "repositories")
    developer(tmp_path / "after").shell(
        project,
        f"mix hex.repo add acme {node.url}/repos/acme --auth-key {key} "
        f"--fetch-public-key {node.fingerprint()}\nmix deps.get --check-locked",
    )
    assert (project / "deps/ledger/lib/ledger.ex").is_file()
