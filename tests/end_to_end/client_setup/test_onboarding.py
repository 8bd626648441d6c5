"""User journeys on a default hub without SMTP, using only the forms and snippets of its pages."""

from __future__ import annotations

import os
import re
import sys
from pathlib import Path

import pytest
import yaml

from tests.end_to_end.support.clean import Machine
from tests.end_to_end.support.mix import mix_home, write_project
from tests.end_to_end.support.person import Person
from tests.end_to_end.support.rebar3_hex import Rebar3Hex
from tests.hexhub.domain.trusted_publishing.example_claims import GITLAB
from tests.programs import require
from tests.support.issuer import issuing_beside
from tests.support.node import PASSWORD
from tests.support.packages import Requirement, mix_project, rebar3_project, tarball
from tests.support.setup_page import block, with_options, without_installation

pytestmark = pytest.mark.subject("setup")


def copy(page, label):
    """The text of the one copy block whose label starts with `label`."""
    return block(page.body.decode(), label)


def create_key(person, name):
    form = person.get("/dashboard/keys")
    page = person.submit(
        form, "/dashboard/keys", name=name, api="write", repositories="on", days="30"
    )
    return copy(page, "New API key")


def with_key(command, key):
    return re.sub(r"\bKEY\b", key, command)


def write_files(directory, files):
    for name, content in files.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_bytes(content)
    return directory


@pytest.fixture(scope="module")
def admin(node, mara):
    node.create_organization("acme", admin="mara")
    node.must_publish(tarball("ledger", "1.0.0", mix_project("ledger", "1.0.0")), mara, "acme")
    person = Person(node)
    person.sign_in("mara", PASSWORD)
    return person


@pytest.fixture
def machine(outside, tmp_path):
    """Creates a clean machine without access to hex.pm."""
    offline = {"MIX_HOME": mix_home(), **outside.environment}
    return lambda project, **variables: Machine(tmp_path / "home", project, offline | variables)


@pytest.fixture
def private_release(node, mara):
    """Returns a release of the organization, after checking that it is not public."""

    def fetch(name):
        assert node.request("GET", f"/api/packages/{name}").status == 404
        response = node.request("GET", f"/api/repos/acme/packages/{name}/releases/1.0.0", key=mara)
        assert response.status == 200
        return response.json()

    return fetch


@pytest.mark.mix
def test_an_invited_member_publishes_with_mix(node, admin, machine, private_release, tmp_path):
    path = "/orgs/acme/invitations"
    invited = admin.submit(admin.get(path), path, email="nia@example.org", role="write")
    member = Person(node)
    form = member.get(copy(invited, "Invitation link"))
    member.submit(form, "/invitation", username="nia", password=PASSWORD)
    command = copy(member.get("/help/publishing"), "Publish with an API key")

    project = write_project(tmp_path, "billing", "1.0.0")
    machine(project).run(with_key(command, create_key(member, "laptop")))

    release = private_release("billing")
    assert (release["publisher"]["username"], release["has_docs"]) == ("nia", True)


def test_rebar3_fetches_two_private_libraries_with_no_key_in_the_project(
    node, admin, machine, tmp_path
):
    require("rebar3")
    page = admin.submit(admin.get("/setup"), "/setup/key")
    setup = copy(page, "rebar3, Laptop: Run once")
    dependency = copy(page, "rebar3, Laptop, Add a dependency")
    publishing = copy(page, "rebar3, Laptop, Publish a package: Add").splitlines()[-1]

    def sources(name, needs):
        config = f"{publishing}\n{dependency.replace('my_package', needs)}\n"
        files = rebar3_project(name, "1.0.0", [needs], answer=f"{needs}:answer()")
        return files | {"rebar.config": config.encode()}

    plugin = Rebar3Hex(node, create_key(admin, "rebar3"))
    inner = tarball("inner", "1.0.0", rebar3_project("inner", "1.0.0", answer="private"))
    plugin.must_publish("inner", inner, "acme")
    needs = {"inner": Requirement("1.0.0")}
    outer = tarball("outer", "1.0.0", sources("outer", "inner"), requirements=needs)
    plugin.must_publish("outer", outer, "acme")
    project = write_files(tmp_path / "shop", sources("shop", "outer"))
    developer = machine(project)
    developer.run(with_options(setup, "--yes --no-install"))

    developer.run("rebar3 compile")

    call = "erl -noshell -pa _build/default/lib/*/ebin -eval 'io:write(shop:answer()), halt().'"
    assert developer.run(call) == "private"
    (key,) = re.findall(rb"[0-9a-f]{32}", setup.encode())
    assert [
        file for file in project.rglob("*") if file.is_file() and key in file.read_bytes()
    ] == []


@pytest.mark.mix
def test_the_gitlab_job_publishes(node, admin, machine, private_release, tmp_path):
    require("jq")
    label = "mix, CI, GitLab CI: Publish to acme without"
    job = yaml.safe_load(copy(admin.get("/setup"), label))["publish"]
    script = without_installation("\n".join(job["script"]))
    project = write_project(tmp_path, "core", "1.0.0", '[{:ledger, "~> 1.0", repo: "acme"}]')
    with issuing_beside() as issuer:

        def runner(job_id):
            claims = GITLAB | {"jti": job_id}
            tokens = {
                name: issuer.sign(each["aud"], **claims) for name, each in job["id_tokens"].items()
            }
            return machine(project, **tokens)

        node.command("issuer", "add", "gitlab", issuer.url, "--kind", "gitlab")
        rejected = runner("1").try_run(script)
        assert rejected.code != 0
        assert "publisher" in rejected.stderr  # the job log shows the hub's reason

        path = "/orgs/acme/publishers"
        fields = {"package": "core", "issuer": "gitlab", "sources": "acme/core"}
        assert admin.submit(admin.get(path), path, **fields).status == 200
        runner("2").run(script)

    release = private_release("core")
    assert (release["provenance"]["commit"], release["has_docs"]) == (GITLAB["sha"], True)


@pytest.mark.mix
def test_a_ci_job_publishes_with_a_stored_key(admin, machine, private_release, tmp_path):
    page, label = admin.get("/setup"), "mix, CI, {}: Publish to acme with an API key"
    (script,) = yaml.safe_load(copy(page, label.format("GitLab CI")))["publish"]["script"]
    steps = yaml.safe_load(copy(page, label.format("GitHub Actions")))["jobs"]["publish"]["steps"]
    fetch, publish = (step["run"] for step in steps[-2:])
    assert (fetch.replace("mix deps.compile\n", "") + publish).strip() == script
    assert [list(step["env"]) for step in steps[-2:]] == [["HUB_KEY"], ["HUB_PUBLISH_KEY"]]
    reader = copy(admin.submit(page, "/setup/key", preset="fetch", place="ci"), "New API key")
    project = write_project(tmp_path, "stored", "1.0.0", '[{:ledger, "~> 1.0", repo: "acme"}]')

    runner = machine(project, HUB_KEY=reader, HUB_PUBLISH_KEY=create_key(admin, "ci"))
    runner.run(without_installation(script))

    assert private_release("stored")["has_docs"]


def test_gleam_publishes_a_private_package(admin, machine, private_release, tmp_path):
    require("gleam")
    files = {
        "gleam.toml": b'name = "my_package"\nversion = "1.0.0"\ndescription = "A"\nlicences = ["MIT"]\n',
        "README.md": b"A package\n",
        "src/my_package.gleam": b"pub fn answer() -> Int {\n  42\n}\n",
    }
    page = admin.get("/setup")
    library = write_files(tmp_path / "my_package", files)

    key = create_key(admin, "gleam")
    publisher = machine(library, PATH=f"{Path(sys.executable).parent}:{os.environ['PATH']}")
    publisher.run(with_key(copy(page, "Gleam, Laptop, Publish"), key))
    publisher.run(with_key(copy(page, "Gleam, Laptop: Run once"), key))

    assert private_release("my_package")["meta"]["build_tools"] == ["gleam"]
    dependency = copy(admin.get("/packages/acme/my_package"), "gleam.toml")
    consumer = {
        "gleam.toml": f'name = "shop"\nversion = "1.0.0"\n[dependencies]\n{dependency}\n'.encode(),
        "src/shop.gleam": b"import my_package\n\npub fn main() {\n  my_package.answer()\n}\n",
    }
    machine(write_files(tmp_path / "shop", consumer)).run("gleam check")
