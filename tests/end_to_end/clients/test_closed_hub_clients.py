"""With ANONYMOUS_READ=false, later commands on a configured machine send nothing to hex.pm."""

import pytest

from hexhub.snippets import Target, ci_workflows, render
from tests.end_to_end.support import hex_clients
from tests.end_to_end.support.blocking_proxy import blocking_proxy
from tests.end_to_end.support.ci_claims import JOB
from tests.end_to_end.support.clean import Machine
from tests.end_to_end.support.mix import write_project
from tests.support import setup_page
from tests.support.issuer import issuing_beside
from tests.support.node import RunningNode
from tests.support.packages import mix_project, tarball

pytestmark = pytest.mark.subject("clients")

PUBLIC, PRIVATE = '{:moss, "~> 1.0"}', '{:vault, "~> 1.0", organization: "acme"}'


@pytest.fixture(scope="module")
def hub(tmp_path_factory):
    node = RunningNode(tmp_path_factory.mktemp("hub"), {"ANONYMOUS_READ": "false"})
    yield node
    node.stop()


@pytest.fixture(scope="module")
def target(hub):
    hub.create_user("mara")
    hub.create_organization("acme", admin="mara")
    key = hub.create_key("mara", "api", "repositories")
    for name, repository in (("moss", None), ("vault", "acme")):
        hub.must_publish(tarball(name, "1.0.0", mix_project(name, "1.0.0")), key, repository)
    return Target(hub.url, "acme", hub.fingerprint(), anonymous_read=False, read_key=key)


@pytest.fixture
def machine(tmp_path):
    """Return a function that creates a machine. Fails if a request could leak anything."""
    with blocking_proxy(tmp_path) as outside:

        def create(client, *dependencies):
            project = write_project(tmp_path, "core", "0.1.0", f"[{', '.join(dependencies)}]")
            variables = hex_clients.require(client).environment | outside.environment
            return Machine(tmp_path / "home", project, variables)

        yield create
        assert outside.possible_leaks() == []


def shown(name, target):
    return setup_page.without_installation(render(name, target))


def test_a_key_stored_by_an_old_hex_works_after_an_upgrade(target, machine):
    developer = machine("oldest", PUBLIC)
    developer.run(setup_page.with_options(shown("mix-laptop", target), "--yes"))
    developer.run("mix hex.repo add other https://other.example.com")  # rewrites every entry

    developer.environment |= hex_clients.require("current").environment
    developer.run("mix deps.get")


def test_later_docker_steps_request_private_packages_only_from_the_hub(target, machine, tmp_path):
    image = machine("current", PUBLIC, PRIVATE)
    (tmp_path / "secret").write_text(target.read_key)
    later = "\nRUN mix compile\nRUN mix deps.get || true"
    for step in setup_page.docker_steps(shown("mix-docker", target) + later, tmp_path / "secret"):
        image.run(step)
        image.run(f"! grep -rE '{target.read_key}|access_token' --exclude=hexhub-setup ~")


def test_a_trusted_job_fetches_organization_dependencies_with_its_key(hub, target, machine):
    job = machine("current", PUBLIC, PRIVATE)
    fetch = shown("mix-ci", target)
    with issuing_beside() as issuer:
        hub.command("issuer", "add", "ci", issuer.url, "--kind", "github")
        claim = ("--claim", "repository=acme/core")
        hub.command("publisher", "add", "acme/core", "--issuer", "ci", *claim)
        job.environment["HUB_TOKEN"] = issuer.sign(hub.url, jti="job", **JOB)
        job.run(
            f"{ci_workflows.token_exchange(target)}\nexport HEX_API_KEY HUB_KEY=$HEX_API_KEY\n{fetch}"
        )
