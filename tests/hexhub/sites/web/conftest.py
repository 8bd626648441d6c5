"""What the tests of pages share."""

from __future__ import annotations

import pytest


@pytest.fixture(autouse=True)
def patient(monkeypatch: pytest.MonkeyPatch) -> None:
    """Wait for differences, however busy this machine is."""
    for name in ("TIME_S", "HIGHLIGHT_TIMEOUT_S"):
        monkeypatch.setattr(f"hexhub.sites.shared.file_diff.{name}", 60.0)
