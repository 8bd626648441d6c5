"""The current Hex renews a rejected token, and explains a revoked session or a refused job."""

import re

import pytest

from tests.end_to_end.support import hex_clients
from tests.end_to_end.support.ci_claims import JOB
from tests.end_to_end.support.device_flow import shown_address
from tests.end_to_end.support.mix import Mix, write_project
from tests.end_to_end.support.person import Person
from tests.support.issuer import issuing_beside
from tests.support.node import PASSWORD
from tests.support.packages import mix_project, tarball

pytestmark = pytest.mark.subject("clients")


@pytest.fixture(scope="module", autouse=True)
def vault(node, mara):
    node.create_organization("acme", admin="mara")
    node.must_publish(tarball("vault", "1.0.0", mix_project("vault", "1.0.0")), mara, "acme")


@pytest.fixture
def project(tmp_path):
    return write_project(tmp_path, "app", "0.1.0", '[{:vault, "~> 1.0", organization: "acme"}]')


@pytest.fixture
def mix(node, project, tmp_path):
    mix = Mix(tmp_path / "home", hex_clients.require("current").environment)
    (project / "hub.pem").write_text(node.public_key())
    mix.run(project, "hex.config", "api_url", f"{node.url}/api")
    mix.run(
        project, "hex.repo", "set", "hexpm", "--url", f"{node.url}/repo", "--public-key", "hub.pem"
    )
    return mix


def test_a_rejected_token_is_renewed_until_its_session_is_revoked(node, mix, project):
    browser = Person(node)
    browser.sign_in("mara", PASSWORD)
    with mix.start(project, "hex.user", "auth") as process:
        consent = browser.get(shown_address(process))
        browser.submit(consent, "/oauth/device/authorize", decision="approve")
        process.communicate(timeout=120)
    config = mix.hex_home / "hex.config"
    config.write_text(re.sub(r'(access_token\W+<<")', r"\1invalid", config.read_text()))

    mix.run(project, "deps.get")
    assert "invalid" not in config.read_text()

    node.operator("POST", "/users/mara/sessions/end")
    assert "mix hex.user auth" in mix.try_run(project, "deps.update", "vault").text


def test_a_refused_job_prints_the_reason(node, mix, project):
    with issuing_beside() as issuer:
        issuer.claims = JOB
        node.command("issuer", "add", "ci", issuer.url, "--kind", "github")
        variables = {
            "ACTIONS_ID_TOKEN_REQUEST_URL": f"{issuer.url}/job-token?v=1",
            "ACTIONS_ID_TOKEN_REQUEST_TOKEN": "of this job",
            "HEX_WORKLOAD_IDENTITY_AUDIENCE": node.url,
        }
        refused = mix.extended(variables).try_run(project, "deps.get")
    assert refused.code != 0
    assert "no publisher for acme/core to fetch from acme" in refused.text
