"""With required 2FA, every changing route and form refuses an unenrolled user, or is listed here."""

import pytest

from hexhub.domain.accounts import two_factor
from tests.hexhub.grants import second_factor
from tests.hexhub.permission_matrix import admin_routes
from tests.hexhub.permission_matrix.callers import Caller
from tests.hexhub.permission_matrix.requests import (
    all_requests,
    in_process,
    send_request,
    with_input,
)

EXEMPT = {
    "enrollment": """POST /dashboard/security/begin, POST /dashboard/security/confirm,
        POST /login/confirm, POST /login/confirm/code, POST /login/confirm/link,
        POST /login/confirm/mail""",
    "creating an account, and signing in and out": """POST /first-run, POST /signup,
        POST /api/users, POST /login, POST /login/code, POST /login/link, POST /login/sso/account,
        POST /login/sso/logout, POST /logout, POST /oauth/device, POST /oauth/register,
        POST /api/oauth/device_authorization, POST /api/oauth/token""",
    "account recovery": """POST /password/new, POST /password/reset, POST /dashboard/password,
        POST /email/verify, POST /api/users/{who}/reset""",
    "revoking one's own credentials": """POST /dashboard/keys/revoke,
        POST /dashboard/keys/revoke-all, POST /dashboard/keys/tokens/{token}/revoke,
        POST /dashboard/sessions/revoke, POST /dashboard/sessions/{session}/revoke,
        DELETE /api/keys, DELETE /api/keys/{key}, POST /api/oauth/revoke,
        POST /api/oauth/revoke_by_hash""",
    "no account is needed": "POST /theme, POST /mails/off, POST /api/short_url",
    "nothing changes": """POST /api/check, POST /mcp, POST /mcp/oauth, DELETE /mcp,
        DELETE /mcp/oauth, POST /git/{repository}/{name}/git-upload-pack,
        POST /git/{repository}/{name}/git-receive-pack, POST /sources/{location*},
        PUT /sources/-/gitconfig""",
    "the caller is not a user": """POST /api/trusted-publishing/token,
        DELETE /api/trusted-publishing/token, POST /scim/v2/{path*}, PUT /scim/v2/{path*},
        PATCH /scim/v2/{path*}, DELETE /scim/v2/{path*}""",
    "test mode": """POST /api/user, POST /api/key, POST /api/repo, POST /api/oauth_client,
        POST /api/oauth_token, POST /api/oauth_device_authorize""",
}
EXEMPT_ROUTES = {route.strip() for routes in EXEMPT.values() for route in routes.split(",")} | {
    route.replace(" ", " /api/admin")
    for route in (*admin_routes.READ, *admin_routes.LOCAL)
    if not route.startswith("GET")
}


def authorized_user(world, requested):
    """A user whom only the missing second factor can stop."""
    callers = world.browsers if requested.site == "pages" else world.callers
    users = [each for each in callers if each.person in ("boss", "operator") and each.alive]
    return next(filter(requested.expected.who, users), users[0])


def demands_enrollment(response):
    if response.status == 403:
        return two_factor.NEEDED.encode() in response.body
    return response.location == "/dashboard/security?return=/form%3Ftab%3D1"


@pytest.mark.release
async def test_every_change_requires_enrollment(tmp_path):
    changes = [
        with_input(each, fields={**each.expected.fields, "origin_page": "/form?tab=1"})
        for each in all_requests()
        if each.method != "GET" and not each.again
    ]
    guarded = [each for each in changes if str(each) not in EXEMPT_ROUTES]
    assert not EXEMPT_ROUTES.difference(map(str, changes))
    async with in_process(tmp_path) as world:
        hub = world.hub.hub
        hub.access_settings.require_two_factor = True
        applied, admitted = hub.store.applied, []
        for requested in guarded:
            response = await send_request(world, requested, authorized_user(world, requested))
            if not demands_enrollment(response):
                admitted.append(str(requested))
        assert (admitted, hub.store.applied) == ([], applied)

        for requested in changes:
            if str(requested) in EXEMPT_ROUTES:
                response = await send_request(
                    world, requested, await new_credential(world, requested)
                )
                assert not demands_enrollment(response), requested

        for name in ("boss", "operator"):
            await second_factor(world.hub, name)
        for requested in guarded:
            caller = authorized_user(world, requested)
            if requested.expected.tried_by(caller):
                assert not demands_enrollment(await send_request(world, requested, caller)), (
                    requested
                )


async def new_credential(world, requested):
    """An exempt route may revoke the credential that calls it."""
    if requested.site == "admin":
        return authorized_user(world, requested)
    if requested.site == "pages":
        return await world.sign_in("writer")
    return Caller("writer", {"Authorization": await world.key("writer", "api")})
