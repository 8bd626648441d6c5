"""mDNS discovery on the local network. The only module that imports zeroconf."""

from __future__ import annotations

import asyncio
import hashlib
import ipaddress
import logging
import time
from typing import Any

from zeroconf import Error, InterfaceChoice, ServiceStateChange, Zeroconf
from zeroconf.asyncio import AsyncServiceBrowser, AsyncServiceInfo, AsyncZeroconf

from cluster.discovery import PEERS_MAX, Peer, is_host, is_loopback, is_name

log = logging.getLogger(__name__)

QUERY_SECONDS = 1.5
POLL_SECONDS = 0.1


class Mdns:
    """Nodes that announce the same `service`, such as `_store._tcp.local.`, this one included.

    A node with a loopback address announces itself on the loopback only: others could not reach it.
    """

    def __init__(self, service: str, zeroconf: AsyncZeroconf) -> None:
        self._service = service
        self._zeroconf = zeroconf
        self._found: dict[str, None] = {}
        self._browser = AsyncServiceBrowser(zeroconf.zeroconf, service, handlers=[self._changed])

    @classmethod
    async def open(cls, service: str, address: str, me: Peer | None = None) -> Mdns:
        """Listen at `address` and announce `me`. Raises OSError where there is no multicast."""
        zeroconf = AsyncZeroconf(interfaces=_interfaces(address))
        try:
            found = cls(service, zeroconf)
            if me is not None:
                await (await zeroconf.async_register_service(_service_info(service, me)))
        except Error as error:
            await zeroconf.async_close()
            raise OSError(f"cannot announce {me}: {error}") from error
        except BaseException:
            await zeroconf.async_close()
            raise
        return found

    async def peers(self) -> list[Peer]:
        """Resolve the announced mDNS services and return their peers, sorted."""
        infos = [AsyncServiceInfo(self._service, name) for name in list(self._found)]
        answers = await asyncio.gather(*(self._query(info) for info in infos))
        return sorted({peer for peer in answers if peer is not None})

    async def find(self, name: str, wait_s: float = QUERY_SECONDS) -> list[Peer]:
        """All nodes of this name; waits up to `wait_s` seconds for the first."""
        deadline = time.monotonic() + wait_s
        while True:
            found = [peer for peer in await self.peers() if peer.name == name]
            if found or time.monotonic() > deadline:
                return found
            await asyncio.sleep(POLL_SECONDS)

    async def close(self) -> None:
        """Stop browsing and withdraw this node's mDNS announcement."""
        await self._browser.async_cancel()
        await self._zeroconf.async_unregister_all_services()
        await self._zeroconf.async_close()

    def _changed(
        self, zeroconf: Zeroconf, service_type: str, name: str, state_change: ServiceStateChange
    ) -> None:
        if state_change is ServiceStateChange.Removed:
            self._found.pop(name, None)
        elif len(self._found) < PEERS_MAX:
            self._found[name] = None

    async def _query(self, info: AsyncServiceInfo) -> Peer | None:
        try:
            if not await info.async_request(self._zeroconf.zeroconf, QUERY_SECONDS * 1000):
                return None
            return _peer(info)
        except (Error, OSError) as error:
            log.debug("no mDNS answer for %s: %s", info.name, error)
            return None


def _interfaces(address: str) -> Any:
    """The interfaces to listen on: one address, or all for a name or a wildcard."""
    if is_loopback(address):
        return ["127.0.0.1" if address == "localhost" else address]
    try:
        one = ipaddress.ip_address(address)
    except ValueError:
        return InterfaceChoice.All
    return InterfaceChoice.All if one.is_unspecified else [address]


def _service_info(service: str, me: Peer) -> AsyncServiceInfo:
    """Build the announcement. Its instance name is a hash, because node names may collide."""
    digest = hashlib.sha256(str(me).encode()).hexdigest()[:16]
    try:
        addresses = [str(ipaddress.ip_address(me.host))]
    except ValueError:
        addresses = []
    return AsyncServiceInfo(
        service,
        f"{digest}.{service}",
        port=me.port,
        parsed_addresses=addresses,
        properties={"name": me.name, "host": me.host},
        server=f"{digest}.local.",
    )


def _peer(info: AsyncServiceInfo) -> Peer | None:
    """The peer that an announcement describes; None when it cannot be read."""
    properties = info.decoded_properties
    name, host = properties.get("name") or "", properties.get("host") or ""
    if not (is_name(name) and is_host(host) and info.port):
        return None
    return Peer(name, host.lower(), info.port)
