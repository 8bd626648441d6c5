"""Settings for tests of doctor checks."""

from __future__ import annotations

from pathlib import Path

from hexhub.config import Config, load


def settings(folder: Path, **environ: str) -> Config:
    return load({"UPSTREAM_ENABLED": "false"} | environ, checkout=folder)
