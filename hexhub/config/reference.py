"""Generates the tables in docs/reference/configuration.md from the setting declarations."""

from __future__ import annotations

from hexhub.config.settings import Declaration, declared
from hexhub.config.sources import PREFIX
from hexhub.formats.configuration.strictness import INHERITED

BEGIN = "<!-- settings: printed by `hexhub config reference` -->"

GROUPS = {
    "hex_test_mode": "Server",
    "data_dir": "Data and secrets",
    "storage_type": "Storage",
    "backup_dir": "Backups",
    "clustering_enabled": "Cluster",
    "registration": "Access and integrations",
    "upstream_enabled": "Upstream mirror",
}
"""The first setting of each group."""

ESSENTIAL = ("url", "behind_proxy", "backup_dir", "anonymous_read")
"""The settings of docs/operations/production.md, which the reference lists first."""

# Declared first only because the defaults of other settings depend on it.
_LISTED_LAST = "hex_test_mode"
_HEAD = ("| Setting | Default | Description | Scope | Applied by |", "|---|---|---|---|---|")


def reference() -> str:
    """Render the essential settings, and then each group's other settings, as Markdown tables."""
    sections = [BEGIN, "## Essential settings", _render_table(list(ESSENTIAL))]
    for title, names in _group_settings().items():
        sections.append(f"## {title}")
        if essential := [f"`{PREFIX}{name.upper()}`" for name in names if name in ESSENTIAL]:
            sections.append(f"See also {' and '.join(essential)} [above](#essential-settings).")
        sections.append(_render_table([name for name in names if name not in ESSENTIAL]))
    return "\n\n".join(sections) + "\n"


def _group_settings() -> dict[str, list[str]]:
    groups: dict[str, list[str]] = {}
    title = ""
    for name in declared():
        title = GROUPS.get(name, title)
        groups.setdefault(title, []).append(name)
    return groups


def _render_table(names: list[str]) -> str:
    ordered = sorted(names, key=lambda name: name == _LISTED_LAST)
    return "\n".join([*_HEAD, *(_render_row(name, declared()[name]) for name in ordered)])


def _render_row(name: str, setting: Declaration) -> str:
    variable = PREFIX + name.upper()
    names = [f"`{variable}`"]
    if setting.bare:
        names.append(f"`{name.upper()}`")
    names += [f"`{older}` (legacy name)" for older in setting.older]
    if setting.secret:
        names.append(f"`{variable}_FILE`")
    default = _escape(setting.default_text or "none")
    unit = f" ({setting.unit})" if setting.unit else ""
    applied = "reload" if setting.live else "restart"
    scope = setting.scope + (", inherited" if setting.variable_name(name) in INHERITED else "")
    return f"| {', '.join(names)} | {default}{unit} | {_escape(setting.meaning)} | {scope} | {applied} |"


def _escape(text: str) -> str:
    return text.replace("|", "\\|")
