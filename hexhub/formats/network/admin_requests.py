"""How operator routes behave behind a load balancer. The hub and the CLI share this table.

A route that is not listed is short, and gives the same result on every node.
"""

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


@dataclass(frozen=True, slots=True)
class Behavior:
    """The scope, duration and retry rule of a route."""

    scope: Scope = Scope.CLUSTER
    job: str = ""
    """The command's name, if the route may outlast a load balancer's timeout."""
    stoppable: bool = False
    """Whether the job can be canceled at any point. A GET always can."""
    idempotent: bool = False
    """Whether the request may be repeated after a lost response. A GET or a job always may."""
    opt_in: bool = False
    """Whether a job also needs RESPOND_ASYNC, because a released version ignored the key here."""


ROUTES = {
    "GET /cluster": Behavior(Scope.NODE_STATE),
    "GET /cluster/safety": Behavior(job="cluster status"),
    "GET /cluster/clocks": Behavior(Scope.NODE_STATE),
    "GET /trust-store": Behavior(Scope.NODE_STATE),
    "POST /cluster/leave": Behavior(Scope.NODE),
    "POST /cluster/drain": Behavior(Scope.NODE, idempotent=True),
    "POST /cluster/undrain": Behavior(Scope.NODE, idempotent=True),
    "POST /cluster/snapshot": Behavior(Scope.NODE, "cluster snapshot"),
    "POST /cluster/members/{name}/remove": Behavior(job="cluster remove"),
    "POST /cluster/members/{name}/promote": Behavior(job="cluster promote"),
    "POST /cluster/members/{name}/demote": Behavior(job="cluster demote"),
    "POST /compact": Behavior(Scope.NODE, "compact"),
    "GET /tables": Behavior(Scope.NODE_STATE),
    "POST /tables/check": Behavior(Scope.NODE_STATE, "tables check", stoppable=True),
    "POST /tables/rebuild": Behavior(Scope.NODE),
    "POST /config/reload": Behavior(Scope.NODE),
    "GET /health/{check}": Behavior(Scope.NODE_STATE),
    "GET /findings": Behavior(Scope.NODE_STATE),
    "GET /whoami": Behavior(Scope.NODE_STATE),
    "GET /tasks": Behavior(Scope.NODE_STATE),
    "GET /storage": Behavior(Scope.NODE_STATE, "storage stats"),
    "GET /storage/status": Behavior(Scope.NODE_STATE),
    "GET /storage/sharing": Behavior(Scope.NODE_STATE),
    "POST /storage/migration/start": Behavior(idempotent=True),
    "POST /storage/claim": Behavior(Scope.STORAGE),
    "POST /storage/sweep": Behavior(Scope.NODE, "storage sweep", stoppable=True),
    "POST /storage/verify": Behavior(Scope.STORAGE, "storage verify", stoppable=True),
    "POST /backup": Behavior(Scope.NODE_STATE),
    "GET /backups": Behavior(Scope.NODE_STATE, "backup list"),
    "POST /backups": Behavior(Scope.BACKUPS, "backup run", stoppable=True),
    "POST /backups/claim": Behavior(idempotent=True),
    "GET /secret/status": Behavior(Scope.NODE_STATE, "secret status"),
    "POST /secret/repair": Behavior(job="secret repair"),
    "GET /setup": Behavior(job="export"),
    "PUT /setup": Behavior(job="apply"),
    "GET /setup/file": Behavior(Scope.NODE_STATE),
    "GET /audit": Behavior(job="audit export"),
    "GET /packages": Behavior(job="package list"),
    # An export stays on one node, because a lagging one could report a new release as removed.
    "POST /package-export": Behavior(Scope.NODE_STATE, idempotent=True),
    "POST /package-export/lock": Behavior(Scope.NODE_STATE, idempotent=True),
    "GET /package-export/releases": Behavior(Scope.NODE_STATE),
    "GET /package-export/object": Behavior(Scope.NODE_STATE),
    "POST /package-export/entry": Behavior(Scope.NODE_STATE, idempotent=True),
    "POST /package-export/facts": Behavior(Scope.NODE_STATE, idempotent=True),
    "POST /package-export/lists": Behavior(Scope.NODE_STATE, idempotent=True),
    "GET /retention/{repository}": Behavior(job="retention show"),
    "PUT /retention/{repository}": Behavior(job="retention set"),
    "POST /retention/{repository}/run": Behavior(job="retention run", stoppable=True),
    "POST /repos/{repository}/packages/{name}/move": Behavior(job="package move", opt_in=True),
    "POST /repos/{repository}/packages/{name}/remove": Behavior(job="package remove", opt_in=True),
    "POST /orgs/{organization}/remove": Behavior(job="org delete"),
    "POST /secrets/scan": Behavior(idempotent=True),  # starts its own job, with the same key
    "POST /jobs/{id}/stop": Behavior(idempotent=True),
    "POST /import/release": Behavior(idempotent=True),
    "POST /import/facts": Behavior(idempotent=True),
    "POST /import/retirement/remove": Behavior(idempotent=True),
    "POST /import/advisories": Behavior(idempotent=True),
    "POST /import/docs": Behavior(idempotent=True),
    "POST /import/owner": Behavior(idempotent=True),
    "POST /import/owner/remove": Behavior(idempotent=True),
    "POST /import/dependencies": Behavior(idempotent=True),
    "POST /import/retirement": Behavior(idempotent=True),
    # A node replicates new cache entries in batches, so the next request may miss them elsewhere.
    "GET /mirror/kept": Behavior(Scope.NODE_STATE),
    "GET /mirror/advisories": Behavior(Scope.NODE_STATE),
    "GET /mirror/bytes": Behavior(Scope.NODE_STATE),
    "GET /mirror/stats": Behavior(Scope.NODE_STATE),
    "POST /mirror/bring": Behavior(Scope.NODE_STATE, idempotent=True),
    "POST /mirror/verify": Behavior(Scope.NODE_STATE, idempotent=True),
    "POST /mirror/evict": Behavior(Scope.NODE_STATE),
    "POST /mirror/fetch": Behavior(idempotent=True),
    "POST /mirror/refresh": Behavior(Scope.NODE_STATE, idempotent=True),
    "POST /mirror/removed": Behavior(Scope.NODE_STATE, idempotent=True),
    "GET /mirror/facts": Behavior(Scope.NODE_STATE),
    "POST /mirror/facts": Behavior(Scope.NODE_STATE, idempotent=True),
    "GET /mirror/evicted": Behavior(Scope.NODE_STATE),
    "GET /mirror/trust": Behavior(Scope.NODE_STATE),
    "GET /mirror/rejected": Behavior(Scope.NODE_STATE),
    "POST /mirror/advisories": Behavior(idempotent=True),
    "POST /mirror/resolve": Behavior(idempotent=True),
    "POST /mirror/elixir-docs": Behavior(idempotent=True),
    "POST /mirror/lists": Behavior(idempotent=True),
    "POST /sources": Behavior(idempotent=True),
    "POST /sources/fetch": Behavior(Scope.NODE_STATE, idempotent=True),
    "POST /sources/import": Behavior(idempotent=True),
    "GET /upstreams/{name}/test": Behavior(Scope.NODE_STATE),
    "DELETE /upstreams/{name}": Behavior(job="upstream remove"),
}


def behavior_of(method: str, path: str) -> Behavior:
    """Look up a control socket path or route pattern."""
    given = f"{method} {path.partition('?')[0]}".split("/")
    for route, behavior in ROUTES.items():
        pattern = route.split("/")
        if len(pattern) == len(given) and all(
            expected.startswith("{") or expected == segment
            for expected, segment in zip(pattern, given, strict=True)
        ):
            return behavior
    return Behavior()
