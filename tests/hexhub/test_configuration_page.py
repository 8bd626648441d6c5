"""docs/reference/configuration.md matches the declared settings."""

from __future__ import annotations

import re
from pathlib import Path

from hexhub.config import describe, load, reference
from hexhub.config.reference import BEGIN
from tests.support.node import ROOT


def page() -> str:
    return (ROOT / "docs/reference/configuration.md").read_text("utf-8")


def test_the_configuration_page_matches_the_generated_reference() -> None:
    assert page().partition(BEGIN)[1:] == (BEGIN, reference().removeprefix(BEGIN))


def documented_names(text: str) -> list[str]:
    return re.findall(r"^\| `([A-Z0-9_]+)`.* \| .+ \| .+ \|$", text, flags=re.M)


def test_every_setting_is_in_one_table_with_the_prefix(tmp_path: Path) -> None:
    names = [setting.name for setting in describe(load({}, checkout=tmp_path))]
    prefixed = [f"HEXHUB_{name.removeprefix('HEXHUB_')}" for name in names]
    assert sorted(documented_names(page())) == sorted(prefixed)
    assert [name for name in names if f"`{name}`" not in page()] == []


def test_the_production_settings_are_documented_first() -> None:
    first_day = documented_names((ROOT / "docs/operations/production.md").read_text("utf-8"))
    assert len(first_day) == 4
    assert documented_names(page())[:4] == first_day
