"""A hub with a public upstream, the organization acme, and a vendor that it can add."""

from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

from hexhub.formats.crypto import signing_key
from tests.hexhub.cli.commands import Node, operated
from tests.hexhub.hubs import Person
from tests.hexhub.packages import package
from tests.support.polling import eventually
from tests.support.source_registry import PEM, Registry

LICENSE = "license-3f9a1c"
PRO = package("oban_pro", "1.0.0", "commercial")
ENTRY, TARBALL = "packages/oban_pro", "tarballs/oban_pro-1.0.0.tar"


@dataclass
class World:
    node: Node
    folder: Path
    public: Registry
    vendor: Registry
    url: str
    mara: Person
    """The administrator of acme."""

    @property
    def hub(self):
        return self.node.hub

    @property
    def mirror(self):
        return self.hub.hub.upstreams.mirror("oban")

    async def try_add(self, *more, name="oban", url=None, key=LICENSE, fingerprint=None):
        arguments = ["upstream", "add", name, url or self.url, "--org", "acme", *more]
        if "--public-key" not in more:
            arguments += ["--fingerprint", fingerprint or self.vendor.fingerprint]
        return await self.node(*arguments, *(self.key_file(key) if key else ()))

    async def add(self, *more, **changes):
        output = await self.try_add(*more, **changes)
        assert output.code == 0, output
        return output

    def key_file(self, key):
        (self.folder / "license").write_text(f"{key}\r\n", encoding="utf-8-sig")
        return "--key-file", str(self.folder / "license")

    def remove_lists(self):
        del self.vendor.files["/names"], self.vendor.files["/versions"]

    async def fetch(self, path=TARBALL):
        response = await self.mara.get(f"/upstreams/oban/{path}")
        await eventually(lambda: self.mirror is None or not self.mirror.cache.under_way)
        assert self.mirror is None or await self.mirror.index.flush()
        return response


def vendor_registry(key_file, name="oban", prefix=""):
    vendor = Registry(name, prefix, signing_key.load_private_key(key_file.read_bytes()))
    vendor.secret = LICENSE
    vendor.add(PRO)
    return vendor.build()


@asynccontextmanager
async def with_vendor(folder, key_file, **settings):
    public, vendor = Registry("hexpm"), vendor_registry(key_file)
    public.add(package("jason", "1.0.0"))
    folder.mkdir(exist_ok=True)
    (folder / "public.pem").write_bytes(PEM)
    with public.build().serve() as public_url, vendor.serve() as url:
        defaults = {
            "upstream_enabled": "true",
            "upstream_url": public_url,
            "upstream_public_key_file": str(folder / "public.pem"),
            "upstream_retry_attempts": "0",
            "hexhub_upstream_wait": "30000",
        }
        async with operated(folder, **defaults | settings) as node:
            mara = await node.hub.user("mara")
            await node.hub.organization("acme", mara)
            yield World(node, folder, public, vendor, url, mara)
