"""The installed Hex clients. scripts/test_programs.sh provides the oldest and the current one."""

from __future__ import annotations

import os
import re
from dataclasses import dataclass
from pathlib import Path

from tests import programs
from tests.support import matrix

VERSIONS = matrix.cases(["oldest", "current"], routine=["current"])
"""The parameters of a test that depends on the version of Hex or rebar3."""
WITH_EXTRA = [*VERSIONS, *(["extra"] if os.environ.get("EXTRA_MIX_HOME") else [])]
"""Set EXTRA_MIX_HOME to test the client setups with another version as well."""


@dataclass(frozen=True)
class HexClient:
    """A MIX_HOME with a Hex archive. Its `bin`, if any, has the matching `mix`."""

    home: Path

    @property
    def version(self) -> tuple[int, ...]:
        """The major and minor version, or nothing if Hex is not installed."""
        for archive in self.home.glob("archives/hex-*"):
            return tuple(map(int, re.findall(r"\d+", archive.name)[:2]))
        return ()

    @property
    def environment(self) -> dict[str, str]:
        return {"MIX_HOME": str(self.home), "PATH": f"{self.home / 'bin'}:{os.environ['PATH']}"}


def require(name: str) -> HexClient:
    """Return the oldest, current or extra client. Without it, skip the test, or fail it in CI."""
    home = os.environ.get(f"{name.upper()}_MIX_HOME")
    client = HexClient(Path(home or os.devnull))
    if not client.version:
        programs.not_installed(f"the {name} Hex client")
    return client
