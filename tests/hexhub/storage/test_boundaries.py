"""Decisions that only the storage package makes."""

import ast
from functools import cache
from pathlib import Path

import pytest

import hexhub
from hexhub.storage.damage import Damaged
from hexhub.storage.disk.local import LocalStorage
from hexhub.storage.spool import Spool
from tests.hexhub.storage.object_io import put

pytestmark = pytest.mark.extended

SOURCE = Path(hexhub.__file__).parent


@cache
def modules_with(word):
    texts = {path.relative_to(SOURCE).as_posix(): path.read_text() for path in SOURCE.rglob("*.py")}
    return {name: ast.parse(text) for name, text in texts.items() if word in text}


def backend_classes():
    """The classes that store objects, and their subclasses."""
    trees = [ast.parse(path.read_text()) for path in (SOURCE / "storage").rglob("*.py")]
    classes = [node for tree in trees for node in tree.body if isinstance(node, ast.ClassDef)]
    return {
        each.name
        for each in classes
        if "Protocol" not in map(ast.unparse, each.bases)
        and any(name.endswith("Storage") for name in (each.name, *map(ast.unparse, each.bases)))
    }


def test_no_other_package_tests_the_class_of_a_storage():
    backends = backend_classes()
    assert {"LocalStorage", "MemberBucket", "ReplicaCache"} <= backends
    found = [
        f"{name}:{node.lineno}"
        for name, tree in modules_with("hexhub.storage").items()
        if not name.startswith("storage/")
        for node in ast.walk(tree)
        if isinstance(node, ast.Call) and ast.unparse(node.func) == "isinstance"
        if backends & {each.id for each in ast.walk(node.args[1]) if isinstance(each, ast.Name)}
    ]
    assert not found, "use hexhub.storage.backends"


def test_only_the_verified_copy_spools_a_stored_object():
    found = {
        name
        for name, tree in modules_with(".take(").items()
        for node in ast.walk(tree)
        if isinstance(node, ast.Call) and getattr(node.func, "attr", None) == "take"
        if ".chunks(" in ast.unparse(node)
    }
    assert found == {"storage/spool.py"}


@pytest.mark.parametrize("in_memory", [False, True])
async def test_a_file_that_was_corrupted_after_its_verification_is_not_copied(tmp_path, in_memory):
    spool, body = Spool(tmp_path / "spool"), b"intact" * 100
    source, target = LocalStorage(tmp_path / "source"), LocalStorage(tmp_path / "target")
    checksum = await put(source, spool, body)
    blob = await source.open(checksum)
    blob.path.write_bytes(body[::-1])

    with pytest.raises(Damaged):
        await spool.copy_verified(blob, checksum, target.put, in_memory=in_memory)

    assert [each async for each in target.names()] == []
    await source.close()
    await target.close()
