"""Proxy files from `hexhub gen-config` and from the manual."""

from __future__ import annotations

import re

from click.testing import CliRunner

from hexhub.cli import hexhub
from tests.support.node import ROOT


def generated(*arguments: str, **environ: str) -> str:
    result = CliRunner(env={"HEXHUB_URL": "https://hub.example.org", **environ}).invoke(
        hexhub, ["gen-config", *arguments]
    )
    assert result.exit_code == 0, result.output
    return result.stdout


def traefik_blocks():
    """The YAML blocks of the manual's Traefik page."""
    return re.findall(
        r"```yaml\n(.*?)```", (ROOT / "docs/operations/traefik.md").read_text(), re.DOTALL
    )


def proxy_file(program, ports):
    """The generated or documented file of a proxy, for three nodes on the loopback."""
    if program != "traefik":
        nodes = (f"--node=127.0.0.1:{port}" for port in ports)
        return generated(program.removeprefix("newest-"), *nodes)
    text = traefik_blocks()[0].replace("hub.example.com", "127.0.0.1")
    for number, port in enumerate(ports, start=1):
        text = text.replace(f"10.0.0.{number}:4000", f"127.0.0.1:{port}")
    return text
