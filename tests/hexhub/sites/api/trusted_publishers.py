"""Adds trusted publishers."""

from __future__ import annotations


async def add_publisher(person, name, source="acme/core", status=201, **more):
    repository, _, name = name.partition("/")
    path = f"/api/repos/{repository}/packages/{name}/publishers"
    added = await person.post(path, {"issuer": "ci", "claims": {"repository": source}} | more)
    assert added.status == status, added.body
    return f"{path}/{added.value.get('id')}"
