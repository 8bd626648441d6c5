"""The hub's client snippets work verbatim in an empty home directory.

The tests cover hubs with and without anonymous access. An unconfigured client falls back to hex.pm,
so a proxy blocks and records every request to another host.
"""

from __future__ import annotations

import html
import re
from dataclasses import dataclass
from pathlib import Path

import pytest
import yaml

from hexhub.mail import text
from tests.end_to_end.blocking_proxy import BlockingProxy
from tests.end_to_end.clean import Machine
from tests.end_to_end.mix import hex_predates_oauth, mix_home, write_project
from tests.end_to_end.person import Person
from tests.end_to_end.rebar3 import require_rebar3
from tests.hexhub.domain.trusted_publishing.test_ci_claims import GITHUB
from tests.support.issuer import issuing_beside
from tests.support.node import PASSWORD, RunningNode
from tests.support.packages import mix_project, rebar3_project, tarball

pytestmark = pytest.mark.mix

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
        script = re.sub(r"\bKEY\b", self.key, "\n".join(lines))
        if hex_predates_oauth():
            script = script.replace(" --no-oauth-exchange", "")  # as the pages instruct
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
    trunk = tarball("my_trunk", "1.0.0", rebar3_project("my_trunk", "1.0.0"))
    node.must_publish(trunk, mara)
    key = node.create_key("mara", "api", "repositories", name="laptop")
    person = Person(node)
    person.sign_in("mara", PASSWORD)
    return Reader(node, person, outside, key, tmp_path_factory.mktemp("shown"))


@pytest.mark.parametrize("path", ["/help/start", "/help/mirror", "/setup"])
def test_public_packages_are_fetched(reader: Reader, path: str) -> None:
    name = f"public{path.replace('/', '-')}"
    project = reader.project(name, DEPENDENCY)
    machine = reader.machine(name, project, HUB_KEY=reader.key)
    about_others = ("publish", "hex.retire", "hex.owner", "/repos/", "hexhub mcp")
    lines = [line for line in reader.lines(path + PUBLIC) if not any(map(line.count, about_others))]
    checks = [line for line in lines if "@mix.lock" in line]  # of what was fetched

    set_up = [line for line in lines if line not in checks]
    reader.paste(machine, *set_up, "mix deps.get", *checks)

    assert (project / "deps/my_package/mix.exs").exists()


@pytest.mark.parametrize("path", ["/", "/help/start", "/help/private"])
def test_private_packages_are_fetched(reader: Reader, path: str) -> None:
    name = f"private{path.replace('/', '-')}"
    project = reader.project(name, PRIVATE)
    machine = reader.machine(name, project)
    (add,) = [line for line in reader.lines(path) if "hex.repo add acme" in line]

    # mix checks `hexpm` for a newer Hex. Hex 2.0 ignores HEX_MIRROR after `hex.repo add`.
    reader.paste(machine, add, f"mix hex.repo set hexpm --url {reader.node.url}", "mix deps.get")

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


def test_a_release_is_retired_and_reverted_with_the_commands_in_the_email(reader: Reader) -> None:
    project = write_project(reader.folder / "mail", "my_package", "1.2.0")
    machine = reader.machine("mail", project)
    values = {"package": "my_package", "version": "1.2.0", "publisher": "mara", "organization": ""}
    mail = text.render_email("release_published", values, reader.node.url).text
    revert, retire = [line for line in mail.splitlines() if line.startswith(COMMANDS)]
    (publish, *_) = reader.lines("/help/docs" + PUBLIC)

    reader.paste(machine, publish.replace("publish docs", "publish"), retire, revert)

    gone = reader.node.request("GET", "/api/packages/my_package/releases/1.2.0", key=reader.key)
    assert gone.status == 404


def _steps(reader: Reader, tool: str) -> list[str]:
    """What the page "Set up" has a build server run, but for the installing of Hex itself."""
    shown = [each for each in reader.shown("/setup" + PUBLIC) if "hex.publish" not in each]
    (block,) = [each for each in shown if tool in each]
    found = yaml.safe_load(block)
    script = (
        found["test"]["script"][0] if "test" in found else found["jobs"]["test"]["steps"][-1]["run"]
    )
    lines = script.splitlines()
    return [line for line in lines if not line.startswith("mix local.")]


@pytest.mark.parametrize("tool", ["setup-beam", "image: elixir"])
def test_a_build_server_fetches(reader: Reader, tool: str) -> None:
    project = reader.project(f"server-{tool[:5]}", DEPENDENCY)
    machine = reader.machine(f"server-{tool[:5]}", project, HUB_KEY=reader.key)
    steps = _steps(reader, tool)

    reader.paste(machine, *(step for step in steps if step != "mix test"))

    assert (project / "deps/my_package/mix.exs").exists()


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
        reader.paste(machine, *(line for line in script.splitlines() if "mix local." not in line))

    assert node.request("GET", "/api/packages/core/releases/1.0.0", key=reader.key).status == 200


def test_an_image_is_built(reader: Reader) -> None:
    project = reader.project("image", DEPENDENCY)
    secret, pem = reader.folder / "hub_key", reader.folder / "image.pem"
    secret.write_text(reader.key)
    (block,) = [each for each in reader.shown("/setup" + PUBLIC) if "RUN mix local.hex" in each]
    _, add, run = block.replace("\\\n", "").replace("hub.pem", str(pem)).splitlines()
    (address,) = re.findall(r"^ADD (\S+)", add)
    run = run.removeprefix("RUN ").replace("--mount=type=secret,id=hub_key", "")
    machine = reader.machine("image", project)

    reader.paste(
        machine, f"curl -fsSo {pem} {address}", run.replace("/run/secrets/hub_key", str(secret))
    )

    assert reader.key not in (machine.home / ".hex/hex.config").read_text()
    assert (project / "deps/my_package/mix.exs").exists()


def test_rebar3_fetches(reader: Reader) -> None:
    require_rebar3()
    project = reader.folder / "rebar"
    (project / "src").mkdir(parents=True)
    (project / "src/consumer.app.src").write_text(
        '{application,consumer,[{vsn,"0.1.0"},{applications,[kernel,stdlib]}]}.\n'
    )
    blocks = reader.shown("/setup" + PUBLIC)
    (config,) = [each for each in blocks if each.startswith("{hex,")]
    (export,) = [each for each in blocks if each.startswith("export HEX_CDN=")]
    (dependency,) = [each for each in blocks if each.startswith("{deps,")]
    (project / "rebar.config").write_text(
        f"{config}\n{dependency.replace('my_package', 'my_trunk')}\n"
    )
    store_key = [
        f"mkdir -p ~/.config/rebar3 && echo '{each}' > ~/.config/rebar3/hex.config"
        for each in blocks
        if "repo_key" in each
    ]

    reader.paste(reader.machine("rebar", project), *store_key, export, "rebar3 get-deps")

    assert (project / "_build/default/lib/my_trunk").is_dir()


def test_rebar3_does_not_look_up_a_private_name_on_hexpm(reader: Reader) -> None:
    """Without the key, rebar3 falls back to `hexpm`, where anyone can publish that name."""
    require_rebar3()
    project = reader.folder / "rebar-private"
    for path, content in rebar3_project("consumer", "0.1.0").items():
        (project / path).parent.mkdir(parents=True, exist_ok=True)
        (project / path).write_bytes(content)
    blocks = reader.shown("/setup?repository=acme")
    config = "\n".join(each for each in blocks if each.startswith(("{hex,", "{deps,")))
    (project / "rebar.config").write_text(config.replace("my_package", "ledger") + "\n")
    (export,) = [each for each in blocks if each.startswith("export HEX_CDN=")]

    reader.paste(reader.machine("rebar-private", project), export, "! rebar3 get-deps")
