"""Sign-in and self-service. The controls are new users, so that the matrix's callers stay valid."""

import re
from dataclasses import replace
from hashlib import sha256
from urllib.parse import parse_qsl, urlencode, urlsplit

from hexhub import schema
from hexhub.domain.core import mail_queue
from tests.hexhub import grants
from tests.hexhub.permission_matrix.callers import PASSWORD, Caller
from tests.hexhub.sites.scim.directory import PATCH, USER
from tests.support.issuer import issuing
from tests.support.provider import CLIENT

LOGOUT_EVENT = "http://schemas.openid.net/event/backchannel-logout"


def account(name):
    return {"username": name, "email": f"{name}@example.org", "password": PASSWORD}


def query_of(link):
    return dict(parse_qsl(urlsplit(link).query))


def emailed_link(probe, path):
    links = [row.values.get("link", "") for row in probe.rows(schema.Mail)]
    return [link for link in links if path in link][-1].removeprefix(probe.hub.hub.url)


async def new_user(probe, name):
    await probe.hub.user(name, password=PASSWORD)
    return await probe.world.sign_in(name)


async def follow_link(probe, link, fields=None, by=None):
    await probe.get(link, by=by)
    await probe.post(link, query_of(link) | (fields or {}), by=by)


async def register(probe):
    await probe.post("/api/users", account("registered"))
    await probe.get("/signup")
    await probe.post("/signup", account("signed_up"))
    await follow_link(probe, emailed_link(probe, "/email/verify"))
    await probe.post("/admin/users/new", account("created"))
    await probe.setup("POST", "/orgs/acme/invitations", email="joined@example.org")
    await follow_link(probe, emailed_link(probe, "/invitation"), account("joined"))
    await probe.post("/api/users/joined/reset")
    await probe.post("/password/reset", {"username": "joined"})
    await follow_link(probe, emailed_link(probe, "/password/new"), {"password": PASSWORD})


async def administer_account(probe):
    user = "/api/admin/users/managed"
    await probe.post("/api/admin/users", {"name": "managed", "email": "managed@example.org"})
    await probe.post("/api/admin/keys", {"name": "first", "user": "managed"})
    await probe.post(
        "/api/admin/keys/first/permissions",
        {"user": "managed", "permission": {"domain": "repositories"}},
    )
    await probe.delete("/api/admin/keys/first?user=managed")
    await probe.world.key("managed", "api", name="second")
    await probe.post("/admin/keys/revoke", {"owner": "user:managed", "name": "second"})
    link = (await probe.json("POST", f"{user}/password"))["link"]
    probe.hub.hub.access_settings.password_sign_in = False
    await probe.post("/login/link", query_of(link))
    probe.hub.hub.access_settings.password_sign_in = True
    await grants.second_factor(probe.hub, "managed")
    for action in (
        "verify-email",
        "two-factor/off",
        "sessions/end",
        "suspend",
        "resume",
        "disable",
        "enable",
        "admin",
    ):
        await probe.post(f"{user}/{action}")
    await probe.post("/admin/users/managed/demote")
    await probe.post(f"{user}/delete")


async def change_profile(probe):
    by, template = await new_user(probe, "guest"), min(mail_queue.OPTIONAL)
    for path, fields in {
        "/theme": {"theme": "dark"},
        "/dashboard/profile": {"full_name": "A Guest"},
        "/dashboard/notifications": {f"mail:{template}": "on"},
        "/dashboard/emails": {"email": "second@example.org"},
        "/dashboard/emails/remove": {"email": "second@example.org"},
        "/login/confirm": {"password": PASSWORD},
        "/dashboard/password": {"current": PASSWORD, "password": PASSWORD},
    }.items():
        await probe.post(path, fields, by=by)
    token = mail_queue.unsubscribe_token(probe.hub.hub.keys.hashing_key, "guest", template)
    await follow_link(probe, f"/mails/off?to=guest&mail={template}&key={token}")
    await probe.post("/dashboard/delete", account("guest"), by=await probe.world.sign_in("guest"))


async def revoke_credentials(probe):
    by, world = await new_user(probe, "holder"), probe.world
    secret = await world.key("holder", "api")
    client = Caller("holder", {"Authorization": secret}, "holder")
    await world.exchange(secret, "api")
    token = max(probe.rows(schema.Token), key=lambda row: row.created_at)
    await probe.post(f"/dashboard/keys/tokens/{token.jti}/revoke", by=by)
    await probe.post("/api/keys", {"name": "first"}, by=client)
    await probe.delete("/api/keys/first", by=client)
    await probe.delete("/api/keys", by=client)
    await probe.post("/dashboard/keys", {"name": "second", "api": "all"}, by=by)
    await probe.post("/dashboard/keys/revoke", {"name": "second"}, by=by)
    await world.sign_in("holder")
    session = max(probe.rows(schema.Session), key=lambda row: row.created_at)
    for path in (
        f"/dashboard/sessions/{session.id}/revoke",
        "/setup/key",
        "/dashboard/keys/revoke-all",
        "/dashboard/sessions/revoke",
        "/logout",
    ):
        await probe.post(path, by=by)


async def use_two_factor(probe):
    by, page = await new_user(probe, "careful"), "/dashboard/security"
    await probe.post(f"{page}/begin", by=by)
    setup = (await probe.get(f"{page}/setup", by=by)).body.decode()
    secret = re.findall(r"<code>((?:[A-Z2-7]{4} ?){8})</code>", setup)[0].replace(" ", "")
    await probe.post(f"{page}/confirm", {"code": grants.code(probe.hub, secret)}, by=by)
    await probe.post(f"{page}/recovery", by=by)
    form = await probe.post("/login", account("careful"), by=probe.world.browsers[0])
    ticket = re.findall(r'name="ticket" value="([^"]+)"', form.body.decode())[0]
    await probe.post("/login/code", {"ticket": ticket, "code": grants.code(probe.hub, secret, 1)})
    await probe.post(f"{page}/off", {"code": grants.code(probe.hub, secret)}, by=by)


async def authorize_clients(probe):
    client, consent = {"client_id": grants.MIX}, {"decision": "approve", "scope:repositories": "on"}
    device = await probe.json(
        "POST", "/api/oauth/device_authorization", client | {"scope": "repositories"}
    )
    await probe.post("/oauth/device", {"user_code": device["user_code"]})
    await follow_link(probe, f"/oauth/device/authorize?user_code={device['user_code']}", consent)
    grant = {"grant_type": grants.DEVICE, "device_code": device["device_code"]}
    pair = await probe.json("POST", "/api/oauth/token", client | grant)
    await probe.post("/api/oauth/revoke", client | {"token": pair["access_token"]})
    await probe.post(
        "/api/oauth/revoke_by_hash",
        {"token_hash": sha256(pair["refresh_token"].encode()).hexdigest()},
    )
    callback = "http://localhost/callback"
    await probe.post("/oauth/register", {"redirect_uris": [callback]})
    portal = {"name": "Portal", "redirect_uris": [callback], "scopes": ["repositories"]}
    id = (await probe.json("POST", "/api/admin/clients", portal))["client_id"]
    request = {
        "client_id": id,
        "redirect_uri": callback,
        "scope": "repositories",
        "response_type": "code",
        "code_challenge": "a" * 43,
        "code_challenge_method": "S256",
    }
    await follow_link(probe, f"/oauth/authorize?{urlencode(request)}", consent)
    await probe.post(f"/api/admin/clients/{id}/remove")


async def run_ci_job(probe):
    path, claims = "/api/admin/issuers/second", {"repository": "acme/second"}
    async with issuing() as issuer:
        await probe.post(
            "/api/admin/issuers", {"name": "second", "url": issuer.url, "kind": "github"}
        )
        await probe.post(f"{path}/test")
        await probe.post(f"{path}/logins", {"login": "boss", "username": "boss"})
        await probe.delete(f"{path}/logins/boss")
        await probe.setup("POST", "/publishers/acme/sec", issuer="second", claims=claims)
        audience = (await probe.hub.nobody.get("/api/oidc/audience")).value["audience"]
        jwt = issuer.sign(audience, repository_id="3", repository_owner_id="2", **claims)
        key = (await probe.json("POST", "/api/trusted-publishing/token", {"jwt": jwt}))["token"]
    await probe.delete(
        "/api/trusted-publishing/token", by=Caller("job", {"Authorization": key}, job=True)
    )
    await probe.delete(path)


def with_cookies(caller, response):
    return replace(
        caller,
        headers={**caller.headers, "Cookie": f"{caller.headers['Cookie']}; {response.cookies}"},
    )


async def visit_provider(probe, by, subject):
    """The provider's username is taken, so the hub asks the user to create or link an account."""
    provider = probe.world.provider
    provider.person = {"sub": subject, "preferred_username": "boss"}
    started = await probe.get("/login/sso", by=by)
    callback = provider.visit(started.location).removeprefix(probe.hub.hub.url)
    return with_cookies(by, await probe.get(callback, by=with_cookies(by, started)))


async def use_sso(probe):
    by = await visit_provider(probe, await new_user(probe, "linked"), "1")
    await follow_link(probe, "/login/sso/link", by=by)
    await probe.get("/dashboard/sso", by=by)
    await probe.post("/dashboard/sso/unlink", by=by)

    by = await visit_provider(probe, probe.world.browsers[0], "2")
    await probe.get("/login/sso/account", by=by)
    created = await probe.post("/login/sso/account", account("newcomer"), by=by)
    by = await probe.world.with_form(
        Caller("newcomer", {"Cookie": created.cookies}, "newcomer"), "/dashboard"
    )
    await probe.setup("POST", "/users/newcomer/verify-email")
    await probe.post("/login/confirm/mail", by=by)
    await follow_link(probe, emailed_link(probe, "/login/confirm/link"), by=by)
    code = grants.code(probe.hub, await grants.second_factor(probe.hub, "newcomer"))
    await probe.post("/login/confirm/code", {"code": code}, by=by)
    token = probe.world.provider.sign(CLIENT, sub="2", jti="1", events={LOGOUT_EVENT: {}})
    await probe.post("/login/sso/logout", {"logout_token": token})
    await probe.post("/api/admin/users/newcomer/unlink")


async def provision(probe):
    token = (await probe.json("POST", "/api/admin/sso/scim-token"))["token"]
    by = Caller("directory", {"Authorization": f"Bearer {token}"})
    user = {"schemas": [USER], "userName": "hired@example.org", "externalId": "3"}
    path = "/scim/v2/Users/" + (await probe.json("POST", "/scim/v2/Users", user, by=by))["id"]
    patch = {"schemas": [PATCH], "Operations": [{"op": "replace", "value": {"active": False}}]}
    for method, body in (("GET", None), ("PUT", user), ("PATCH", patch), ("DELETE", None)):
        await probe.send(method, path, body, by=by)
    mapping = {"group": "staff", "right": "acme:read"}
    await probe.post("/api/admin/sso/groups", mapping)
    await probe.post("/admin/sso/groups/remove", mapping)
    await probe.post(
        "/admin/sso/groups", {"group": "staff", "organization": "acme", "role": "read"}
    )
    await probe.post("/api/admin/sso/groups/remove", mapping)
    for path in ("/api/admin/sso/exempt", "/admin/sso/exempt", "/admin/sso/exempt/remove"):
        await probe.post(path, {"username": "hired"})
    await probe.post("/api/admin/sso/require", {"duration": "30d"})
    await probe.post("/admin/sso/require", {"duration": "off"})
    await probe.post("/api/admin/sso/move")
    await probe.post("/api/admin/sso/prune")


STEPS = (
    register,
    administer_account,
    change_profile,
    revoke_credentials,
    use_two_factor,
    authorize_clients,
    run_ci_job,
    use_sso,
    provision,
)
