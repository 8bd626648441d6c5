"""The JSON Schema of hub.yaml agrees with its parser."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any, get_args

import jsonschema
import pytest
import yaml

from hexhub.domain.accounts import memberships
from hexhub.domain.catalog import publishing_rules
from hexhub.domain.lifecycle import retention
from hexhub.domain.operations import announcements
from hexhub.domain.trusted_publishing import ci_claims
from hexhub.domain.webhooks import webhooks
from hexhub.errors import Malformed
from hexhub.formats.configuration import hub_config_file, hub_config_schema
from tests.hexhub.cli.automation.config_files import WHOLE
from tests.hexhub.hubs import TestHub

ROOT = Path(__file__).resolve().parents[4]
FILE = ROOT / "docs/hub.schema.json"


def matches_schema(text: str) -> bool:
    """Whether an editor finds nothing wrong; YAML 1.2, which they speak, knows `yes` as a text."""
    value = yaml.load(text, Loader=yaml.BaseLoader) if "yes" in text else yaml.safe_load(text)
    return bool(
        jsonschema.Draft202012Validator(json.loads(hub_config_schema.text())).is_valid(value)
    )


async def test_the_served_schema_equals_the_committed_file(hub: TestHub) -> None:
    served = await hub.nobody.get("/api/schema/hub.json")
    command = ".venv/bin/python -c \"from hexhub.formats.configuration import hub_config_schema; print(hub_config_schema.text(), end='')\""
    assert served.body.decode() == FILE.read_text("utf-8"), (
        f"run {command} > {FILE.relative_to(ROOT)}"
    )


@pytest.mark.parametrize(
    "text",
    [
        WHOLE.replace("'yes': write", "tomas: write"),
        "organizations: {acme: }",
        "quota: {bytes: 10G, packages: 5}",
        "rules: deny oak",
        "hooks: {a: {url: 'https://x.example', active: yes}}",
    ],
)
def test_the_schema_accepts_files_that_the_parser_accepts(text: str) -> None:
    hub_config_file.read(text)
    assert matches_schema(text)


@pytest.mark.parametrize(
    "text",
    [
        "rulez: []",
        "quota: {bytes: much}",
        "hooks: {a: {url: {value: secret}}}",
        "issuers: {x: {url: 'https://x.example'}}",
    ],
)
def test_the_schema_rejects_files_that_the_parser_rejects(text: str) -> None:
    with pytest.raises(Malformed):
        hub_config_file.read(text)
    assert not matches_schema(text)


def test_schema_enums_match_the_domain_values() -> None:
    def words(type_: Any) -> tuple[str, ...]:
        return tuple(get_args(type_)[1].extra_json_schema["enum"])

    assert words(hub_config_file.Role) == memberships.ROLES
    assert words(hub_config_file.HookFormat) == webhooks.FORMATS
    assert words(hub_config_file.Releases) == retention.ONLY
    assert words(hub_config_file.SecretScan) == publishing_rules.SECRET_SCANS
    assert words(hub_config_file.IssuerKind) == ci_claims.KINDS
    assert set(words(hub_config_file.Level)) == set(announcements.LEVELS)


def test_the_schema_accepts_sizes_and_durations() -> None:
    assert matches_schema("quota: {bytes: 1.5 GiB}\npackages: {oak: {retention: {keep_days: 2w}}}")
    assert not matches_schema("quota: {bytes: 2w}")
