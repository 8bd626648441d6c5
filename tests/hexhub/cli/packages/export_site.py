"""A hub with packages to export."""

import json
import re
from hashlib import sha256

from hexhub.formats.crypto import signing_key
from hexhub.formats.repository import registry as wire
from hexhub.formats.repository.resource_path import FACTS_FILE
from tests.hexhub.packages import package

CORE = "/api/repos/acme/packages/core/releases"
ADMIN = "/api/admin"


class Site:
    """A hub with the organization acme, and its export directory."""

    def __init__(self, node, mara, folder):
        self.node, self.mara, self.folder = node, mara, folder
        self.acme = folder / "repos/acme"

    @classmethod
    async def create(cls, node, folder):
        mara = await node.hub.user("mara", admin=True, permissions=("api", "repositories", "admin"))
        await node.hub.organization("acme", mara)
        return cls(node, mara, folder)

    async def export(self, *options, code=0):
        output = await self.node("package", "export", str(self.folder), "--json", *options)
        assert output.code == code, output
        return json.loads(output.out) if output.out else output.err

    async def post(self, path, body=None, **more):
        response = await self.mara.post(path, body, **more)
        assert response.status < 300, response.body
        return response

    async def publish(self, body=None):
        await self.post(
            "/api/repos/acme/publish?replace=true", data=body or package("core", "3.0.0")
        )

    async def replace(self):
        await self.publish(package("core", text="replaced"))

    async def remove(self):
        await self.post(f"{ADMIN}/repos/acme/packages/core/remove", {"reason": "Leaked a key"})

    async def block(self):
        await self.post(f"{ADMIN}/rules", {"kind": "deny", "pattern": "core", "repository": "acme"})

    async def retire(self):
        await self.post(f"{CORE}/1.0.0/retire", {"reason": "security", "message": "Update"})

    async def rotate(self):
        fingerprint = self.node.hub.hub.keys.registry.public.fingerprint
        await self.post(f"{ADMIN}/signing-keys/rotate", {"replaces": fingerprint})

    def lock(self, content):
        path = self.folder.with_name(f"{sha256(content).hexdigest()}.lock")
        path.write_bytes(content)
        return f"--lock={path}"

    def set_advisory(self, record):
        path = self.acme / FACTS_FILE
        path.write_text(json.dumps(json.loads(path.read_text()) | {"advisories": [record]}))

    def files(self):
        """Return the content of each file, without the time of the export."""
        paths = (each for each in self.folder.glob("repos/**/*") if each.is_file())
        return {
            str(each.relative_to(self.folder)): re.sub(
                rb'"exported_at": "[^"]+"', b"", each.read_bytes()
            )
            for each in paths
        }

    def stored(self, body):
        (path,) = self.node.data_dir.parent.rglob(sha256(body).hexdigest())
        return path

    def releases(self, complete=True):
        """Verify every registry as a client would, and return the listed releases."""
        return {each for path in self.folder.glob("repos/*") for each in verify(path, complete)}


def verify(folder, complete):
    def read(path):
        key = signing_key.load_public_key((folder / "public_key").read_bytes())
        return wire.unseal(path.read_bytes(), key, size_max=1 << 20)

    entries, listed = {}, {}
    for path in folder.glob("packages/*"):
        for each in wire.decode_package(read(path)).releases:
            tarball = folder / f"tarballs/{path.name}-{each.version}.tar"
            assert sha256(tarball.read_bytes()).digest() == each.outer_checksum
            entries[path.name, each.version] = bool(each.retired)
    for path in folder.glob("versions"):
        for each in wire.decode_versions(read(path)).packages:
            for index, version in enumerate(each.versions):
                assert (folder / f"tarballs/{each.name}-{version}.tar").exists()
                listed[each.name, version] = index in each.retired
    if complete:
        assert listed == entries
        assert len(list(folder.glob("tarballs/*.tar"))) == len(listed)
        lists = (wire.decode_names(read(path)) for path in folder.glob("names"))
        assert {each.name for one in lists for each in one.packages} == {name for name, _ in listed}
    return {f"{folder.name}/{name} {version}" for name, version in listed}
