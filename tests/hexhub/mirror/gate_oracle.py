"""Derives the gate's permitted results from the upstream's history and the manual's intervals.

It never reads a hub, so it also detects a wrong result that no correct one preceded.
"""

from datetime import timedelta

from tests.support.hex_upstream import LISTS

GATE_DELAY = timedelta(minutes=1)
CENTRAL_DELAYS = {
    "advisory": timedelta(minutes=2),
    "removed": timedelta(minutes=2),
    "clean": timedelta(minutes=2),
    "retired": timedelta(hours=1),
}
"""How long each change takes to reach the `/repo` of a central hub."""


class GateOracle:
    def __init__(self, upstream):
        self._upstream = upstream
        self._since = {}
        """For each release: its current states, and when each began."""
        self._faulty_at = {}

    def begin(self, release, state):
        """`clean` is the state of a new release, until its first finding."""
        states = self._since.setdefault(release, {})
        states.pop("clean", None)
        if state == "removed":
            states.clear()
        states.setdefault(state, self._upstream.now())

    def withdraw(self, release):
        for state in ("advisory", "retired"):
            self._since[release].pop(state, None)

    def note_faults(self):
        """Record which files the upstream does not serve correctly now."""
        upstream = self._upstream
        paths = [*LISTS, "/packages"] if upstream.outage else [*upstream.stale, *upstream.statuses]
        for path in paths:
            self._faulty_at["lists" if path in LISTS else "entries"] = upstream.now()

    def violations(self, release, found, *, is_branch):
        """Return the release's states that the gate must know by now, and that `found` ignores."""
        self.note_faults()
        ignored = []
        for state, since in self._since[release].items():
            delay = GATE_DELAY + (CENTRAL_DELAYS[state] if is_branch else timedelta())
            start = self._upstream.now() - delay
            faults = {kind for kind, at in self._faulty_at.items() if at >= start}
            if since <= start and not _permits(state, found, faults, is_branch):
                ignored.append(state)
        return ignored


def _permits(state, found, faults, is_branch):
    passes = found <= {"passed", "unknown"}
    if "lists" in faults:
        return True
    if faults:  # the list alone shows that a release exists, and that it has an advisory
        return not {"advisory": passes, "clean": "unknown" in found}.get(state)
    if state == "clean":
        return "unknown" not in found if is_branch else found == {"passed"}
    if state == "removed":
        return "passed" not in found
    return not passes
