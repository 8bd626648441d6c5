"""The location of the operations pages."""

from __future__ import annotations

from tests.support.node import ROOT

DOCS = ROOT / "docs"
