"""Warns about differing settings after a reload or a membership change."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import Any

import click

from hexhub.cli.common.local_node import warn
from hexhub.monitoring.findings.settings import FIXES


def warn_about_differences(
    differences: Iterable[Mapping[str, Any]], changed: Collection[str] = ()
) -> None:
    """Print each difference that is not deliberate, with its remedy.

    A setting that a reload has just `changed` is expected to differ until the last member's reload.
    """
    for each in differences:
        if each["kind"] in ("conflict", "inherited") and each["setting"] in changed:
            click.echo(
                f"note: {each['message']}. Next, change and reload the other members", err=True
            )
        elif fix := FIXES.get(each["kind"]):
            warn(f"{each['message']}: {fix}")


def warn_about_loosened(result: Mapping[str, Any]) -> None:
    """Print the settings that a membership change has loosened."""
    for each in result.get("loosened", ()):
        warn(
            f"this loosens {each['setting']} from {each['before']} to {each['after'] or 'unset'} "
            f"on {', '.join(each['members'])}: set it there, unless this is intended"
        )
