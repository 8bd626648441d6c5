"""Packages and lock files for the projects API."""

from __future__ import annotations

import pytest

from hexhub.domain.catalog import advisories
from hexhub.domain.core.audit import OPERATOR
from hexhub.formats.advisories import osv
from tests.hexhub.formats.advisories.osv_records import advisory
from tests.hexhub.hubs import Person, TestHub
from tests.support.locks import mix_lock
from tests.support.packages import Requirement, tarball

PROJECTS = "/api/orgs/acme/projects"
LOCK = f"{PROJECTS}/shop/lock"
FILE = {"src/a.erl": b"-module(a).\n"}


@pytest.fixture
async def mara(hub: TestHub) -> Person:
    """The publisher of `acorn` (1.0.0 has an advisory), `birch`, and acme's private `core`."""
    mara = await hub.user("mara")
    await hub.organization("acme", mara)
    for version in ("1.0.0", "1.1.0", "1.2.0", "2.0.0"):
        assert (await mara.publish(tarball("acorn", version, FILE))).status == 201
    needs = {"acorn": Requirement("~> 1.0")}
    assert (await mara.publish(tarball("birch", "0.3.0", FILE, requirements=needs))).status == 201
    private = tarball("core", "3.0.0", FILE, licenses=["LicenseRef-Acme"])
    assert (await mara.publish(private, repository="acme")).status == 201
    entry = osv.read(advisory())
    await hub.hub.store.transact(advisories.put, OPERATOR, [entry], hub.hub.now())
    return mara


AFFECTED = mix_lock({"acorn": "1.0.0", "birch": ("0.3.0", ["acorn"]), "acme/core": "3.0.0"})
