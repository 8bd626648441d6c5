"""Changes to the busy account: its credentials, its state, and its SCIM record."""

from __future__ import annotations

import hashlib
import json

from hexhub import schema as s
from hexhub.domain.core import mail_queue
from hexhub.formats.crypto import sealed
from hexhub.http import otp
from tests.aged_hub.site import ORG, Site, query_of
from tests.hexhub import grants
from tests.hexhub.browser import Browser
from tests.hexhub.sites.scim.directory import GROUP, PATCH, USER
from tests.support import aged_hub as aged
from tests.support.aged_hub import BUSY, EMPTY_ORG, LARGE_ORG, PASSWORD

ADDRESS = f"{BUSY}@example.org"
FETCH = {"domain": "repository", "resource": LARGE_ORG}


async def change_account_state(site: Site) -> None:
    for revoke, undo in (("suspend", "resume"), ("disable", "enable")):
        async with site.revoking():
            await site.command("user", revoke, BUSY)
        await site.command("user", undo, BUSY)
        async with site.revoking():
            await site.form(f"/admin/users/{BUSY}/{revoke}")
        await site.form(f"/admin/users/{BUSY}/{undo}")
    await site.make_busy()
    for admin in (True, False):
        await site.operator("POST", f"/users/{BUSY}/admin", {"admin": admin})
    for act in ("promote", "demote", "link"):
        await site.form(f"/admin/users/{BUSY}/{act}")


async def change_password(site: Site) -> None:
    async with site.revoking(keys=False):
        await site.operator("POST", f"/users/{BUSY}/password", {"password": PASSWORD})
    async with site.revoking(keys=False):
        fields = {"current": PASSWORD, "password": PASSWORD}
        await site.form("/dashboard/password", fields, by=await site.sign_in(BUSY))
    browser = Browser(site.hub)
    await site.api("POST", f"/users/{BUSY}/reset", key=None)
    await site.emailed_link(ADDRESS, "/password/new")
    await site.form("/password/reset", {"username": BUSY}, by=browser)
    link = await site.emailed_link(ADDRESS, "/password/new")
    async with site.revoking(keys=False):
        await site.form("/password/new", query_of(link) | {"password": PASSWORD}, by=browser)


async def sign_out(site: Site) -> None:
    async with site.revoking(keys=False):
        await site.operator("POST", f"/users/{BUSY}/sessions/end")
    browser = await site.sign_in(BUSY)
    async with site.revoking(keys=False):
        await site.form("/dashboard/sessions/revoke", by=browser)
    await site.make_busy()
    before = set(site.rows(s.Session))
    await site.sign_in(BUSY)
    (other,) = set(site.rows(s.Session)) - before
    await site.form(f"/dashboard/sessions/{other.id}/revoke", by=browser)
    await site.form("/logout", by=browser)


async def change_personal_keys(site: Site) -> None:
    key, _ = await site.make_busy()
    browser, owner = await site.sign_in(BUSY), f"user:{BUSY}"
    await site.api("POST", "/keys", {"name": "first"}, key=key)
    await site.form("/dashboard/keys", {"name": "second", "api": "all"}, by=browser)
    await site.operator("POST", "/keys", {"name": "third", "user": BUSY})
    await site.form(f"/setup/key?repository={LARGE_ORG}", {"repository": LARGE_ORG}, by=browser)
    await site.form(f"/follow/{LARGE_ORG}/{aged.OLD_PACKAGE}", {"kind": "feed"}, by=browser)
    lookup = site.node.hub.secret_hash(key)[:32]
    token = next(row for row in site.rows(s.Token) if row.key == lookup)
    await site.form(f"/dashboard/keys/tokens/{token.jti}/revoke", by=browser)

    def name_of(secret: str) -> str:
        return site.rows(s.Key, site.node.hub.secret_hash(secret)[:32])[0].name

    async with site.revoking() as key:
        change = {"user": BUSY, "permission": {"domain": "repositories"}, "remove": True}
        await site.operator("POST", f"/keys/{name_of(key)}/permissions", change)
    async with site.revoking() as key:
        await site.api("DELETE", f"/keys/{name_of(key)}", key=key)
    async with site.revoking() as key:
        await site.operator("DELETE", f"/keys/{name_of(key)}?user={BUSY}")
    async with site.revoking() as key:
        await site.form("/dashboard/keys/revoke", {"name": name_of(key)}, by=browser)
    async with site.revoking() as key:
        await site.form("/admin/keys/revoke", {"owner": owner, "name": name_of(key)})
    async with site.revoking() as key:
        await site.api("DELETE", "/keys", key=key)
    async with site.revoking():
        await site.form("/dashboard/keys/revoke-all", by=browser)


async def change_profile(site: Site) -> None:
    await site.make_busy()
    browser, other = await site.sign_in(BUSY), "builds@example.org"
    await site.form("/dashboard/profile", {"full_name": "Build server"}, by=browser)
    template = next(iter(mail_queue.OPTIONAL))
    await site.form("/dashboard/notifications", {f"mail:{template}": "on"}, by=browser)
    token = mail_queue.unsubscribe_token(site.node.hub.keys.hashing_key, BUSY, template)
    await site.form(f"/mails/off?to={BUSY}&mail={template}&key={token}", by=browser)
    await site.form("/theme", {"theme": "dark"}, by=browser, writes=False)
    await site.form("/dashboard/emails", {"email": other}, by=browser)
    link = await site.emailed_link(other, "/email/verify")
    await site.form("/email/verify", query_of(link), by=browser)
    for action, address in (("primary", other), ("primary", ADDRESS), ("remove", other)):
        await site.form(f"/dashboard/emails/{action}", {"email": address}, by=browser)
    await site.form("/dashboard/emails", {"email": other}, by=browser)
    await site.operator("POST", f"/users/{BUSY}/verify-email", {"email": other})


async def use_two_factor(site: Site) -> None:
    await site.make_busy()
    browser = await site.sign_in(BUSY)
    await site.form("/dashboard/security/begin", by=browser)
    (factor,) = site.rows(s.TwoFactor, BUSY)
    secret = sealed.unwrap(site.node.hub.keys.sealing_key, otp.PURPOSE, factor.secret).decode()
    await site.form(
        "/dashboard/security/confirm", {"code": grants.code(site.hub, secret)}, by=browser
    )
    await site.form("/dashboard/security/recovery", by=browser)
    other = Browser(site.hub)
    page = await site.form("/login", {"username": BUSY, "password": PASSWORD}, by=other)
    fields = page.form("/login/code").fields | {"code": grants.code(site.hub, secret, 1)}
    await site.form("/login/code", fields, by=other)
    await site.form("/login/confirm", {"password": PASSWORD}, by=other)
    await site.form("/dashboard/security/off", {"code": grants.code(site.hub, secret)}, by=browser)
    await grants.second_factor(site.hub, BUSY)
    await site.operator("POST", f"/users/{BUSY}/two-factor/off")


async def authorize_clients(site: Site) -> None:
    await site.make_busy()
    browser, client = await site.sign_in(BUSY), {"client_id": grants.MIX}

    async def oauth(step: str, value: dict[str, str]) -> dict[str, str]:
        return await site.api("POST", f"/oauth/{step}", client | value, key=None)

    device = await oauth("device_authorization", {"scope": "repositories"})
    code = {"user_code": device["user_code"]}
    await site.form("/oauth/device", code, by=browser, writes=False)
    consent = {"decision": "approve", "scope:repositories": "on"}
    await site.form("/oauth/device/authorize", code | consent, by=browser)
    pair = await oauth("token", {"grant_type": grants.DEVICE, "device_code": device["device_code"]})
    refresh = {"grant_type": "refresh_token", "refresh_token": pair["refresh_token"]}
    pair = await oauth("token", refresh)
    digest = hashlib.sha256(pair["refresh_token"].encode()).hexdigest()
    await oauth("revoke_by_hash", {"token_hash": digest})
    _, token = await site.make_busy()
    await oauth("revoke", {"token": token.removeprefix("Bearer ")})
    assert not await site.can_fetch(token)

    callback = "http://localhost/callback"
    wanted = {"name": "Portal", "redirect_uris": [callback], "scopes": ["repositories"]}
    id = (await site.operator("POST", "/clients", wanted))["client_id"]
    request = {"client_id": id, "redirect_uri": callback, "scope": "repositories"}
    request |= {"code_challenge": "a" * 43, "code_challenge_method": "S256"}
    await site.form("/oauth/authorize", request | consent, by=browser)
    sessions = await aged.History(site.node.hub).add_oauth_sessions(id, site.size.members)
    assert (await site.operator("POST", f"/clients/{id}/remove"))["sessions"] == sessions


async def remove_member(site: Site) -> None:
    path, joined = f"{ORG}/members/{BUSY}", {"name": BUSY, "role": "write"}
    admin_form = f"/admin/organizations/{LARGE_ORG}/members"
    async with site.revoking():
        await site.api("POST", path, {"role": "read"})
        await site.api("DELETE", path)
    await site.api("POST", f"{ORG}/members", joined)
    async with site.revoking():
        await site.operator("POST", path, {"role": "read"})
        await site.command("org", "member", "remove", LARGE_ORG, BUSY)
    await site.operator("POST", f"{ORG}/members", joined)
    async with site.revoking():
        await site.form(path, {"role": "read"})
        await site.form(path)
    await site.form(f"{ORG}/members", {"who": BUSY, "role": "write"})
    async with site.revoking():
        await site.form(admin_form, {"who": BUSY, "role": "read"})
        await site.form(admin_form, {"who": BUSY})
    await site.form(admin_form, {"who": BUSY, "role": "write"})


async def delete_accounts(site: Site) -> None:
    for name in ("deleted", "departed"):
        await site.add_user(name)
    async with site.revoking("deleted"):
        await site.command("user", "delete", "deleted", "--yes")
    async with site.revoking("departed"):
        fields = {"username": "departed", "password": PASSWORD}
        await site.form("/dashboard/delete", fields, by=await site.sign_in("departed"))


async def provision(site: Site) -> None:
    """Change the directory's users, and its group of all members."""
    token = (await site.operator("POST", "/sso/scim-token"))["token"]
    headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/scim+json"}

    async def scim(method: str, path: str, value: object = None) -> dict[str, str]:
        data = None if value is None else json.dumps(value).encode()
        request = site.hub.nobody.request(method, f"/scim/v2{path}", data=data, headers=headers)
        return (await site.checked(request)).value

    async def patch(path: str, op: str, attribute: str, value: object) -> None:
        operation = {"op": op, "path": attribute, "value": value}
        await scim("PATCH", path, {"schemas": [PATCH], "Operations": [operation]})

    user, everyone = f"/Users/{aged.scim_id(BUSY)}", f"/Groups/{aged.scim_id(aged.EVERYONE)}"
    record = {"schemas": [USER], "userName": ADDRESS, "externalId": BUSY}
    async with site.revoking():
        await patch(user, "replace", "active", False)
    await scim("PUT", user, record | {"active": True})
    hired = await scim(
        "POST", "/Users", record | {"userName": "new@example.org", "externalId": "2"}
    )
    await patch(everyone, "add", "members", [{"value": hired["id"]}])

    mapping, members = {"group": aged.EVERYONE, "right": f"{EMPTY_ORG}:read"}, site.size.members
    await site.operator("POST", "/sso/groups", mapping)
    assert site.count(s.Membership, EMPTY_ORG) > members
    await patch(everyone, "replace", "displayName", "staff")
    assert site.count(s.Membership, EMPTY_ORG) == 1
    listed = [{"value": aged.scim_id(aged.member(number))} for number in range(members)]
    group = {"schemas": [GROUP], "displayName": aged.EVERYONE, "members": listed}
    created = await scim("POST", "/Groups", group)
    assert site.count(s.Membership, EMPTY_ORG) > members
    await scim("PUT", f"/Groups/{created['id']}", group | {"members": listed[: members // 2]})
    await scim("DELETE", f"/Groups/{created['id']}")
    assert site.count(s.Membership, EMPTY_ORG) == 1
    async with site.revoking():
        await scim("DELETE", user)
    await scim("POST", "/Users", record)


async def require_sso(site: Site) -> None:
    await site.command("sso", "exempt", BUSY)
    await site.command("sso", "require", "30d")
    await site.form("/admin/sso/exempt/remove", {"username": BUSY})
    await site.form("/admin/sso/exempt", {"username": BUSY})
    assert site.count(s.SsoExemption) == 1
    await site.form("/admin/sso/require", {"duration": "off"})


async def map_groups(site: Site) -> None:
    mapping = {"group": aged.CONTRACTORS, "right": f"{LARGE_ORG}:read"}
    members = site.count(s.Membership, LARGE_ORG)
    await site.form("/admin/sso/groups/remove", mapping)
    assert site.count(s.Membership, LARGE_ORG) == members - site.size.contractors
    fields = {"group": aged.CONTRACTORS, "organization": LARGE_ORG, "role": "read"}
    await site.form("/admin/sso/groups", fields)
    assert site.count(s.Membership, LARGE_ORG) == members
    await site.command("sso", "remove", aged.CONTRACTORS)
    assert site.count(s.Membership, LARGE_ORG) == members - site.size.contractors


async def move_issuer(site: Site) -> None:
    """The commands visit every account that was provisioned under the earlier URL."""
    issuer = site.node.settings["HEXHUB_OIDC_ISSUER"]
    await site.node.restart(HEXHUB_OIDC_ISSUER=f"{issuer}/moved")
    members = site.count(s.Membership, LARGE_ORG)
    assert issuer in await site.command("sso", "move")
    assert site.count(s.Membership, LARGE_ORG) == members
    await site.node.restart(HEXHUB_OIDC_ISSUER=f"{issuer}/replaced")
    await site.command("sso", "move", "--new-provider")
    assert "Revoked:" in await site.command("sso", "prune", "--yes")
    # Later steps need the directory's groups, which a return to its provider applies again.
    await site.command("sso", "move", "--from", issuer)
    assert site.count(s.Membership, LARGE_ORG) == members
    await site.node.restart(HEXHUB_OIDC_ISSUER=issuer)


STEPS = (
    change_account_state,
    change_password,
    sign_out,
    change_personal_keys,
    change_profile,
    use_two_factor,
    authorize_clients,
    remove_member,
    delete_accounts,
)
