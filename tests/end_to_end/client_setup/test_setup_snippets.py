"""The hub's client snippets work verbatim in an empty home directory.

The tests cover hubs with and without anonymous access. An unconfigured client falls back to hex.pm,
so a proxy blocks and records every request to another host.
"""

from __future__ import annotations

import html
import re
from dataclasses import dataclass, replace
from pathlib import Path

import pytest
import yaml

from hexhub.services.mail import text
from tests.end_to_end.support.blocking_proxy import BlockingProxy
from tests.end_to_end.support.clean import Machine
from tests.end_to_end.support.mix import mix_home, write_project
from tests.end_to_end.support.person import Person
from tests.end_to_end.support.rebar3 import require_rebar3
from tests.hexhub.domain.trusted_publishing.example_claims import GITHUB
from tests.support import setup_page
from tests.support.issuer import issuing_beside
from tests.support.node import PASSWORD, RunningNode
from tests.support.packages import mix_project, rebar3_project, tarball

pytestmark = [pytest.mark.subject("setup"), pytest.mark.mix]

COMMANDS = ("mix ", "curl ", "export ", "HEX_")
PUBLIC = "?repository=hexpm"
DEPENDENCY = '[{:my_package, "~> 1.0"}]'
PRIVATE = '[{:ledger, "~> 1.0", repo: "acme"}]'


@pytest.fixture(scope="module", params=["true", "false"], ids=["open", "closed"])
def settings(request: pytest.FixtureRequest) -> dict[str, str]:
    return {"ANONYMOUS_READ": request.param}


@dataclass
class Reader:
    """A person who pastes what the hub shows."""

    node: RunningNode
    person: Person
    outside: BlockingProxy
    key: str
    folder: Path

    def shown(self, path: str) -> list[str]:
        """The blocks to paste of a page."""
        page = self.person.get(path)
        assert page.status == 200, path
        blocks = re.findall(r"<pre[^>]*>(.*?)</pre>", page.body.decode(), re.DOTALL)
        return [html.unescape(re.sub("<[^>]+>", "", block)) for block in blocks]

    def block(self, path: str, label: str) -> str:
        return setup_page.block(self.person.get(path).body.decode(), label)

    def lines(self, path: str) -> list[str]:
        """The lines for a shell among them that are filled in for this hub."""
        return [
            line
            for block in self.shown(path)
            if block.startswith(COMMANDS) and "gleam" not in block and self.node.url in block
            for line in block.splitlines()
            if line.startswith(COMMANDS)
        ]

    def machine(self, name: str, directory: Path, **variables: str) -> Machine:
        """A new home with Hex and nothing more."""
        known = {"MIX_HOME": mix_home(), **self.outside.environment}
        return Machine(self.folder / name / "home", directory, known | variables)

    def paste(self, machine: Machine, *lines: str) -> None:
        """Run lines with the key in place of KEY, one shell for all; nobody else may be asked."""
        script = setup_page.with_options(setup_page.without_installation("\n".join(lines)), "--yes")
        script = re.sub(r"\bKEY\b", self.key, script)
        self.outside.requests.clear()
        machine.run(script)
        assert self.outside.requests == []

    def project(self, name: str, dependencies: str) -> Path:
        return write_project(self.folder / name, "consumer", "0.1.0", dependencies)


@pytest.fixture(scope="module")
def reader(
    node: RunningNode, mara: str, outside: BlockingProxy, tmp_path_factory: pytest.TempPathFactory
) -> Reader:
    node.create_organization("acme", admin="mara")
    node.create_user("olaf")
    node.command("org", "member", "add", "acme", "olaf", "--role", "read")
    for name, where in (("my_package", None), ("ledger", "acme")):
        node.must_publish(tarball(name, "1.0.0", mix_project(name, "1.0.0")), mara, where)
    key = node.create_key("mara", "api", "repositories", name="laptop")
    person = Person(node)
    person.sign_in("mara", PASSWORD)
    return Reader(node, person, outside, key, tmp_path_factory.mktemp("shown"))


@pytest.mark.parametrize(
    ("path", "label"),
    [
        ("/help/start", "Set up your laptop"),
        ("/help/mirror", "Use the hub as a mirror"),
        ("/setup", "mix, Laptop: Run once"),
    ],
)
def test_public_packages_are_fetched_and_checked(reader: Reader, path: str, label: str) -> None:
    name = f"public{path.replace('/', '-')}"
    project = reader.project(name, DEPENDENCY)
    machine = reader.machine(name, project, HUB_KEY=reader.key, HUB_LOCK_KEY=reader.key)
    check = reader.block("/setup" + PUBLIC, "mix, CI, Vulnerability gate")

    reader.paste(machine, reader.block(path + PUBLIC, label), "mix deps.get", check)

    assert (project / "deps/my_package/mix.exs").exists()


@pytest.mark.parametrize(
    ("path", "label"),
    [
        ("/setup", "One private"),
        ("/help/start", "Set up your laptop"),
        ("/help/manual/clients", "Fetch private packages in CI"),
    ],
)
def test_private_packages_are_fetched(reader: Reader, path: str, label: str) -> None:
    name = f"private{path.replace('/', '-')}"
    project = reader.project(name, PRIVATE)
    machine = reader.machine(name, project, HUB_KEY=reader.key)
    setup = reader.block(path, label)
    assert "hex.repo add acme" in setup

    # This hub has no upstream, so mix would check hex.pm for a newer Hex.
    reader.paste(machine, f"mix hex.repo set hexpm --url {reader.node.url}", setup, "mix deps.get")

    assert (project / "deps/ledger/mix.exs").exists()


@pytest.mark.parametrize("repository", ["hexpm", "acme"])
def test_packages_and_docs_are_published_retired_and_reverted(
    reader: Reader, repository: str
) -> None:
    project = write_project(reader.folder / repository, "my_package", "1.1.0")
    machine = reader.machine(repository, project)
    query = f"?repository={repository}"
    publish, retire, revert, add_owner = (
        line.replace("1.0.0", "1.1.0").replace("USERNAME", "olaf")
        for line in reader.lines(f"/help/publishing{query}")
        if line.startswith("HEX_API_URL=")
    )
    (docs,) = reader.lines(f"/help/docs{query}")

    reader.paste(machine, publish, docs, retire, add_owner)

    path = f"/api/repos/{repository}/packages/my_package/releases/1.1.0"
    release = reader.node.request("GET", path, key=reader.key).json()
    assert release["retirement"]["reason"] == "invalid"
    owner = f"/api/repos/{repository}/packages/my_package/owners/olaf"
    assert reader.node.request("GET", owner, key=reader.key).json()["level"] == "maintainer"
    reader.paste(machine, revert)
    assert reader.node.request("GET", path, key=reader.key).status == 404


def _release_email(reader: Reader, repository: str, version: str, tool: str) -> list[str]:
    """The commands in the email about a release of my_package."""
    values = {"package": "my_package", "version": version, "publisher": "mara", "tool": tool}
    values["organization"] = "" if repository == "hexpm" else repository
    mail = text.render_email("release_published", values, reader.node.url).text
    return [line for line in mail.splitlines() if line.startswith(COMMANDS)]


@pytest.mark.parametrize("is_set_up", [False, True])
@pytest.mark.parametrize("repository", ["hexpm", "acme"])
def test_a_release_is_retired_and_reverted_with_the_commands_in_the_email(
    reader: Reader, repository: str, is_set_up: bool
) -> None:
    name, query = f"mail-{repository}-{is_set_up}", f"?repository={repository}"
    project = write_project(reader.folder / name, "my_package", "1.2.0")
    machine = reader.machine(name, project, HUB_KEY=reader.key)
    setup = [reader.block(f"/setup{query}", "mix, Laptop: Run once")] if is_set_up else []
    revert, retire = _release_email(reader, repository, "1.2.0", "mix")
    (publish, *_) = reader.lines(f"/help/docs{query}")
    path = f"/api/repos/{repository}/packages/my_package/releases/1.2.0"

    reader.paste(machine, *setup, publish.replace("publish docs", "publish"), retire)
    release = reader.node.request("GET", path, key=reader.key).json()
    assert release["retirement"]["reason"] == "invalid"
    reader.paste(machine, revert)
    assert reader.node.request("GET", path, key=reader.key).status == 404


@pytest.mark.parametrize("repository", ["hexpm", "acme"])
def test_a_release_without_mix_is_reverted_with_the_command_in_the_email(
    reader: Reader, repository: str
) -> None:
    body = tarball("my_package", "1.3.0", rebar3_project("my_package", "1.3.0"))
    reader.node.must_publish(body, reader.key, None if repository == "hexpm" else repository)
    (revert,) = _release_email(reader, repository, "1.3.0", "")

    reader.paste(reader.machine(f"curl-{repository}", reader.folder), revert)

    path = f"/repos/{repository}/tarballs/my_package-1.3.0.tar"
    assert reader.node.request("GET", path, key=reader.key).status == 404


def test_a_new_member_installs_a_private_package_by_following_the_email(reader: Reader) -> None:
    mail = text.render_email("member_added", {"organization": "acme"}, "").text
    (link,) = [line for line in mail.splitlines() if line.startswith("/setup")]
    person, key = Person(reader.node), reader.node.create_key("olaf", "repositories", name="mail")
    person.sign_in("olaf", PASSWORD)
    member = replace(reader, person=person, key=key)
    dependency = re.search(r"{:my_package.*?}", "".join(member.shown(link)))[0]
    project = member.project("member", f"[{dependency}]".replace("my_package", "ledger"))

    machine = member.machine("member", project, HUB_KEY=key)
    no_update_check = f"mix hex.repo set hexpm --url {reader.node.url}"
    member.paste(
        machine, no_update_check, member.block(link, "mix, Laptop: Run once"), "mix deps.get"
    )

    assert (project / "deps/ledger/mix.exs").exists()


def test_the_forgejo_job_publishes_a_public_package(reader: Reader) -> None:
    node = reader.node
    node.must_publish(tarball("core", "0.1.0", mix_project("core", "0.1.0")), reader.key)
    (workflow,) = [each for each in reader.shown("/setup" + PUBLIC) if "openid-connect" in each]
    script = yaml.safe_load(workflow)["jobs"]["publish"]["steps"][-1]["run"]
    project = write_project(reader.folder / "forgejo", "core", "1.0.0", DEPENDENCY)
    with issuing_beside() as issuer:
        issuer.claims = GITHUB
        node.command("issuer", "add", "ci", issuer.url, "--kind", "forgejo")
        node.command(
            "publisher", "add", "core", "--issuer", "ci", "--claim", "repository=acme/core"
        )
        machine = reader.machine(
            "forgejo",
            project,
            ACTIONS_ID_TOKEN_REQUEST_URL=f"{issuer.url}/job-token?v=1",
            ACTIONS_ID_TOKEN_REQUEST_TOKEN="job",
        )
        reader.paste(machine, *script.splitlines())

    assert node.request("GET", "/api/packages/core/releases/1.0.0", key=reader.key).status == 200


def test_rebar3_does_not_look_up_a_private_name_on_hexpm(reader: Reader) -> None:
    """Without the key, rebar3 falls back to `hexpm`, where anyone can publish that name."""
    require_rebar3()
    project = reader.folder / "rebar-private"
    for path, content in rebar3_project("consumer", "0.1.0").items():
        (project / path).parent.mkdir(parents=True, exist_ok=True)
        (project / path).write_bytes(content)
    (project / "rebar.config").write_text("{deps, [ledger]}.\n")
    setup = reader.block("/setup", "rebar3, Laptop: Run once")

    machine = reader.machine("rebar-private", project, HUB_KEY=reader.key)
    reject = "sed -i s/KEY/rejected/ ~/.hexhub/*/profile.config"

    reader.paste(machine, setup, reject, "! rebar3 get-deps")
