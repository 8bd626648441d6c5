"""Helpers for the tests of upstream signing."""

from dataclasses import replace

import msgspec

from hexhub.formats.crypto import chain_keys
from hexhub.formats.repository.key_chain import Roots
from hexhub.mirror.signatures import root_keys, verification
from scripts.signing_chain import ROOTS
from tests.hexhub.mirror.release_checks import settle
from tests.support.source_registry import KEY

PINE = "/packages/pine"
TARBALL = "/tarballs/pine-1.0.0.tar"
FILES = (PINE, f"/repo{PINE}", TARBALL, "/versions")
RSA = {"hexhub_upstream_verify": "rsa"}
NO_KEYS = {"upstream_public_key_file": None, "hexhub_upstream_root_keys_file": None}


def pose_as_hexpm(monkeypatch):
    """Make the mock's keys the built-in ones."""
    roots = Roots({each.id: chain_keys.load(each.der) for each in ROOTS}, 2, 3)
    monkeypatch.setattr(verification, "hexpm_key", KEY.public_key)
    monkeypatch.setattr(root_keys, "of_hexpm", lambda: roots)


async def get(node, path, **headers):
    return await node.hub.nobody.get(path, **{"Accept": "*/*"} | headers)


async def statuses(node, *paths):
    return [(await get(node, path)).status for path in paths]


def reload_mode(node, mode):
    override = node.hub.hub.registry.settings_override
    override.configure(replace(override.effective, verify=mode), 0)


async def unconfirmed(node):
    await settle(node)
    return sorted(f"/{path}" for path in await node.hub.hub.mirror.unconfirmed.signers())


async def run_confirmation(node):
    await node.hub.hub.mirror.signature_retries.run()
    return await unconfirmed(node)


async def rewrite_rows(node, **fields):
    """Change every row, as an earlier release would have written it."""
    await settle(node)
    index = node.hub.hub.mirror.index
    for row in index.all():
        index.put(msgspec.structs.replace(row, signer=None, payload_hash=None, **fields))
    await settle(node)


async def add_upstream(world, node, upstream, *options):
    """Add a named upstream for the organization acme, and return its administrator."""
    mara = await node.hub.user("mara")
    await node.hub.organization("acme", mara)
    options = ("--org", "acme", "--public-key", str(world.folder / "upstream.pem"), *options)
    added = await node("upstream", "add", upstream.name, upstream.url, *options)
    assert added.code == 0, added
    return mara
