"""Only one module interprets the permissions of keys and tokens."""

from __future__ import annotations

import ast
from pathlib import Path

import hexhub

SOURCE = Path(hexhub.__file__).parent
CARRIED = {"permissions", "scopes", "granted", "credential"}
"""Fields of keys, tokens and actors that say what was given to a credential."""
OWNERS = {"key", "token", "row", "actor", "credential", "given"}
"""How variables with such a field are called here."""

ELSEWHERE = {
    "schema/publisher_migration.py": "stores what the key of an earlier release could grant",
    "domain/auth/authorization_codes.py": "hands on what a person agreed to",
    "domain/auth/device_codes.py": "hands on what a person agreed to",
    "domain/core/audit_params.py": "writes them down",
    "domain/accounts/effective_credentials.py": "takes from them when a membership ends",
    "domain/accounts/job_publishers.py": "reduces them when a publisher is deleted",
    "domain/auth/principals.py": "limits a job to those it was issued",
    "domain/lifecycle/access_review.py": "reports them",
    "domain/catalog/download_history_search.py": "refuses every key and token",
    "domain/core/audit.py": "records a credential's identity",
    "domain/core/credential_sources.py": "derives that identity",
    "domain/auth/keys.py": "changes them",
    "domain/accounts/organization_keys.py": "notes what older keys lack",
    "domain/accounts/scopes.py": "makes a token's from a key's",
    "domain/auth/tokens.py": "makes new tokens from old ones",
    "schema/url_key_findings.py": "recognizes badge and feed keys in a migration",
    "sites/api/auth.py": "tells a password from a key: only keys are tested there",
    "sites/api/oauth.py": "tells a client the scope of its new token",
    "sites/api/render.py": "shows them",
    "sites/api/deprecations.py": "tells a password from a key, to say what replaces it",
    "sites/api/testing.py": "hands on what a test asks for",
    "sites/operator/accounts/accounts.py": "shows them",
    "sites/web/admin/keys.py": "shows them",
    "sites/web/sign_in/device.py": "shows what a client asks for",
    "sites/web/orgs/organization.py": "shows them",
}
"""Files that look at them for another reason than to decide what may be done."""


def _reads_permissions(path: Path) -> bool:
    text = path.read_text()
    if not any(f".{field}" in text for field in CARRIED):
        return False
    for node in ast.walk(ast.parse(text)):
        if isinstance(node, ast.Attribute) and node.attr in CARRIED:
            owner = node.value
            name = owner.attr if isinstance(owner, ast.Attribute) else getattr(owner, "id", "")
            if name in OWNERS:
                return True
    return False


def test_only_the_permissions_module_inspects_credential_permissions() -> None:
    found = {
        str(path.relative_to(SOURCE)) for path in SOURCE.rglob("*.py") if _reads_permissions(path)
    }
    assert "domain/accounts/permissions.py" in found
    assert found - {"domain/accounts/permissions.py"} - set(ELSEWHERE) == set(), (
        "ask permissions.allows"
    )
