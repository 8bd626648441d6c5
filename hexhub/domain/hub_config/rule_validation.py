"""Validates a hub.yaml rule while the file is read, when its line is still known."""

from __future__ import annotations

from datetime import UTC, datetime

from hexhub.errors import Invalid


def rule_problem(text: str) -> str | None:
    """Return what is wrong with a rule, or None."""
    from hexhub.domain.rules import (
        release_rules,  # loads the schema, which `hexhub --help` must not
    )

    try:
        release_rules.parse_rule(text, datetime.fromtimestamp(0, UTC))
    except Invalid as error:
        return "; ".join(f"{field} {message}" for field, message in error.errors.items())
    return None
