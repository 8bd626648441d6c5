"""How operator routes behave behind a load balancer. Each declares that in its `Spec`."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum, auto

NODE_HEADER = "Hexhub-Node"
"""In a request, the member that must handle it. In a response, the member that it describes."""
ENVELOPE_HEADER = "X-HexHub-Envelope"
"""Requests that a list is returned under `result` if the change has warnings or notes."""
KEY_HEADER = "Idempotency-Key"
"""Allows a long request to run as a job. Repeating the request returns the same job."""
PREFER_HEADER, RESPOND_ASYNC = "Prefer", "respond-async"
"""Asks an `opt_in` route for a job (RFC 7240)."""
JOB_HEADER = "Hexhub-Job"
"""Marks a 202 response that describes a job instead of the route's result."""


class Scope(Enum):
    """The part of a cluster that a route reads or changes."""

    CLUSTER = auto()
    NODE_STATE = auto()
    """Any node will do, but the result depends on it, so a command stays on that node."""
    STORAGE = auto()
    """Like NODE if each node has its own object storage, and like NODE_STATE otherwise."""
    BACKUPS = auto()
    """Like STORAGE, for the destination of scheduled backups."""
    NODE = auto()
    """Changes one node, which the caller must name."""


@dataclass(frozen=True)
class Behavior:
    """The scope, duration and retry rule of a route. By default, it is short, and any node will do."""

    scope: Scope = Scope.CLUSTER
    job: str = ""
    """The command's name, if the route may outlast a load balancer's timeout."""
    stoppable: bool = False
    """Whether the job can be canceled at any point. A GET always can."""
    idempotent: bool = False
    """Whether the request may be repeated after a lost response. A GET or a job always may."""
    opt_in: bool = False
    """Whether a job also needs RESPOND_ASYNC, because a released version ignored the key here."""
