"""The provider examples in docs/sso.md are valid settings."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from hexhub.config import load
from hexhub.node.wiring.components import provider_settings
from tests.support.node import ROOT

PAGE = (ROOT / "docs/sso.md").read_text("utf-8")
BLOCKS = dict(re.findall(r"^### ([^\n]+)\n\n```toml\n(.+?)```$", PAGE, flags=re.M | re.S))


def test_the_sso_page_has_an_example_for_each_provider():
    assert list(BLOCKS) == ["Keycloak", "Entra ID", "Okta", "Google", "GitLab"]


@pytest.mark.parametrize("name", BLOCKS)
def test_the_example_configures_the_provider(tmp_path: Path, name: str):
    secret, file = tmp_path / "oidc", tmp_path / "hexhub.toml"
    secret.write_text("secret\n")
    assert BLOCKS[name].count("\n") == {"Entra ID": 5, "Keycloak": 4}.get(name, 5)
    file.write_text(BLOCKS[name].replace("/run/secrets/oidc", str(secret)))
    found = provider_settings(load({}, checkout=tmp_path, file=file))
    assert found is not None
    assert found.client_secret == "secret"
    assert found.issuer.startswith("https://")
    assert found.scim_claim == ("oid" if name == "Entra ID" else "sub")
