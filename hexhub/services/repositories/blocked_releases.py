"""The reasons, other than rules, for which a registry omits a release."""

from __future__ import annotations

from hexhub.domain.rules.release_rules import Verdict

NOT_CACHED = Verdict(True, why="the mirror is offline and has not cached this release")
DEPENDENCY_NOT_CACHED = Verdict(
    True, why="the mirror is offline and has not cached a dependency of this release"
)
LICENSE_UNAVAILABLE = Verdict(
    True, why="the upstream is unavailable, so the license rules cannot be checked yet"
)
UPSTREAM_PREFERRED = Verdict(True, why="clients receive the upstream package of the same name")
