"""rebar3 and Gleam omit the repository of a requirement: the organization's package wins."""

from __future__ import annotations

from hexhub.domain.catalog import publishing_rules
from hexhub.domain.core.audit import OPERATOR
from hexhub.schema import Release
from tests.hexhub.packages import Requirement, package
from tests.hexhub.registry import registry_package

ANY = Requirement(">= 0.0.0")


async def test_only_unqualified_names_of_the_same_organization_become_private(hub, mara):
    for organization in ("acme", "other"):
        await hub.organization(organization, mara)
    for name in ("inner", "explicit", "foreign", "outer"):
        assert (await mara.publish(package(name))).status == 201
        organization = "other" if name == "foreign" else "acme"
        assert (await mara.publish(package(name), repository=organization)).status == 201
    needs = dict.fromkeys(("inner", "foreign", "outer"), ANY)
    needs["explicit"] = Requirement(">= 0.0.0", repository="hexpm")

    await mara.publish(package("outer", "2.0.0", requirements=needs), repository="acme")

    signed = await registry_package(hub, "outer", repository="acme", reader=mara)
    assert {each.package: each.repository for each in signed.releases[-1].dependencies} == {
        "inner": None,  # the registry omits the package's own repository
        "explicit": "hexpm",
        "foreign": "hexpm",
        "outer": "hexpm",  # a package cannot depend on itself
    }


async def test_a_private_dependency_is_accepted_with_an_upstream(pair):
    user = await pair.hub.user("writer")
    await pair.hub.organization("acme", user)
    assert (await user.publish(package("inner"), repository="acme")).status == 201
    outer = package("outer", requirements={"inner": ANY})

    assert (await user.publish(outer, repository="acme")).status == 201

    with pair.hub.hub.store.view() as view:
        assert view.get(Release, "acme", "outer", "1.0.0").requirements[0].repository == "acme"


async def test_a_package_awaiting_approval_never_resolves_to_its_public_namesake(hub, mara):
    async def require_approvals(count):
        rule = ("acme", "", {"approvals": count}, hub.hub.now())
        await hub.hub.store.transact(publishing_rules.change, OPERATOR, *rule)

    await hub.organization("acme", mara)
    await mara.publish(package("inner"))
    await require_approvals(1)
    await mara.publish(package("inner"), repository="acme")
    await require_approvals(0)

    response = await mara.publish(package("outer", requirements={"inner": ANY}), repository="acme")

    assert response.errors["requirements"] == {
        "inner": 'package does not exist in repository "acme"'
    }


async def test_a_requirement_that_no_sibling_satisfies_causes_a_warning(hub, mara):
    async def publish(name, version, **needs):
        needs = {each: Requirement(text, repository="acme") for each, text in needs.items()}
        response = await mara.publish(package(name, version, requirements=needs), repository="acme")
        assert response.status == 201
        return response.headers.get("x-hex-message", "")

    await hub.organization("acme", mara)
    await publish("core", "1.0.0")

    assert await publish("web", "1.0.0", core="~> 1.0") == ""
    assert "no published release satisfies core ~> 2.0" in await publish(
        "web", "2.0.0", core="~> 2.0"
    )
