"""Decides whether clients can download and publish, from the health checks that route them.

Every text here is public: it has only member names and the statuses of `/health`.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import msgspec

DRAINED = "drained"


class Readiness(msgspec.Struct, frozen=True, kw_only=True):
    """Why a member fails each request; empty if it does not. The fields are part of the wire format."""

    download: str = ""
    publish: str = ""


class ServiceState(msgspec.Struct, frozen=True, kw_only=True):
    """None is unknown, which is never a yes. The field names are keys of the cluster status."""

    can_download: bool | None = None
    download_reason: str = "the node does not report it"
    can_publish: bool | None = None
    publish_reason: str = "the node does not report it"

    @classmethod
    def from_status(cls, status: Mapping[str, Any]) -> ServiceState:
        """Parse a cluster status. Missing keys are unknown."""
        return msgspec.convert(status, cls)

    def as_json(self) -> dict[str, Any]:
        return msgspec.structs.asdict(self)

    def answers(self) -> dict[str, tuple[bool | None, str]]:
        """Map each action to its answer and reason."""
        return {
            "download": (self.can_download, self.download_reason),
            "publish": (self.can_publish, self.publish_reason),
        }

    def failing(self) -> list[str]:
        """The actions whose answer is no."""
        return [action for action, (can, _) in self.answers().items() if can is False]

    def describe(self) -> str:
        """State both answers in one line."""
        if self.can_download and self.can_publish:
            return "Clients can download and publish."
        forms = {
            True: "Clients can {}.",
            False: "Clients cannot {} ({}).",
            None: "It is unknown whether clients can {} ({}).",
        }
        return " ".join(forms[can].format(act, why) for act, (can, why) in self.answers().items())


def decide(
    members: Mapping[str, Readiness | None],
    *,
    has_quorum: bool,
    writers: int = 0,
    writers_min: int = 0,
) -> ServiceState:
    """Evaluate the reachable members, with None for one that has no current result.

    A publish needs `writers_min` voters that can store it, whichever member receives it.
    """
    download = _find_passing({name: r.download if r else None for name, r in members.items()})
    publish = _find_passing({name: r.publish if r else None for name, r in members.items()})
    if publish[0] is not False and not has_quorum:
        publish = False, "no quorum"
    elif publish[0] is not False and writers < writers_min:
        publish = False, f"voters that can store a release: {writers} of {writers_min} required"
    return ServiceState(
        can_download=download[0],
        download_reason=download[1],
        can_publish=publish[0],
        publish_reason=publish[1],
    )


def _find_passing(reasons: Mapping[str, str | None]) -> tuple[bool | None, str]:
    """A load balancer needs only one member that passes."""
    if "" in reasons.values():
        return True, ""
    names: dict[str, list[str]] = {}
    for name, reason in sorted(reasons.items()):
        names.setdefault(reason or "no result", []).append(name)
    text = "; ".join(f"{', '.join(each)}: {reason}" for reason, each in names.items())
    return None if None in reasons.values() else False, text
