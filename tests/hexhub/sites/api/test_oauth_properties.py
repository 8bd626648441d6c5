"""Arbitrary OAuth requests get an OAuth response, and never a server error."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings, strategies as st

from tests.hexhub.grants import DEVICE, GLEAM, MIX
from tests.hexhub.hubs import Response, TestHub

pytestmark = [pytest.mark.extended, pytest.mark.asyncio(loop_scope="module")]

TEXT = st.text(st.characters(exclude_categories=["Cs"]), max_size=40)
VALUES: st.SearchStrategy[Any] = st.recursive(
    st.none() | st.booleans() | st.integers(-(2**63), 2**63 - 1) | TEXT,
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(TEXT, inner, max_size=3),
    max_leaves=6,
)
GRANTS = st.sampled_from([DEVICE, "refresh_token", "client_credentials", "authorization_code"])
FIELDS = st.fixed_dictionaries(
    {"grant_type": GRANTS | VALUES, "client_id": st.sampled_from([MIX, GLEAM]) | VALUES},
    optional=dict.fromkeys(
        (
            "client_secret",
            "device_code",
            "refresh_token",
            "code",
            "redirect_uri",
            "code_verifier",
            "scope",
            "name",
            "token",
            "token_hash",
        ),
        VALUES,
    ),
)
PATIENT = settings(
    max_examples=60,
    deadline=None,
    suppress_health_check=[HealthCheck.function_scoped_fixture],
)


async def _post(hub: TestHub, path: str, fields: dict[str, Any], erlang: bool) -> Response:
    if erlang:
        return await hub.nobody.post(path, erlang=fields)
    return await hub.nobody.post(path, fields)


@PATIENT
@given(fields=FIELDS, erlang=st.booleans())
async def test_arbitrary_token_requests_get_an_oauth_error(
    module_hub: TestHub, fields: dict[str, Any], erlang: bool
) -> None:
    response = await _post(module_hub, "/api/oauth/token", fields, erlang)
    assert response.status in (400, 401)
    assert set(response.value) == {"error", "error_description"}


@PATIENT
@given(fields=FIELDS, erlang=st.booleans())
async def test_arbitrary_device_requests_get_a_code_or_an_oauth_error(
    module_hub: TestHub, fields: dict[str, Any], erlang: bool
) -> None:
    response = await _post(module_hub, "/api/oauth/device_authorization", fields, erlang)
    if response.status == 200:
        assert len(response.value["user_code"]) == 8
    else:
        assert response.status in (400, 401)
        assert set(response.value) == {"error", "error_description"}


@PATIENT
@given(fields=FIELDS, path=st.sampled_from(["revoke", "revoke_by_hash"]))
async def test_arbitrary_revocations_get_an_empty_200(
    module_hub: TestHub, fields: dict[str, Any], path: str
) -> None:
    response = await module_hub.nobody.post(f"/api/oauth/{path}", fields)
    assert (response.status, response.body) == (200, b"")


@PATIENT
@given(token=st.text(st.characters(min_codepoint=33, max_codepoint=126), min_size=1, max_size=80))
async def test_a_malformed_token_is_reported_as_an_invalid_key(
    module_hub: TestHub, token: str
) -> None:
    for scheme in ("Bearer ", ""):
        response = await module_hub.nobody.get(
            "/api/users/me", Authorization=f"{scheme}{token}.{token}.{token}"
        )
        assert response.status == 401
        assert response.value["message"] == "invalid API key"
