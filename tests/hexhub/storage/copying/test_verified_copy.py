"""A corrupt object is repaired or reported. It is not copied, nor served once it is known."""

import hashlib
import os
from unittest.mock import Mock

import pytest

from hexhub.formats.crypto.checksum import sha256
from hexhub.storage.backends import layers_of
from hexhub.storage.copying.verified_copy import read_verified
from hexhub.storage.damage import Damaged
from tests.hexhub import hubs
from tests.hexhub.storage.clusters import bucket_settings
from tests.hexhub.storage.decay import decay
from tests.hexhub.storage.maintenance import cache_file, path_of
from tests.hexhub.storage.object_io import read
from tests.hexhub.storage.peer_nodes import storage_nodes

BODY = b"an intact object" * 100
NAME = sha256(BODY)


async def copy(storage, **options):
    return await read_verified(storage, NAME, lambda blob: blob.read(), **options)


@pytest.fixture
async def nodes(tmp_path):
    async with storage_nodes(tmp_path, 2) as nodes:
        await nodes[0].storage.put(nodes[0].spooled(BODY))
        for each in nodes:
            await each.storage.open(NAME)
        yield nodes


async def test_a_copy_repairs_a_decayed_file_from_a_peer(nodes):
    decay(nodes[0].path(NAME))
    assert await copy(nodes[0].storage) == BODY == nodes[0].path(NAME).read_bytes()
    assert (nodes[0].storage.damaged, nodes[0].storage.repaired) == (0, 1)


async def test_without_an_intact_copy_the_object_is_damaged_and_cannot_be_opened(nodes):
    for each in nodes:
        decay(each.path(NAME))
    with pytest.raises(Damaged):
        await copy(nodes[0].storage)
    assert nodes[0].storage.damage.is_corrupt(NAME)
    with pytest.raises(Damaged):
        await nodes[0].storage.open(NAME)


async def test_a_decayed_file_is_not_read_into_memory(nodes):
    decay(nodes[0].path(NAME))
    with pytest.raises(Damaged):
        await nodes[0].read(NAME)
    assert await nodes[0].read(NAME) == BODY


async def test_opening_hashes_a_file_again_only_after_another_program_wrote_it(nodes, monkeypatch):
    local, path = nodes[0].local, nodes[0].path(NAME)
    monkeypatch.setattr(hashlib, "file_digest", Mock(wraps=hashlib.file_digest))
    assert await local.renew(NAME, len(BODY))
    await local.open(NAME)
    assert not hashlib.file_digest.called
    decay(path)
    os.utime(path, (1, 1))
    with pytest.raises(Damaged):
        await local.open(NAME)


async def test_each_layer_of_hybrid_storage_repairs_the_other(tmp_path, s3_server):
    async with hubs.running(tmp_path, **await bucket_settings(s3_server, "hybrid")) as hub:
        storage, bucket = hub.hub.storage, layers_of(hub.hub.storage).bucket
        path = path_of(tmp_path / "data/storage", await cache_file(hub, BODY))
        await storage.open(NAME)
        decay(path)
        assert await copy(storage) == BODY == path.read_bytes()

        await bucket.connection.put_key(bucket._key(NAME), BODY[::-1])
        with pytest.raises(Damaged):
            await copy(bucket)
        with pytest.raises(Damaged):
            await read(bucket, NAME, 0, 10)
        assert await copy(storage, bypass_cache=True) == BODY == await read(bucket, NAME)
        assert storage.damaged == 0
