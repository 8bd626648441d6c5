"""An organization's rules apply to every route of its packages, and to no other repository."""

from __future__ import annotations

from datetime import timedelta

import pytest

from hexhub.actions.rules import rule_verdicts
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import organization_removal
from hexhub.domain.rules import release_rules
from hexhub.errors import NotFound
from hexhub.schema import PUBLIC
from tests.hexhub.browser import Browser
from tests.hexhub.hubs import Person, TestHub
from tests.hexhub.packages import package
from tests.hexhub.registry import names, registry_package, versions
from tests.hexhub.services.repositories.organization_rules import rule

pytestmark = pytest.mark.extended

BASES = ["", "/repo"]


@pytest.fixture
async def acme(hub: TestHub, mara: Person) -> TestHub:
    """A hub where `acme` has core 1.0.0 and 1.1.0 and ui 1.0.0, and a public core 1.0.0."""
    await hub.organization("acme", mara)
    for name, version in (("core", "1.0.0"), ("core", "1.1.0"), ("ui", "1.0.0")):
        response = await mara.publish(package(name, version), repository="acme")
        assert response.status == 201
    assert (await mara.publish(package("open"))).status == 201
    return hub


async def listed(hub: TestHub, mara: Person, base: str = "") -> dict[str, tuple[str, ...]]:
    found = await versions(hub, repository="acme", reader=mara, base=base)
    return {name: each.versions for name, each in found.items()}


async def of_core(hub: TestHub, mara: Person, base: str = "") -> list[str]:
    found = await registry_package(hub, "core", repository="acme", reader=mara, base=base)
    return [release.version for release in found.releases]


@pytest.mark.parametrize("base", BASES)
async def test_a_refused_release_is_403_and_no_longer_in_the_registry(
    acme: TestHub, mara: Person, base: str
) -> None:
    path = f"{base}/repos/acme/tarballs/core-1.1.0.tar"
    assert (await mara.get(path)).status == 200
    assert await of_core(acme, mara, base) == ["1.0.0", "1.1.0"]
    await rule(acme, "deny", "core", "> 1.0.0")
    for response in (
        await mara.get(path),
        await mara.head(path),
        await mara.get(path, range="bytes=0-9"),
        await mara.get(path, if_none_match="*"),
    ):
        assert response.status == 403
        assert "deny core > 1.0.0" in response.headers["X-Hex-Message"]
    assert (await mara.get(f"{base}/repos/acme/tarballs/core-1.0.0.tar")).status == 200
    assert await of_core(acme, mara, base) == ["1.0.0"]
    assert await listed(acme, mara, base) == {"core": ("1.0.0",), "ui": ("1.0.0",)}


async def test_a_rule_reveals_nothing_to_anonymous_callers(acme: TestHub) -> None:
    await rule(acme, "deny", "*")
    for path in ("packages/core", "tarballs/core-1.0.0.tar", "versions"):
        response = await acme.nobody.get(f"/repos/acme/{path}")
        assert (response.status, "X-Hex-Message" in response.headers) == (404, False)


async def test_a_package_without_a_release_left_is_403_and_in_no_list(
    acme: TestHub, mara: Person
) -> None:
    await rule(acme, "deny", "core")
    response = await mara.get("/repos/acme/packages/core")
    assert (response.status, "deny core" in response.headers["X-Hex-Message"]) == (403, True)
    assert await listed(acme, mara) == {"ui": ("1.0.0",)}
    found = await names(acme, repository="acme", reader=mara)
    assert list(found) == ["ui"]


async def test_a_cooldown_expires_on_every_resource(acme: TestHub, mara: Person) -> None:
    await rule(acme, "cooldown", "core", value="7d")
    assert (await mara.get("/repos/acme/packages/core")).status == 403
    assert await listed(acme, mara) == {"ui": ("1.0.0",)}
    acme.clock.ahead = timedelta(days=7, minutes=1)
    assert await of_core(acme, mara) == ["1.0.0", "1.1.0"]
    assert "core" in await listed(acme, mara)
    assert (await mara.get("/repos/acme/tarballs/core-1.0.0.tar")).status == 200


async def test_a_different_tarball_restarts_the_cooldown(acme, mara):
    await acme.make_mutable("acme")
    await rule(acme, "cooldown", "core", value="7d")
    acme.clock.advance(8 * 86400)
    release, path = (
        "/api/repos/acme/packages/core/releases/1.0.0",
        "/repos/acme/tarballs/core-1.0.0.tar",
    )
    same, inserted_at = (await mara.get(path)).body, (await mara.get(release)).value["inserted_at"]
    changed = package("core", text="changed")
    for days, tarball, status in (
        (0, same, 200),
        (0, changed, 403),
        (6, changed, 403),
        (2, changed, 200),
    ):
        acme.clock.advance(days * 86400)
        assert (await mara.publish(tarball, repository="acme", replace=True)).status == 200
        assert (await mara.get(path)).status == status
        assert ("1.0.0" in await of_core(acme, mara)) == (status == 200)
    assert (await mara.get(release)).value["inserted_at"] == inserted_at


async def test_rules_apply_to_later_publishes_and_retirements(acme: TestHub, mara: Person) -> None:
    await rule(acme, "retired")
    assert await of_core(acme, mara) == ["1.0.0", "1.1.0"]
    retired = await mara.post(
        "/api/repos/acme/packages/core/releases/1.0.0/retire",
        {"reason": "security", "message": "a hole"},
    )
    assert retired.status == 204
    assert await of_core(acme, mara) == ["1.1.0"]
    assert (await mara.get("/repos/acme/tarballs/core-1.0.0.tar")).status == 403
    await rule(acme, "deny", "core", ">= 2.0.0")
    await mara.publish(package("core", "2.0.0"), repository="acme")
    assert await of_core(acme, mara) == ["1.1.0"]


async def test_a_license_blocks_only_its_own_release(acme: TestHub, mara: Person) -> None:
    await mara.publish(package("ui", "1.1.0", licenses=["AGPLv3"]), repository="acme")
    await rule(acme, "licence", value="deny AGPL-*")
    assert (await listed(acme, mara))["ui"] == ("1.0.0",)
    response = await mara.get("/repos/acme/tarballs/ui-1.1.0.tar")
    assert (response.status, "AGPL-3.0-only" in response.headers["X-Hex-Message"]) == (403, True)
    await mara.publish(package("ui", "1.2.0", licenses=["MIT"]), repository="acme")
    assert (await listed(acme, mara))["ui"] == ("1.0.0", "1.2.0")


async def test_rules_apply_only_to_their_repository(acme: TestHub, mara: Person) -> None:
    await acme.organization("umbra", mara)
    await mara.publish(package("dark"), repository="umbra")
    await rule(acme, "deny", "*")
    await rule(acme, "deny", "*", repository=PUBLIC)
    assert (await mara.get("/repos/umbra/packages/dark")).status == 200
    assert (await mara.get("/repos/umbra/tarballs/dark-1.0.0.tar")).status == 200
    assert (await mara.get("/packages/open")).status == 200  # hexpm's are about the upstream's
    assert (await mara.get("/tarballs/open-1.0.0.tar")).status == 200
    now = acme.hub.now()
    await acme.hub.store.transact(release_rules.remove, OPERATOR, "deny *", now, "acme")
    assert await of_core(acme, mara) == ["1.0.0", "1.1.0"]


async def test_a_rule_for_an_unknown_repository_is_rejected(acme: TestHub) -> None:
    with pytest.raises(NotFound):
        await rule(acme, "deny", "*", repository="nowhere")


async def test_an_explained_verdict_matches_the_enforced_rules(acme: TestHub) -> None:
    hub = acme.hub
    await rule(acme, "deny", "core", "> 1.0.0")
    assert (await rule_verdicts.evaluate_release(hub, "acme", "core", "1.1.0")).refused
    assert not (await rule_verdicts.evaluate_release(hub, "acme", "core", "1.0.0")).refused
    extra = release_rules.build_rule("cooldown", "*", None, "7d", hub.now(), "acme")
    tried = await rule_verdicts.evaluate_release(hub, "acme", "ui", "1.0.0", [extra])
    assert tried.refused
    assert not (await rule_verdicts.evaluate_release(hub, "acme", "ui", "1.0.0")).refused
    unknown = await rule_verdicts.evaluate_release(hub, "acme", "ui", "9.0.0", [extra])
    assert (unknown.refused, unknown.why) == (True, "registry data for this release is unavailable")
    await rule(acme, "deny", "*", repository=PUBLIC)
    assert not (await rule_verdicts.evaluate_release(hub, PUBLIC, "open", "1.0.0")).refused
    with pytest.raises(NotFound):
        await rule_verdicts.evaluate_release(hub, "nowhere", "ui", "1.0.0")


async def test_the_admin_page_adds_explains_and_removes_repository_rules(acme: TestHub) -> None:
    await acme.user("root", password="a good password", admin=True)
    root = Browser(acme)
    await root.sign_in("root", "a good password")
    fields = {"kind": "deny", "pattern": "core", "repository": "acme"}
    await root.send("/admin/rules", "/admin/rules/new", **fields)
    with acme.hub.store.view() as view:
        (found,) = release_rules.list_all(view)
    assert (found.repository, found.id) == ("acme", "deny core")
    about = "/admin/rules?name=core&version=1.0.0&repository="
    assert "core 1.0.0 is blocked" in (await root.get(about + "acme")).text
    assert "core 1.0.0 is allowed" in (await root.get(about + "hexpm")).text
    await root.send("/admin/rules", "/admin/rules/remove")
    with acme.hub.store.view() as view:
        assert release_rules.list_all(view) == []


async def test_rules_are_deleted_with_their_organization(acme: TestHub, mara: Person) -> None:
    """Or they would hold for another one that takes its name."""
    await acme.organization("brief", mara)
    await rule(acme, "deny", "*", repository="brief")
    await rule(acme, "deny", "core")
    hub = acme.hub
    await hub.store.transact(organization_removal.remove, OPERATOR, "brief", "over", hub.now())
    with hub.store.view() as view:
        assert [each.repository for each in release_rules.list_all(view)] == ["acme"]
