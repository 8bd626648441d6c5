"""Parsing valid, missing and malformed groups claims."""

from __future__ import annotations

import pytest

from hexhub.domain.sso.groups_claim import Groups, interpret_missing, read


@pytest.mark.parametrize(
    ("claims", "claim", "names"),
    [
        ({"groups": ["dev", " ops ", ""]}, "groups", ("dev", "ops")),
        ({"groups": []}, "groups", ()),
        ({"groups": "dev"}, "groups", ("dev",)),
        ({"realm_access": {"roles": ["dev"]}}, "realm_access.roles", ("dev",)),
        ({"https://acme.example/groups": ["dev"]}, "https://acme.example/groups", ("dev",)),
        ({"groups": ["x"] * 2000}, "groups", ("x",) * 2000),
    ],
)
def test_group_names_are_read_from_the_claim(claims, claim, names):
    assert read(claims, claim) == Groups(names)


@pytest.mark.parametrize("claims", [{}, {"groups": None}, {"roles": ["dev"]}])
def test_a_missing_claim_differs_from_an_empty_list(claims):
    assert read(claims, "groups") is None


@pytest.mark.parametrize("value", [7, True, {"dev": 1}, ["dev", None], [["dev"]], ["x"] * 2001])
def test_a_malformed_claim_leaves_the_groups_unknown(value):
    found = read({"groups": value}, "groups")
    assert found.names is None
    assert "the claim groups" in found.why


@pytest.mark.parametrize("mark", [{"hasgroups": True}, {"_claim_names": {"groups": "src1"}}])
def test_a_group_overage_is_never_treated_as_no_groups(mark):
    found = interpret_missing(mark, "groups", answered=True)
    assert (found.names, found.is_missing) == (None, False)
    assert "too many groups" in found.why


def test_a_missing_claim_means_no_groups_only_after_a_provider_response():
    missing = interpret_missing({}, "groups", answered=True)
    assert missing.is_missing
    assert not interpret_missing({}, "groups", answered=False).is_missing
    assert "HEXHUB_OIDC_GROUPS_CLAIM" in missing.why
