"""The setup page's workflow publishes with real mix and no stored secret."""

from __future__ import annotations

import json

import pytest
import yaml

from hexhub.snippets import Target, render
from tests.end_to_end.support.ci_claims import JOB
from tests.end_to_end.support.clean import Machine
from tests.end_to_end.support.mix import mix_home, write_project
from tests.programs import require
from tests.support.issuer import issuing_beside
from tests.support.packages import mix_project, tarball
from tests.support.setup_page import without_installation

pytestmark = [pytest.mark.subject("clients", "application"), pytest.mark.mix]


@pytest.fixture(autouse=True)
def _programs():
    for program in ("curl", "jq"):
        require(program)


def test_a_package_with_a_private_dependency_is_published_with_its_docs(
    node, mara, outside, tmp_path
):
    node.create_organization("acme", admin="mara")
    node.must_publish(tarball("ledger", "1.0.0", mix_project("ledger", "1.0.0")), mara, "acme")
    dependency = '[{:ledger, "~> 1.0", repo: "acme"}]'
    project = write_project(tmp_path, "core", "1.0.0", dependency)
    with issuing_beside() as issuer:
        issuer.claims = JOB
        node.command("issuer", "add", "ci", issuer.url, "--kind", "github")
        assert "is reachable and has 1 key" in node.command("issuer", "test", "ci")
        node.command(
            *("publisher", "add", "acme/core", "--issuer", "ci", "--claim", "repository=acme/core"),
            *("--workflow", "publish.yml", "--environment", "release"),
        )
        variables = {
            "MIX_HOME": mix_home(),
            **outside.environment,  # mix looks for a newer Hex
            "ACTIONS_ID_TOKEN_REQUEST_URL": f"{issuer.url}/job-token?v=1",
            "ACTIONS_ID_TOKEN_REQUEST_TOKEN": "of this job",
        }
        workflow = yaml.safe_load(
            render("github-trusted", Target(node.url, "acme", node.fingerprint()))
        )
        *_, step = workflow["jobs"]["publish"]["steps"]
        Machine(tmp_path / "home", project, variables).run(without_installation(step["run"]))

    release = node.request("GET", "/api/repos/acme/packages/core/releases/1.0.0", key=mara).json()
    assert release["has_docs"]
    assert release["provenance"]["commit"] == "3f2c1a9e5b"

    reader = node.create_key("mara", "api", "repositories", name="reader")
    file = tmp_path / "core.tar"
    file.write_bytes(node.request("GET", "/repos/acme/tarballs/core-1.0.0.tar", key=reader).body)
    node.environment["HEX_API_KEY"] = reader
    verify = ("verify", str(file), "--hub", node.url, "--organization", "acme", "--json")
    result = json.loads(node.command(*verify, "--fingerprint", node.fingerprint()))
    assert result["built_from"].endswith("at 3f2c1a9e5b")
    file.write_bytes(tarball("core", "1.0.0", mix_project("core", "1.0.0")))
    changed = node.try_command(*verify)
    assert changed.code == 1
    assert "with this file's checksum" in changed.stderr


def test_a_job_publishes_a_public_package_without_api_read_access(node, mara, outside, tmp_path):
    node.must_publish(tarball("acorn", "1.0.0", mix_project("acorn", "1.0.0")), mara)
    with issuing_beside() as issuer:
        node.command("issuer", "add", "public", issuer.url, "--kind", "github")
        node.command(
            "publisher", "add", "acorn", "--issuer", "public", "--claim", "repository=acme/core"
        )
        variables = {
            "MIX_HOME": mix_home(),
            "HEX_API_URL": f"{node.url}/api",
            "JWT": issuer.sign(node.url, **JOB),
        }
        project = write_project(tmp_path, "acorn", "1.1.0", "[]")
        Machine(tmp_path / "home", project, outside.environment | variables).run(
            'HEX_API_KEY=$(curl -fsS -d "jwt=$JWT" $HEX_API_URL/trusted-publishing/token'
            " | jq -re .token) mix hex.publish --yes"
        )
    release = node.request("GET", "/api/packages/acorn/releases/1.1.0").json()
    assert (release["has_docs"], release["provenance"]["kind"]) == (True, "ci")
