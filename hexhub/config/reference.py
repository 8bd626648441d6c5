"""Generates the tables in docs/configuration.md from the setting declarations."""

from __future__ import annotations

from hexhub.config.settings import Declaration, declared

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

_HEAD = ("| Setting | Default | Description | Applied by |", "|---|---|---|---|")


def reference() -> str:
    """Render one Markdown table per group of settings."""
    lines = [BEGIN, ""]
    for name, about in declared().items():
        if name in GROUPS:
            lines += [f"## {GROUPS[name]}", "", *_HEAD]
        lines.append(_row(name, about))
        following = list(declared())
        place = following.index(name) + 1
        if place < len(following) and following[place] in GROUPS:
            lines.append("")
    return "\n".join(lines) + "\n"


def _row(name: str, about: Declaration) -> str:
    written = about.variable_name(name)
    names = [f"`{written}`", *(f"`{older}` (legacy name)" for older in about.older)]
    if about.secret:
        names.append(f"`{written}_FILE`")
    default = about.default_text or "none"
    unit = f" ({about.unit})" if about.unit else ""
    applied = "reload" if about.live else "restart"
    return f"| {', '.join(names)} | {_cell(default)}{unit} | {_cell(about.meaning)} | {applied} |"


def _cell(text: str) -> str:
    return text.replace("|", "\\|")
