"""The manual's release job publishes only the new libraries of a monorepo, with the real mix."""

from __future__ import annotations

import pytest
import yaml

from hexhub.snippets import Target, render
from tests.end_to_end.support import hex_clients
from tests.end_to_end.support.ci_claims import JOB
from tests.end_to_end.support.clean import Machine, blocks
from tests.end_to_end.support.mix import write_project
from tests.end_to_end.support.setup_lab import replace_in
from tests.programs import require
from tests.support.issuer import issuing_beside
from tests.support.node import ROOT
from tests.support.packages import docs_archive, mix_project, tarball
from tests.support.setup_page import without_installation

pytestmark = [pytest.mark.subject("clients"), pytest.mark.mix, pytest.mark.timeout(600)]

LIBRARIES = [f"billing_{number}" for number in range(15)]
NEW = LIBRARIES[3], LIBRARIES[9]


class Monorepo:
    def __init__(self, node, key, outside, issuer, folder):
        self.node, self.key, self.outside, self.issuer = node, key, outside, issuer
        self.folder, self.runs = folder, 0

    def loops(self, libraries):
        text = (ROOT / "docs/release-jobs.md").read_text()
        found = blocks(text, "## Publish libraries from a monorepo")
        return [
            each.replace("core web", " ".join(libraries)).replace(
                "https://hub.example.com", self.node.url
            )
            for language, each in found
            if language == "sh"
        ]

    def step(self, snippet):
        """The workflow's commands, without its last two lines."""
        workflow = yaml.safe_load(
            render(snippet, Target(self.node.url, "acme", self.node.fingerprint()))
        )
        run = workflow["jobs"]["publish"]["steps"][-1]["run"]
        return without_installation("\n".join(run.splitlines()[:-2])) + "\n"

    def run(self, script, client="current", **variables):
        self.runs += 1
        variables |= {
            **hex_clients.require(client).environment,
            **self.outside.environment,  # mix looks for a newer Hex
            "ACTIONS_ID_TOKEN_REQUEST_URL": f"{self.issuer.url}/job-token?v=1",
            "ACTIONS_ID_TOKEN_REQUEST_TOKEN": "of this job",
        }
        return Machine(self.folder / f"home{self.runs}", self.folder, variables).try_run(script)

    def release(self, libraries, client="current"):
        """The libraries have no dependencies, so the first loop runs for only one of them."""
        loops = self.loops(libraries[:1])[0] + self.loops(libraries)[1]
        return self.run(self.step("github-trusted") + loops, client)

    def stored(self, name, version="1.0.0"):
        paths = f"tarballs/{name}-{version}.tar", f"docs/{name}-{version}.tar.gz"
        found = (self.node.request("GET", f"/repos/acme/{each}", key=self.key) for each in paths)
        return [each.body if each.status == 200 else None for each in found]

    def write(self, *names):
        return [write_project(self.folder / "libs", name, "1.0.0") for name in names]


@pytest.fixture(scope="module")
def issuer(node, mara):
    for program in ("curl", "jq"):
        require(program)
    node.create_organization("acme", admin="mara")
    with issuing_beside() as issuer:
        node.command("issuer", "add", "ci", issuer.url, "--kind", "github")
        terms = ("--claim", "repository=acme/core", "--workflow", "publish.yml")
        node.command("publisher", "add", "acme/billing_*", "--issuer", "ci", *terms)
        yield issuer


@pytest.fixture
def monorepo(node, issuer, outside, tmp_path):
    issuer.claims = JOB
    key = node.create_key("mara", "api", "repositories", name=tmp_path.name)
    return Monorepo(node, key, outside, issuer, tmp_path)


def test_one_publisher_releases_two_of_fifteen_libraries(node, mara, monorepo):
    monorepo.write(*LIBRARIES, "payroll")
    for name in LIBRARIES:
        node.must_publish(tarball(name, "1.0.0", mix_project(name, "1.0.0")), mara, "acme")
        path = f"/api/repos/acme/packages/{name}/releases/1.0.0/docs"
        body = docs_archive({"index.html": b"released"})
        assert node.request("POST", path, key=mara, body=body).status == 201
    for name in NEW:
        replace_in(monorepo.folder / f"libs/{name}/mix.exs", 'version: "1.0.0"', 'version: "1.1.0"')
    old = [monorepo.stored(name) for name in LIBRARIES]

    done = monorepo.release(LIBRARIES)
    assert (done.code, done.text.count("Skipped")) == (0, 13), done.text
    new = [monorepo.stored(name, "1.1.0") for name in NEW]
    assert all(map(all, new))
    for client in ("current", "oldest"):
        done = monorepo.release(LIBRARIES, client)
        assert (done.code, done.text.count("Skipped")) == (0, 15), done.text
    assert [monorepo.stored(name) for name in LIBRARIES] == old
    assert [monorepo.stored(name, "1.1.0") for name in NEW] == new

    refused = monorepo.release(["payroll"])
    assert (refused.code, "not authorized" in refused.text) == (1, True), refused.text
    monorepo.issuer.claims = JOB | {"repository": "acme/other"}
    refused = monorepo.release(NEW)
    assert (bool(refused.code), "no publisher for acme/other" in refused.text) == (True, True)


def test_a_retry_completes_the_docs_and_a_failed_lookup_fails(node, monorepo):
    (project,) = monorepo.write("core")
    key = node.command(
        "key", "create", "release", "--org", "acme", "--preset", "publish-only"
    ).strip()
    _, loop = monorepo.loops(["core"])
    page = "<p>core 1.0.0</p>"
    replace_in(project / "mix.exs", page, '#{System.get_env("HEX_API_KEY")}')
    failed = monorepo.run(loop, HUB_PUBLISH_KEY=key)  # the hub refuses docs with an active key
    assert (failed.code, "has no docs: retry" in failed.text) == (1, True), failed.text
    package, docs = monorepo.stored("core")
    assert (bool(package), docs) == (True, None)

    replace_in(project / "mix.exs", '#{System.get_env("HEX_API_KEY")}', page)
    done = monorepo.run(loop, HUB_PUBLISH_KEY=key)
    assert done.code == 0, done.text
    assert monorepo.stored("core")[0] == package
    assert monorepo.stored("core")[1]
    failed = monorepo.run(loop, HUB_PUBLISH_KEY="revoked")
    assert (failed.code, "failed: 401" in failed.text) == (1, True), failed.text


def test_another_hex_version_repeats_a_workload_identity_release(node, mara, monorepo):
    monorepo.write("billing_api", "payroll")
    publish = "cd libs/{} && mix hex.publish --organization acme --yes"
    job = monorepo.step("github-workload") + publish
    audience = {"HEX_WORKLOAD_IDENTITY_AUDIENCE": node.url}
    done = monorepo.run(job.format("billing_api"), **audience)
    assert (done.code, "Workload Identity" in done.text) == (0, True), done.text
    package, docs = monorepo.stored("billing_api")
    assert docs
    assert b"build_env" in package
    refused = monorepo.run(job.format("payroll"), **audience)
    assert (refused.code, "to publish acme/payroll" in refused.text) == (1, True), refused.text

    variables = {"HEX_API_URL": f"{node.url}/api", "HEX_API_KEY": mara}
    done = monorepo.run(publish.format("billing_api"), "oldest", **variables)
    assert done.code == 0, done.text
    assert monorepo.stored("billing_api")[0] == package


def test_the_loop_requires_staged_docs_and_leaves_a_pending_review_alone(node, monorepo):
    node.create_organization("beta", admin="mara")
    node.command("org", "publishing", "beta", "--approvals", "1")
    (project,) = monorepo.write("core")
    loop = monorepo.loops(["core"])[1].replace("organization=acme", "organization=beta")
    page, secret = "<p>core 1.0.0</p>", '#{System.get_env("HEX_API_KEY")}'
    replace_in(project / "mix.exs", page, secret)
    failed = monorepo.run(loop, HUB_PUBLISH_KEY=monorepo.key)
    assert (failed.code, "has no docs: retry" in failed.text) == (1, True), failed.text

    replace_in(project / "mix.exs", secret, page)
    done = monorepo.run(loop, HUB_PUBLISH_KEY=monorepo.key)
    assert done.code == 0, done.text
    staged = node.request("GET", "/api/repos/beta/staged", key=monorepo.key).body
    assert b"core" in staged
    replace_in(project / "mix.exs", page, "<p>another build</p>")
    done = monorepo.run(loop, HUB_PUBLISH_KEY=monorepo.key)
    assert (done.code, "Skipped" in done.text) == (0, True), done.text
    assert node.request("GET", "/api/repos/beta/staged", key=monorepo.key).body == staged

    node.command("package", "reject", "beta/core", "1.0.0", "--reason", "Broken")
    done = monorepo.run(loop, HUB_PUBLISH_KEY=monorepo.key)
    assert (done.code, "it was rejected" in done.text) == (0, True), done.text
    assert node.request("GET", "/api/repos/beta/staged", key=monorepo.key).body == b"[]"
