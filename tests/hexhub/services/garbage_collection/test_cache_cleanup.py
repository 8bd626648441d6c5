"""The memory caches release the objects that no row references."""

import hashlib

from hexhub import config
from hexhub.node.background import background_tasks
from tests.hexhub.packages import package


async def test_a_replaced_release_is_evicted_from_memory(hub, mara):
    settings = config.load({"UPSTREAM_ENABLED": "false"}, checkout=hub.folder)
    tasks = {each.name: each for each in background_tasks.configured(hub.hub, settings)}
    await hub.organization("acme", mara)
    archives = [package("core", "1.0.0", text) for text in ("replaced", "current")]
    for archive in archives:
        assert (await mara.publish(archive, repository="acme")).status in (200, 201)
        assert (await mara.get("/repos/acme/tarballs/core-1.0.0.tar")).body == archive
        refs = await mara.get("/git/acme/core.git/info/refs?service=git-upload-pack")
        assert refs.status == 200
    replaced, current = (hashlib.sha256(each).digest() for each in archives)

    # The first run evicts nothing, because the row of a new entry may not be written yet.
    for cached in ({replaced, current}, {current}):
        await tasks["cache_cleanup"].step()
        assert set(hub.hub.files.small_blobs.checksums()) == cached
        assert set(hub.hub.files.git.checksums()) == cached
