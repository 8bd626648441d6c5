"""Generates the settings files of `hexhub config init` and `hexhub service install`."""

from __future__ import annotations

import json
from collections.abc import Mapping
from pathlib import Path

from hexhub.config.loading import load
from hexhub.config.reference import GROUPS
from hexhub.config.settings import Declaration, declared, format_value

_HEAD = """\
# HexHub settings. {}
# Environment variables override this file. `hexhub config check` validates it, and
# `hexhub config show` prints the effective values and their sources.
"""


def chosen_settings(values: Mapping[str, str]) -> str:
    """Return a TOML settings file that has only these settings."""
    head = _HEAD.format("Add each on its own line. `hexhub config init -` lists them all.")
    lines = (f"{name} = {json.dumps(text, ensure_ascii=False)}\n" for name, text in values.items())
    return f"{head}\n{''.join(lines)}"


def example() -> str:
    """Return a TOML settings file with every default as a comment."""
    defaults = load({}, checkout=Path("/"))
    lines = [_HEAD.format("To change a setting, uncomment it and edit its value.")]
    for name, about in declared().items():
        if name in GROUPS:
            lines.append(f"\n# {GROUPS[name]}\n")
        lines.append(_lines(name, about, getattr(defaults, name)))
    return "\n".join(lines)


def _lines(name: str, about: Declaration, value: object) -> str:
    unit = f", in {about.unit}" if about.unit else ""
    computed = about.default_text if about.default_text != format_value(value) else ""
    if computed:
        # A computed default has no literal value.
        value = None
    comment = f"# {about.meaning}{unit}." + (f" Default: {computed}." if computed else "")
    if about.secret:
        return f'{comment}\n# {name}_file = "/path/to/secret"\n'
    return f"{comment}\n# {name} = {_value(value)}\n"


def _value(value: object) -> str:
    if isinstance(value, bool | int):
        return format_value(value)
    return json.dumps(format_value(value))
