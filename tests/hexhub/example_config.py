"""Loads settings from a test's environment."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from hexhub.config import Config, load

CHECKOUT = Path("/checkout")


def configured(
    environ: Mapping[str, str] | None = None,
    *,
    file: Path | None = None,
    flags: Mapping[str, str] | None = None,
    checkout: Path = CHECKOUT,
) -> Config:
    return load(environ or {}, checkout=checkout, file=file, flags=flags or {})
