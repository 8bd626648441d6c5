"""Lets a command about the whole hub use any member of the only cluster on this machine."""

from __future__ import annotations

from dataclasses import replace
from http.client import HTTPException
from typing import Any

from hexhub.cli.common.local_node import LocalNode
from hexhub.local import control_socket

QUERY_S = 5.0

_SUBCOMMANDS = {
    "": "apply doctor downloads export public-key status",
    "advisory": "accept accepted import list revoke",
    "audit": "export",
    "client": "create list remove",
    "cluster": "restart-plan status",
    "webhook": "add list log remove resend secret switch test",
    "import": "hub phoenix static",
    "issuer": "add list logins map remove unmap",
    "job": "attach list stop",
    "key": "create grant list revoke",
    "mirror": "add evict export import list show",
    "mirror source": "add evict list remove",
    "network": "block forget list unlimit",
    "announcement": "clear set show",
    "org": "create delete list publishing",
    "org invitation": "list send withdraw",
    "org member": "add list remove role",
    "package": "add-owner allow allowed approve clashes disallow export list move publishing "
    "reject release remove remove-owner reserve reserved scan show staged",
    "policy": "delete list put",
    "publisher": "add list only remove",
    "quota": "list remove set",
    "retention": "keep-all list remove restore run set show",
    "rules": "advisory allow cooldown deny explain list remove retired test",
    "rules license": "allow deny",
    "signing-key": "instructions list rotate",
    "sso": "list map move prune remove scim-token",
    "vendor": "add list public-key remove set",
    "user": "access admin create delete disable enable list password resume sign-out suspend "
    "two-factor-off unlink verify-email",
}
HUB_WIDE = frozenset(
    f"{group} {name}".lstrip() for group, names in _SUBCOMMANDS.items() for name in names.split()
)
"""Commands with the same effect on every member, and reports that name the member they describe.

Any other command needs the node's name.
"""


def any_member(node: LocalNode) -> LocalNode:
    """Resolve an ambiguous selection, if every running node reports the same cluster."""
    if not node.rivals:
        return node
    found = [(each, _read_state(each)) for each in (node, *node.rivals)]
    clusters = {state.get("cluster") for _, state in found}
    # A clone has the cluster ID and the name of its original, and a removed node retains the ID.
    names = {state.get("node") for _, state in found}
    active = [(each, state) for each, state in found if state.get("state") == "active"]
    if len(clusters) > 1 or len(names) < len(found) or not active:
        return node
    # The first name gives stable output, such as the port in a link.
    chosen, _ = min(active, key=lambda each: (not each[1]["quorum"], each[1]["replica"]))
    return replace(chosen, rivals=[], ambiguous_for_reads=False)


def _read_state(node: LocalNode) -> dict[str, Any]:
    try:
        _, state = control_socket.request(node.data_dir, "GET", "/cluster", timeout_s=QUERY_S)
    except (OSError, HTTPException):
        return {}
    return state if isinstance(state, dict) else {}
