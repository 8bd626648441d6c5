"""Submits every form after the hour has passed, twice, and with an invalid field."""

from __future__ import annotations

import asyncio
import html
import re
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from hexhub.schema import AuditRecord, Hook, Mail, Publisher, SpentToken
from hexhub.sites import web
from hexhub.sites.web.common import interrupted_forms, repeated_forms
from hexhub.sites.web.common.form_pipelines import RECENTLY_AUTHENTICATED
from tests.hexhub import grants
from tests.hexhub.browser import Browser
from tests.hexhub.packages import package
from tests.hexhub.vendors import LICENSE, with_vendor
from tests.support import provider as providers

PASSWORD = "a good password"
NOT_SAVED = "Your change is not saved yet"
ROUTES = {route.pattern: route for route in web.routes() if route.method == "POST"}
IDENTITY = ("csrf", "once", "account", "origin_page")
M, P, ORG = "/manage/{repository}/{name}", "/admin/packages/{repository}/{name}", "/orgs/{name}"


@dataclass
class Case:
    """`records` are the audited actions, or None for a form that starts a job or only reads."""

    pattern: str
    fields: str = ""
    records: str | None = None
    invalid: str = ""
    after: tuple[str, ...] = ()
    """The names of the cases that prepare this one."""
    path: dict[str, str] = field(default_factory=dict)


def user(act, records, fields="", after=()):
    return Case(
        "/admin/users/{name}/{act}", fields, records, "", after, {"name": "tomas", "act": act}
    )


HOOK, CI = "url=https://ci.example.org/hook", "issuer=github&sources=acme/ledger"
CASES = {
    "announce": Case("/admin/announcement", "text=Sunday&level=warn", "notice.set", 'text=a"b'),
    "clear": Case("/admin/announcement/clear", "", "notice.clear", after=("announce",)),
    "backup": Case("/admin/backups/new"),
    "evict": Case("/admin/cached-packages/evict", "package:jason=on&confirm_lockout=yes"),
    "refresh": Case("/admin/cached-packages/refresh", "package:jason=on"),
    "forget": Case("/admin/cached-packages/{name}/forget", "version=1.0.0", "mirror.evict"),
    "checks": Case("/admin/checks"),
    "revoke any key": Case("/admin/keys/revoke", "owner=org:acme&name=ci", "key.remove", after=("organization key",)),
    "allow name": Case("/admin/names/allow", "repository=acme&name=plug&wins=own", "name.allow", "name=A B"),
    "disallow name": Case("/admin/names/disallow", "repository=acme&name=plug", "name.disallow", after=("allow name",)),
    "reserve": Case("/admin/names/reserve", "pattern=acme_*", "name.reserve", "pattern=A B"),
    "release": Case("/admin/names/release", "pattern=acme_*", "name.release", after=("reserve",)),
    "any organization": Case("/admin/organizations", "name=north&admin=tomas", "organization.create", "admin=nobody"),
    "any member": Case("/admin/organizations/{name}/members", "who=Tomas&role=write", "organization.member.role", "who=nobody"),
    "retry email": Case("/admin/outgoing-email/again", "moment={mail.moment}&to={mail.to}&n={mail.n}", "mail.retry", after=("member",)),
    "any owner": Case(P + "/owner", "who=tomas", "owner.add", "who=nobody"),
    "remove package": Case(P + "/remove", "confirm=ledger&reason=leak", "package.remove", "confirm=other"),
    "public": Case("/admin/repositories/public-packages", "choice=refuse", "public_packages.refuse"),
    "quota": Case("/admin/repositories/quota", "repository=acme&mebibytes=5&packages=7", "quota.set", "packages=x"),
    "rule": Case("/admin/rules/new", "kind=deny&pattern=left_pad&reason=old", "rule.add", "pattern=A B"),
    "remove rule": Case("/admin/rules/remove", "id=deny left_pad", "rule.remove", after=("rule",)),
    "scan": Case("/admin/secrets/scan"),
    "source": Case("/admin/sources", "url=https://git.example.org/acme", "source.add", "url=nowhere"),
    "remove source": Case("/admin/sources/remove", "url=https://git.example.org/acme", "source.remove", after=("source",)),
    "exempt": Case("/admin/sso/exempt", "username=tomas", "sso.exempt", "username=nobody"),
    "unexempt": Case("/admin/sso/exempt/remove", "username=tomas", "sso.unexempt", after=("exempt",)),
    "group": Case("/admin/sso/groups", "group=ops&organization=acme&role=write", "group.map", "group="),
    "unmap": Case("/admin/sso/groups/remove", "group=ops&right=acme:write", "group.unmap", after=("group",)),
    "require": Case("/admin/sso/require", "duration=30d&confirm_lockout=yes", "sso.require", "duration=soon"),
    "count": Case("/admin/storage/count"),
    "test storage": Case("/admin/storage/test"),
    "upstream": Case("/admin/upstream", "complete=off&paused=on&quota=5G", "mirror.settings", "quota=big"),
    "test upstream": Case("/admin/upstream/test"),
    "user": Case("/admin/users/new", "username=nora&email=nora@example.org", "user.create email.add email.primary email.public password.reset.init", "email=nora"),
    "suspend": user("suspend", "user.suspend"),
    "resume": user("resume", "user.resume", after=("suspend",)),
    "disable": user("disable", "user.update"),
    "enable": user("enable", "user.update", after=("disable",)),
    "promote": user("promote", "user.update"),
    "demote": user("demote", "user.update", after=("promote",)),
    "link": user("link", "password.reset.init"),
    "vendor": Case("/admin/vendors", "name=oban&url={world.url}&org=acme&token={license}&fingerprint={world.vendor.fingerprint}", "upstream.add", "org=nowhere"),
    "change vendor": Case("/admin/vendors/{name}", "url={world.url}&org=acme&packages=oban_pro", "upstream.change", "org=nowhere", ("vendor",), {"name": "oban"}),
    "test vendor": Case("/admin/vendors/{name}/test", after=("vendor",), path={"name": "oban"}),
    "remove vendor": Case("/admin/vendors/{name}/remove", "", "upstream.remove", "", ("vendor",), {"name": "oban"}),
    "hub webhook": Case("/admin/webhooks", HOOK, "hook.add", "url=nowhere"),
    "rotate": Case("/admin/webhooks/{id}", "act=secret", "hook.change", after=("hub webhook",)),
    "email": Case("/dashboard/emails", "email=ada@example.com", "email.add", "email=ada@example.org"),
    "remove email": Case("/dashboard/emails/{action}", "email=ada@example.com", "email.remove", "", ("email",), {"action": "remove"}),
    "key": Case("/dashboard/keys", "name=laptop&api=read", "key.generate", "name="),
    "revoke key": Case("/dashboard/keys/revoke", "name=laptop", "key.remove", after=("key",)),
    "revoke keys": Case("/dashboard/keys/revoke-all", "", "key.remove"),
    "notifications": Case("/dashboard/notifications", "mail:advisory=on", "email.options"),
    "password": Case("/dashboard/password", f"current={PASSWORD}&password=another password", "password.update", "password=short"),
    "profile": Case("/dashboard/profile", "full_name=Ada L&handle:GitHub=ada", "user.update", "handle:GitHub=@ada"),
    "begin": Case("/dashboard/security/begin", "", ""),
    "enable 2FA": Case("/dashboard/security/confirm", "code={code}", "security.update", "code=1", ("begin",)),
    "recovery": Case("/dashboard/security/recovery", "", "security.rotate_recovery_codes", after=("enable 2FA",)),
    "disable 2FA": Case("/dashboard/security/off", "code={code}", "security.update", "code=1", ("enable 2FA",)),
    "sessions": Case("/dashboard/sessions/revoke", "", "session.revoke_all"),
    "follow": Case("/follow/{repository}/{name}", "kind=feed", "key.generate"),
    "approvals": Case(M + "/approvals", "approvals=1&confirm_lockout=yes", "publishing.change", "approvals=2"),
    "owner": Case(M + "/owner", "who=tomas&level=maintainer", "owner.add", "who=nobody"),
    "disown": Case(M + "/disown", "who=tomas", "owner.remove", after=("owner",)),
    "publisher": Case(M + "/publisher", CI, "publisher.add", "sources=a b"),
    "unpublisher": Case(M + "/unpublisher", "id={publisher.id}", "publisher.remove", after=("publisher",)),
    "trusted only": Case(M + "/trusted-only", "only=yes", "publisher.only", after=("publisher",)),
    "retention": Case(M + "/retention", "keep=7&keep_days=2w&only=all&act=save", "retention.set", "keep_days=two weeks"),
    "retire": Case(M + "/retire", "version=1.0.0&reason=security&message=Leak", "release.retire", "message=" + "x" * 200),
    "unretire": Case(M + "/unretire", "version=1.0.0", "release.unretire", after=("retire",)),
    "exemptions": Case(M + "/secret-scan", "secret_scan_ignore=test/**", "publishing.change", "secret_scan_ignore=" + "x" * 999),
    "organization": Case("/orgs", "name=north", "organization.create", "name=acme"),
    "invite": Case(ORG + "/invitations", "email=nora@example.org&role=write", "organization.invite", "email="),
    "organization key": Case(ORG + "/keys", "key=ci&preset=fetch&days=30", "key.generate", "key="),
    "administration": Case(ORG + "/keys/administration", "key=ci&may=yes", "key.grant", after=("organization key",)),
    "revoke organization key": Case(ORG + "/keys/revoke", "key=ci", "key.remove", after=("organization key",)),
    "member": Case(ORG + "/members", "who=lena&role=write", "organization.member.add", "who=nobody"),
    "remove member": Case(ORG + "/members/{who}", "role=", "organization.member.remove"),
    "policy": Case(ORG + "/policies", "policy=strict&visibility=private&hexpm:cooldown=7d", "policy.create", "hexpm:cooldown=soon"),
    "delete policy": Case(ORG + "/policies/delete", "policy=strict", "policy.delete", after=("policy",)),
    "new publisher": Case(ORG + "/publishers", CI + "&package=search", "publisher.add", "sources=a b"),
    "publishing": Case(ORG + "/publishing", "secret_scan=block&approvals=0", "publishing.change", "approvals=2"),
    "all retention": Case(ORG + "/publishing/retention", "keep=7&keep_days=2w&only=all&act=save", "retention.set", "keep_days=two weeks"),
    "webhook": Case(ORG + "/webhooks", HOOK, "hook.add", "url=nowhere"),
    "remove webhook": Case(ORG + "/webhooks/{id}", "act=remove", "hook.remove", after=("webhook",)),
    "setup": Case("/setup/key", "repository=acme&preset=fetch", "key.generate"),
}  # fmt: skip
WITHOUT_SUBJECT = {
    *("/admin/backups/download", "/admin/backups/verify", "/admin/jobs/{id}/stop"),
    *("/dashboard/delete", "/dashboard/sso/unlink", "/dashboard/sessions/{session}/revoke"),
    *("/dashboard/keys/tokens/{token}/revoke", "/staged/{repository}/{name}/{version}"),
    *(M + "/restore", ORG + "/publishing/restore", ORG + "/projects", ORG + "/projects/{project}"),
    *("/admin/sources/evict", "/oauth/authorize", "/oauth/device", "/oauth/device/authorize"),
}
"""Forms that are submitted only up to their handler, which needs an item that this hub lacks."""
SIGN_IN_STEPS = {
    *("/first-run", "/signup", "/invitation", "/email/verify", "/password/new", "/password/reset"),
    *("/login", "/login/code", "/login/link", "/login/sso/account", "/login/sso/link", "/logout"),
    *("/login/confirm", "/login/confirm/code", "/login/confirm/link", "/login/confirm/mail"),
}
"""Nothing interrupts these. See test_repeated_forms.py."""
NOT_IN_THE_PIPELINE = {"/theme", "/mails/off", "/login/sso/logout"}


def test_every_route_has_a_case():
    listed = {case.pattern for case in CASES.values()}
    assert ROUTES.keys() == listed | WITHOUT_SUBJECT | SIGN_IN_STEPS | NOT_IN_THE_PIPELINE


def test_every_form_has_the_hidden_fields():
    missing = [
        path.name
        for path in (Path(web.__file__).parent / "templates").rglob("*.html")
        for form in re.findall(r"<form\s.*?</form>", path.read_text(), re.DOTALL)
        if 'method="post"' in form and not re.search(r'proof\(|hidden\(|name="once"', form)
    ]
    assert sorted(missing) == ["layout.html", "unsubscribe.html"]


class Administrator(Browser):
    """Fills in the forms of `CASES`."""

    def __init__(self, world):
        super().__init__(world.hub)
        self.world = world

    def rows(self, table):
        with self.hub.hub.store.view() as view:
            return list(view.scan(table))

    def actions(self):
        found = (row.action for row in self.rows(AuditRecord) if row.by == "user:ada")
        return Counter(
            action for action in found if action not in ("session.create", "session.revoke")
        )

    async def fill(self, case, more=""):
        tables = {"hook": Hook, "mail": Mail, "publisher": Publisher}
        known = {name: next(iter(self.rows(table)), None) for name, table in tables.items()}
        if "{code}" in case.fields:
            with suppress(IndexError):
                text = (await self.get("/dashboard/security/setup")).text
                self.secret = re.findall(r"<code>((?:[A-Z2-7]{4} ?){8})</code>", text)[0]
            known["code"] = " ".join(grants.code(self.hub, self.secret.replace(" ", "")))
        text = f"{case.fields}&{more}".format(world=self.world, license=LICENSE, **known)
        fields = dict(each.split("=", 1) for each in text.split("&") if each)
        name = "ledger" if "{repository}" in case.pattern else "acme"
        path = dict.fromkeys(("session", "token", "version", "project"), "1") | case.path
        path = {"repository": "acme", "name": name, "who": "tomas", **path}
        url = case.pattern.format(id=known["hook"].id if known["hook"] else "1", **path)
        hidden = (await self.get("/orgs")).form("/orgs").fields
        return url, {name: hidden[name] for name in IDENTITY} | fields

    async def prepare(self, case):
        for each in map(CASES.get, case.after):
            await self.prepare(each)
            assert (await self.post(*await self.fill(each))).status in (200, 303)

    async def interrupt(self, case):
        """Submit the form after an hour, or after a sign-out. Returns its URL and the next page."""
        url, fields = await self.fill(case)
        self.hub.clock.advance(3601)
        if ROUTES[case.pattern].allow is not RECENTLY_AUTHENTICATED:
            cookies = dict(self.cookies)
            await self.send("/dashboard", "/logout")
            self.cookies = cookies
        before = self.actions()
        prompt = await self.get((await self.post(url, fields)).location)
        action = prompt.address.partition("?")[0]
        signed_in = await self.submit(prompt, action, username="ada", password=PASSWORD)
        page = await self.open(signed_in.location)
        assert NOT_SAVED in page.text
        assert "Submit form" not in page.text, "form_actions.py lacks this form"
        assert self.actions() == before
        return url, page


@pytest.fixture
async def ada(tmp_path, upstream_keys):
    async with providers.providing() as provider:
        settings = providers.settings(provider) | {
            "hexhub_backup_dir": str(tmp_path / "backups"),
            "hexhub_backup_passphrase": "a passphrase for backups",
        }
        async with with_vendor(tmp_path / "hub", upstream_keys[0], **settings) as world:
            hub = world.hub
            person = await hub.user("ada", password=PASSWORD, admin=True)
            await hub.user("tomas")
            await hub.user("lena")
            for name, role in (("ada", "admin"), ("tomas", "read")):
                await world.mara.post("/api/orgs/acme/members", {"name": name, "role": role})
            await person.delete("/api/orgs/acme/members/mara")
            await person.publish(package("ledger"), repository="acme")
            browser = Administrator(world)
            await browser.sign_in("ada", PASSWORD)
            yield browser
            assert not hub.faults, hub.faults[0]


def shows(page, url, name, value):
    """Whether one of the page's forms for `url` has this value in a field."""
    forms = re.findall(rf'<form[^>]*action="{url}[?"].*?</form>', page.text, re.DOTALL)
    value = re.escape(html.escape(value).replace("&quot;", "&#34;"))
    kinds = (
        rf'[^>]*value="{value}"',
        rf"[^>]*>{value}</textarea>",
        r"[^>]*checked",
        rf'(?:(?!</select>).)*?<option(\s+value="{value}"\s+selected|\s+selected\s*>{value}<)',
    )
    field = rf'name="{re.escape(name)}"({"|".join(kinds)})'
    return any(re.search(field, form, re.DOTALL) for form in forms)


@pytest.mark.parametrize("name", CASES)
async def test_a_form_takes_effect_once(ada, name):
    case = CASES[name]
    await ada.prepare(case)
    before, spent = ada.actions(), len(ada.rows(SpentToken))
    if case.invalid:
        url, fields = await ada.fill(case, case.invalid)
        refused = await ada.post(url, fields)
        assert (refused.status, ada.actions()) == (422, before)
        assert len(ada.rows(SpentToken)) == spent
        assert re.search(r'aria-invalid="true"|banner bad', refused.text)
        unshown = {
            *IDENTITY,
            "confirm",
            "confirm_lockout",
            *interrupted_forms.SECRETS,
        }
        lost = [
            name
            for name, value in fields.items()
            if name not in unshown and not shows(refused, url, name, value)
        ]
        assert not lost
        assert (await ada.open(url)).status == 200

    url, page = await ada.interrupt(case)
    fields = page.form(url).fields
    for secret in interrupted_forms.SECRETS.keys() & fields.keys():
        assert fields[secret] == ""
        fields[secret] = (await ada.fill(case))[1][secret]
    spent = len(ada.rows(SpentToken))
    first, second = await asyncio.gather(ada.post(url, fields), ada.post(url, fields))
    reloaded = await ada.post(url, fields)
    assert first.status in (200, 303), re.sub(r"<[^>]*>|\s+", " ", first.text)
    if first.status == 303:
        assert first.location == second.location == reloaded.location
        assert "Saved." not in (await ada.open(first.location)).text
    if case.records is None:
        assert len(ada.rows(SpentToken)) <= spent + 1
        assert max((ada.actions() - before).values(), default=1) == 1
        return
    assert first.text == second.text == reloaded.text
    repeated_forms._results.clear()  # as after a restart
    late = await ada.open((await ada.post(url, fields)).location)
    assert repeated_forms.ALREADY_SUBMITTED in late.text
    assert ada.actions() - before == Counter(case.records.split())
    assert len(ada.rows(SpentToken)) == spent + 1


@pytest.mark.parametrize("pattern", sorted(WITHOUT_SUBJECT))
async def test_any_other_form_is_offered_again(ada, pattern):
    url, page = await ada.interrupt(Case(pattern, "file=one"))
    if pattern.startswith("/oauth/"):
        assert "submit it again" in page.text
    else:
        assert page.form(url).fields["file"] == "one"
