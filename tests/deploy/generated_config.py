"""Runs `hexhub gen-config`."""

from __future__ import annotations

from click.testing import CliRunner

from hexhub.cli import hexhub


def generated(*arguments: str, **environ: str) -> str:
    result = CliRunner(env={"HEXHUB_URL": "https://hub.example.org", **environ}).invoke(
        hexhub, ["gen-config", *arguments]
    )
    assert result.exit_code == 0, result.output
    return result.stdout
