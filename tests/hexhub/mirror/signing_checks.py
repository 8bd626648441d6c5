"""Helpers for the tests of upstream signing."""

import json
from dataclasses import replace

PINE = "/packages/pine"
TARBALL = "/tarballs/pine-1.0.0.tar"
TLS = {"hexhub_upstream_verify": "tls"}
SETTING = "HEXHUB_UPSTREAM_VERIFY=tls"


async def get(node, path, **headers):
    return await node.hub.nobody.get(path, **{"Accept": "*/*"} | headers)


async def statuses(node, *paths):
    return [(await get(node, path)).status for path in paths]


def reload_tls(node, wants_tls):
    override = node.hub.hub.registry.settings_override
    override.configure(replace(override.effective, wants_tls=wants_tls), 0)


async def marked(node):
    rows = json.loads((await node("mirror", "list", "--json")).out)
    return [f"/{row['path']}" for row in rows if row["tls_only"]]


async def add_upstream(world, node, upstream):
    """Add a named upstream for the organization acme, and return its administrator."""
    mara = await node.hub.user("mara")
    await node.hub.organization("acme", mara)
    options = ("--org", "acme", "--public-key", str(world.folder / "upstream.pem"))
    added = await node("upstream", "add", upstream.name, upstream.url, *options)
    assert added.code == 0, added
    return mara
