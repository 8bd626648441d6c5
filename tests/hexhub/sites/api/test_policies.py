"""Dependency policies: edited by the API, signed by the repository."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings, strategies as st

from hexhub.domain.rules import policy_input
from hexhub.formats.crypto import signing_key
from hexhub.formats.repository import registry
from tests.hexhub.hubs import Person, Response, TestHub

PATH = "/api/orgs/forest/policies/strict"
POLICY: dict[str, Any] = {
    "description": "What may be used",
    "visibility": "private",
    "repositories": [
        {
            "repository": "hexpm",
            "advisory_min_severity": "high",
            "retirement_reasons": ["security", "invalid"],
            "cooldown": "7d",
            "overrides": [
                {"action": "allow", "package": "acorn", "requirement": "~> 1.0"},
                {"action": "cooldown", "package": "oak", "requirement": None},
                {
                    "action": "advisory",
                    "package": "oak",
                    "version": "< 2.0.0",
                    "advisory_id": "GHSA-aaaa-bbbb-cccc",
                    "comment": "not reached",
                },
                {"action": "retirement", "package": "elm", "retirement_reason": "deprecated"},
            ],
        },
        {"repository": "forest"},
    ],
}


@pytest.fixture
async def forest(hub: TestHub, mara: Person) -> Person:
    """The administrator of an organization in which olaf may write."""
    await hub.user("olaf")
    await hub.organization("forest", mara, olaf="write")
    return mara


async def read(hub: TestHub, who: Person, base: str = "/repos/forest") -> registry.Policy:
    response = await who.get(f"{base}/policies/strict")
    assert response.status == 200, response.body
    key = signing_key.load_public_key((await hub.nobody.get("/public_key")).body)
    return registry.decode_policy(registry.unseal(response.body, key, size_max=1_000_000))


async def test_a_policy_is_created_shown_and_signed(hub: TestHub, forest: Person) -> None:
    created = await forest.put(PATH, POLICY)

    assert created.status == 201
    assert created.headers["Location"] == PATH
    assert (await forest.get(PATH)).value["repositories"][0]["cooldown"] == "7d"
    assert [row["name"] for row in (await forest.get("/api/orgs/forest/policies")).value] == [
        "strict"
    ]
    for base in ("/repos/forest", "/repo/repos/forest"):
        policy = await read(hub, forest, base)
        assert (policy.repository, policy.name, policy.visibility) == ("forest", "strict", 0)
        assert policy.description == "What may be used"
        of_hexpm, of_forest = policy.repositories
        assert of_hexpm.restriction == registry.Restriction(
            advisory_min_severity=registry.Severity.HIGH,
            retirement_reasons=(
                registry.RetirementReason.INVALID,
                registry.RetirementReason.SECURITY,
            ),
            cooldown="7d",
        )
        assert of_hexpm.overrides == (
            registry.Override(registry.OverrideAction.ALLOW, "acorn", "~> 1.0"),
            registry.Override(registry.OverrideAction.COOLDOWN, "oak"),
            registry.Override(
                registry.OverrideAction.ADVISORY,
                "oak",
                "< 2.0.0",
                advisory_id="GHSA-aaaa-bbbb-cccc",
                comment="not reached",
            ),
            registry.Override(
                registry.OverrideAction.RETIREMENT,
                "elm",
                retirement_reason=registry.RetirementReason.DEPRECATED,
            ),
        )
        assert of_forest.restriction is None


async def test_policy_updates_and_deletions_apply_immediately(hub: TestHub, forest: Person) -> None:
    await forest.put(PATH, POLICY)
    assert (await read(hub, forest)).description == "What may be used"

    changed = await forest.put(PATH, POLICY | {"description": None})
    assert changed.status == 200
    assert (await read(hub, forest)).description is None

    assert (await forest.delete(PATH)).status == 204
    assert (await forest.get("/repos/forest/policies/strict")).status == 404
    assert (await forest.get(PATH)).status == 404
    assert (await forest.delete(PATH)).status == 404
    log = (await forest.get("/api/orgs/forest/audit-logs")).value
    assert [entry["action"] for entry in log[:3]] == [
        "policy.delete",
        "policy.update",
        "policy.create",
    ]


async def test_policy_access_follows_role_and_visibility(hub: TestHub, forest: Person) -> None:
    olaf = await hub.key("olaf", "api", "repositories")
    vera = await hub.user("vera")
    await forest.put(PATH, POLICY)

    assert (await olaf.get(PATH)).status == 200
    assert (await olaf.put(PATH, POLICY)).status == 404
    assert (await olaf.delete(PATH)).status == 404
    assert (await olaf.get("/repos/forest/policies/strict")).status == 200
    for stranger in (vera, hub.nobody):
        assert (await stranger.get(PATH)).status == 404
        assert (await stranger.get("/repos/forest/policies/strict")).status == 404

    public = POLICY | {"visibility": "public", "repositories": POLICY["repositories"][:1]}
    await forest.put(PATH, public)
    response = await hub.nobody.get("/repos/forest/policies/strict")
    assert response.status == 200
    assert response.headers["Cache-Control"] == "public, max-age=600"
    again = await hub.nobody.get(
        "/repos/forest/policies/strict", If_None_Match=response.headers["ETag"]
    )
    assert again.status == 304


def rules(**changed: Any) -> dict[str, Any]:
    return {"repositories": [{"repository": "hexpm"} | changed]}


@pytest.mark.extended
@pytest.mark.parametrize(
    ("given", "errors"),
    [
        ({"description": 7}, {"description": "expected type string"}),
        ({"description": "x" * 501}, {"description": "should be at most 500 character(s)"}),
        ({"visibility": "secret"}, {"visibility": "must be one of private, public"}),
        ({"visibilty": "public"}, {"visibilty": "is unknown (did you mean visibility?)"}),
        (
            rules(licences=["MIT"]),
            {"repositories": {"licences": policy_input.LICENSES_UNSUPPORTED}},
        ),
        (
            rules(cooldwon="7d"),
            {"repositories": {"cooldwon": "is unknown (did you mean cooldown?)"}},
        ),
        ({"repositories": "hexpm"}, {"repositories": "expected type list(map)"}),
        (
            {"repositories": [{"repository": "coast"}]},
            {"repositories": {"repository": "must be hexpm or forest"}},
        ),
        (
            {"visibility": "public", "repositories": [{"repository": "forest"}]},
            {"repositories": {"repository": "must be hexpm"}},
        ),
        (
            {"repositories": [{"repository": "hexpm"}, {"repository": "hexpm"}]},
            {"repositories": {"repository": "has already been taken"}},
        ),
        (
            rules(advisory_min_severity="awful"),
            {
                "repositories": {
                    "advisory_min_severity": "must be one of none, low, medium, high, critical"
                }
            },
        ),
        (
            rules(cooldown="7 days"),
            {"repositories": {"cooldown": "must be 0, or a number and d, w or mo"}},
        ),
        (
            rules(overrides=[{"action": "maybe", "package": "X", "requirement": "?"}]),
            {
                "repositories": {
                    "overrides": {
                        "action": "must be one of allow, deny, advisory, retirement, cooldown",
                        "package": "should be at least 2 character(s)",
                        "requirement": "is invalid; use a requirement such as ~> 1.0",
                    }
                }
            },
        ),
        (
            rules(overrides=[{"action": "advisory", "package": "acorn"}]),
            {
                "repositories": {
                    "overrides": {
                        "advisory_id": "is required for this action, such as GHSA-xxxx-xxxx-xxxx"
                    }
                }
            },
        ),
        (
            rules(
                overrides=[{"action": "allow", "package": "acorn", "retirement_reason": "renamed"}]
            ),
            {
                "repositories": {
                    "overrides": {"retirement_reason": "is not allowed with this action"}
                }
            },
        ),
    ],
)
async def test_an_invalid_policy_is_422_with_field_errors(
    forest: Person, given: dict[str, Any], errors: dict[str, Any]
) -> None:
    response = await forest.put(PATH, given)

    assert response.status == 422
    assert response.errors == errors


async def test_a_policy_round_trips_through_get_and_put(forest: Person) -> None:
    await forest.put(PATH, POLICY)
    read_once = (await forest.get(PATH)).value
    assert (await forest.put(PATH, read_once)).status == 200
    assert (await forest.get(PATH)).value["repositories"] == read_once["repositories"]


@pytest.mark.extended
@pytest.mark.parametrize("name", ["new", "ab", "Strict", "-strict", "strict-", "a" * 65])
async def test_an_invalid_policy_name_is_422(forest: Person, name: str) -> None:
    response = await forest.put(f"/api/orgs/forest/policies/{name}", {})
    assert response.status == 422
    assert set(response.errors) == {"name"}


anything = st.recursive(
    st.none() | st.booleans() | st.integers(-9, 9) | st.text(max_size=5),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(max_size=5), inner),
    max_leaves=6,
)


@settings(
    max_examples=60, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture]
)
@given(
    field=st.sampled_from(
        ["repository", "advisory_min_severity", "retirement_reasons", "cooldown", "overrides"]
    ),
    outer=st.sampled_from(["description", "visibility", "repositories"]),
    value=anything,
)
async def test_wrong_policy_field_types_return_an_error_map(
    forest: Person, field: str, outer: str, value: Any
) -> None:
    def fine(response: Response) -> bool:
        if response.status == 422:
            return isinstance(response.errors, dict)
        return response.status in (200, 201)

    assert fine(await forest.put(PATH, rules(**{field: value})))
    assert fine(await forest.put(PATH, {outer: value}))
