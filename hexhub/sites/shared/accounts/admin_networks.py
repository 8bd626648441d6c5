"""Enforces HEXHUB_ADMIN_API and HEXHUB_ADMIN_NETWORKS."""

from __future__ import annotations

from hexhub.errors import Forbidden
from hexhub.formats.network import ip_addresses
from hexhub.http.call import Call

DISABLED = "The admin API is disabled (HEXHUB_ADMIN_API=false). Run the command on a node."
UNKNOWN_CLIENT = (
    "HEXHUB_ADMIN_NETWORKS is set, but a proxy hides the client's IP address. "
    "List the proxy in BEHIND_PROXY, and configure it to send IP addresses in X-Forwarded-For."
)


def require_allowed(call: Call) -> None:
    """Raise Forbidden unless this node accepts administrative API requests from the client."""
    settings = call.hub.access_settings
    if not settings.admin_api:
        raise Forbidden(DISABLED)
    if not settings.admin_networks:
        return
    address = ip_addresses.parse(call.ip)
    if address is None or _proxy_hides_client(call):
        raise Forbidden(UNKNOWN_CLIENT)
    if not ip_addresses.in_networks(address, settings.admin_networks):
        raise Forbidden(
            f"The admin API does not accept requests from {address}. "
            "Connect from a network in HEXHUB_ADMIN_NETWORKS."
        )


def _proxy_hides_client(call: Call) -> bool:
    """Whether `call.ip` may be a proxy's address, which is often inside the allowed networks."""
    headers = call.request.headers
    if not any(name in headers for name in ip_addresses.PROXY_HEADERS):
        return False
    peer = ip_addresses.parse(call.request.remote or "")
    if peer is None or not ip_addresses.in_networks(peer, call.hub.limits.proxies):
        return True
    hops = ",".join(headers.getall("X-Forwarded-For", [])).split(",")
    return len(hops) > ip_addresses.HOPS_MAX or any(
        ip_addresses.parse(hop.strip()) is None for hop in hops
    )
