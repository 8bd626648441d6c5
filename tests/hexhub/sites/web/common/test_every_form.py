"""Submits every form after the hour has passed, twice, with an invalid field, and from an old page."""

from __future__ import annotations

import asyncio
import html
import re
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import timedelta
from pathlib import Path

import msgspec
import pytest

from cluster import Record
from hexhub import schema
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import accounts
from hexhub.domain.sso import identities
from hexhub.http.routes import Router, segments
from hexhub.schema import AuditRecord, Hook, Mail, Publisher, SpentToken
from hexhub.sites import web
from hexhub.sites.web.common import repeated_forms, targets
from hexhub.sites.web.common.form_pipelines import RECENTLY_AUTHENTICATED
from tests.hexhub import grants
from tests.hexhub.browser import Browser
from tests.hexhub.mirror.release_checks import settle
from tests.hexhub.packages import package
from tests.hexhub.vendors import LICENSE, with_vendor
from tests.support import provider as providers
from tests.support.locks import mix_lock

PASSWORD = "a good password"
NOT_SAVED = "Your change is not saved yet"
ROUTES = {route.pattern: route for route in web.routes() if route.method == "POST"}
IDENTITY = ("csrf", "once", "account", "origin_page")
SECRETS = {"current", "password", "code", "token"}
UNRELATED = {Record, schema.SessionUse, schema.KeyUse, schema.CachedFileUse}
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
    "evict": Case("/admin/cached-packages/evict", "package:jason=on&confirm_lockout=yes", after=("cache",)),
    "refresh": Case("/admin/cached-packages/refresh", "package:jason=on"),
    "forget": Case("/admin/cached-packages/{name}/forget", "version=1.0.0", "mirror.evict", after=("cache",), path={"name": "jason"}),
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
    "block": Case(M + "/block", "release=1.0.0&why=Leak", "rule.add", "why=" + "x" * 201),
    "unblock": Case(M + "/unblock", "id=deny ledger == 1.0.0", "rule.remove", after=("block",)),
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
        for name in case.after:
            if name in CASES:
                await self.prepare(CASES[name])
            await self.run(cache if name == "cache" else name)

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
        assert "Submit form" not in page.text, "the route declares no form"
        assert self.actions() == before
        for each in (prompt, page):
            assert_no_secret(each, fields)
        return url, page

    async def run(self, *steps):
        """Change the hub as another tab or user would. A step is a case's name, or a function."""
        for step in steps:
            if callable(step):
                await step(self)
                continue
            response = await self.post(*await self.fill(CASES[step]))
            assert response.status in (200, 303), re.sub(r"<[^>]*>|\s+", " ", response.text)

    async def write(self, *rows, delete=()):
        def work(tx):
            for row in rows:
                tx.put(row)
            for row in delete:
                tx.delete(row)

        await self.hub.hub.store.transact(work)

    def stored(self):
        tables = (each for each in vars(schema).values() if isinstance(each, type))
        records = (each for each in tables if issubclass(each, Record) and each not in UNRELATED)
        return {each: self.rows(each) for each in records}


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
            browser.api, browser.backups = person, tmp_path / "backups"
            await browser.sign_in("ada", PASSWORD)
            yield browser
            assert not hub.faults, hub.faults[0]


def assert_no_secret(page, fields):
    for name in SECRETS & fields.keys():
        assert len(fields[name]) < 5 or fields[name] not in html.unescape(page.text), name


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
    secrets = SECRETS | ({"url"} if case.pattern.endswith("/webhooks") else set())
    if case.invalid:
        url, fields = await ada.fill(case, case.invalid)
        refused = await ada.post(url, fields)
        assert (refused.status, ada.actions()) == (422, before)
        assert len(ada.rows(SpentToken)) == spent
        assert re.search(r'aria-invalid="true"|banner bad', refused.text)
        assert_no_secret(refused, fields)
        unshown = {*IDENTITY, "confirm", "confirm_lockout", *secrets}
        lost = [
            name
            for name, value in fields.items()
            if name not in unshown and not shows(refused, url, name, value)
        ]
        assert not lost
        assert (await ada.open(url)).status == 200

    url, page = await ada.interrupt(case)
    fields = page.form(url).fields
    for secret in secrets & fields.keys():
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
    url, page = await ada.interrupt(Case(pattern, "act=one"))
    assert page.form(url).fields["act"] == "one"


@pytest.mark.parametrize("name", ["key", "policy", "vendor"])
async def test_an_undeclared_field_is_never_shown_again(ada, name):
    case = replace(CASES[name], fields=f"{CASES[name].fields}&passphrase=a future secret")
    refused = await ada.post(*await ada.fill(case, case.invalid))
    _, page = await ada.interrupt(case)
    assert "submit it again" in page.text
    assert "a future secret" not in page.text + refused.text


async def test_a_confirmation_asks_for_a_secret_again(ada):
    await ada.run("vendor")
    url = "/admin/vendors/oban"
    page = await ada.get(url)
    await ada.run("change vendor")
    question = await ada.submit(page, url, packages="oban_pro oban_web", token=LICENSE)
    assert "were changed after you opened the form" in question.text
    assert (LICENSE in question.text, question.form(url).fields["token"]) == (False, "")


async def test_every_field_of_a_page_is_declared(ada):
    await ada.run("vendor", "hub webhook", "publisher", "owner", "retire", "policy", "rule", "key")
    await ada.run("organization key", "invite", "group", "source", "reserve", cache, upload)
    paths = {each.page for each in TARGETS.values() if "{" not in each.page} - {STAGED}
    paths |= {
        each.pattern for each in web.routes() if each.pattern in ROUTES and "{" not in each.pattern
    }
    paths |= {"/dashboard", "/setup", "/admin/repositories", "/orgs/acme/publishing"}
    router, undeclared, count = Router(ROUTES.values()), set(), 0
    for path in sorted(paths - SIGN_IN_STEPS):
        text = (await ada.get(path)).text
        for action, form in re.findall(
            r'<form\s+[^>]*?method="post"\s+action="([^"]*)"(.*?)</form>', text, re.DOTALL
        ):
            route, _ = router.find(None, "POST", segments(action))
            if route.pattern in {*SIGN_IN_STEPS, *NOT_IN_THE_PIPELINE, "/oauth/device"}:
                continue
            count += 1
            undeclared |= {
                (route.pattern, name)
                for name in set(re.findall(r'\sname="([^"]+)"', form)) - {"csrf", "lock"}
                if all(
                    each.label(name) is None and name not in each.secrets
                    for each in route.handler.forms
                )
            }
    assert (undeclared, count > 80) == (set(), True)


# Forms from a page whose target was deleted or replaced meanwhile


def command(*words):
    async def run(ada):
        output = await ada.world.node(*words)
        assert output.code == 0, output

    return run


async def revert(ada):
    assert (await ada.api.delete("/api/repos/acme/packages/ledger/releases/1.0.0")).status == 204


async def publish(ada):
    assert (await ada.api.publish(package("ledger", "1.0.1"), repository="acme")).status == 201


async def publish_public(ada):
    assert (await ada.api.publish(package("acorn"))).status == 201


async def revert_public(ada):
    assert (await ada.api.delete("/api/packages/acorn/releases/1.0.0")).status == 204


async def delete_tomas(ada):
    await ada.hub.hub.store.transact(accounts.delete, OPERATOR, "tomas", ada.hub.hub.now())


async def cache(ada):
    assert (await ada.api.get("/repo/tarballs/jason-1.0.0.tar")).status == 200
    await settle(ada.world.node)


async def upload(ada):
    lock = mix_lock({"acme/ledger": "1.0.0"})
    assert (await ada.api.put("/api/orgs/acme/projects/shop/lock", data=lock)).status == 200


async def remove_project(ada):
    assert (await ada.api.delete("/api/orgs/acme/projects/shop")).status == 204


async def accept(ada):
    terms = {
        "reason": ada.hub.hub.new_token(),
        "expires_on": str((ada.hub.hub.now() + timedelta(days=2)).date()),
    }
    assert (await ada.api.put("/api/orgs/acme/accepted-advisories/CVE-2026-1", terms)).status < 300


async def stage(ada):
    await ada.run("any member")
    await ada.run(command("org", "publishing", "acme", "--approvals", "1"))
    tomas = await ada.hub.key("tomas", "api")
    assert (await tomas.publish(package("draft"), repository="acme")).status < 300


async def sign_in_elsewhere(ada):
    await Browser(ada.hub).sign_in("ada", PASSWORD)


async def exchange(ada):
    await grants.exchange(ada.hub, ada.api)


async def link_sso(ada):
    hub = ada.hub.hub
    issuer = hub.auth.sso.settings.issuer
    await hub.store.transact(identities.link, OPERATOR, "ada", issuer, "1", "Ada", hub.now())


async def expire(ada):
    release, now = ada.rows(schema.Release)[0], ada.hub.hub.now()
    key = {"repository": "acme", "package": "ledger", "version": "0.9.0"}
    old = msgspec.structs.replace(release, version="0.9.0")
    await ada.write(schema.ExpiredRelease(**key, release=old, expired_at=now))


async def start_job(ada):
    await ada.write(msgspec.structs.replace(ada.hub.hub.jobs.new_job("storage.count", "a"), id="1"))


async def pin_source(ada):
    now = ada.hub.hub.now()
    row = {"location": "git.example.org/acme/a", "checksum": bytes(32), "size": 1}
    await ada.write(schema.SourceFile(**row, fetched_at=now, used_at=now))


async def fail_email(ada):
    await ada.write(*(msgspec.structs.replace(row, error="refused") for row in ada.rows(Mail)))


async def back_up(ada):
    hub = ada.hub.hub
    await hub.backups.run(hub.backup_source(), lambda *_: None)


async def lose_backups(ada):
    for path in ada.backups.glob("*.tar*"):
        path.unlink()


def drop(table):
    return lambda ada: ada.write(delete=ada.rows(table))


@dataclass
class Target:
    """`deleted` and `replaced` are the steps after the page was opened, and `before` precede it.

    A target whose name or ID is never used again has no `replaced`. `case` defaults to that of
    the same name, and `{id}` in its URL stands for any.
    """

    page: str
    deleted: tuple = ()
    replaced: tuple = ()
    before: tuple = ()
    case: Case | None = None


def removal(page, remove, add):
    return Target(page, (remove,), (remove, add))


MANAGE, KEYS, USERS = "/packages/acme/ledger?show=manage", "/orgs/acme?show=keys", "/admin/users"
STAGED, SHOP, SECURITY = (
    "/staged/acme/draft/1.0.0",
    "/orgs/acme/projects/shop",
    "/dashboard/security",
)
OF_PACKAGE = Target(MANAGE, (revert,), (revert, publish))
OF_VENDOR = removal("/admin/vendors/oban", "remove vendor", "vendor")
OF_USER = Target(USERS, (delete_tomas,))
OF_CACHE = Target("/admin/cached-packages/jason", ("forget",))
TARGETS = {
    "clear": Target("/admin/announcement", ("clear",), (command("announcement", "set", "Monday"),)),
    "forget": OF_CACHE,
    "revoke any key": removal("/admin/keys", "revoke any key", "organization key"),
    "disallow name": removal("/admin/names", "disallow name", "allow name"),
    "release": removal("/admin/names", "release", "reserve"),
    "retry email": Target("/admin/outgoing-email", (drop(Mail),), before=(fail_email,)),
    "any member": Target("/admin/organizations", (revert, command("org", "delete", "acme", "--yes", "--reason", "Closed"))),
    "any owner": Target("/admin/packages/hexpm/acorn", (revert_public,), (revert_public, publish_public), (publish_public,), replace(CASES["any owner"], path={"repository": "hexpm", "name": "acorn"})),
    "remove package": Target("/admin/packages/acme/ledger", ("remove package",), (publish,)),
    "block": OF_PACKAGE,
    "unblock": removal(MANAGE, "unblock", "block"),
    "remove rule": removal("/admin/rules", "remove rule", "rule"),
    "remove source": removal("/admin/sources", "remove source", "source"),
    "unexempt": removal("/admin/sso", "unexempt", "exempt"),
    "unmap": removal("/admin/sso", "unmap", "group"),
    **dict.fromkeys(("suspend", "disable"), OF_USER),
    "resume": Target(USERS, ("resume", delete_tomas), ("disable",)),
    "enable": Target(USERS, ("enable", delete_tomas), ("enable", "suspend")),
    "promote": replace(OF_USER, replaced=("suspend",)),
    "demote": replace(OF_USER, replaced=("demote",)),
    "link": replace(OF_USER, replaced=("suspend",)),
    **dict.fromkeys(("change vendor", "test vendor", "remove vendor"), OF_VENDOR),
    "rotate": Target("/admin/webhooks/{id}", (drop(Hook),), ("rotate",)),
    "remove email": Target("/dashboard/emails", ("remove email",)),
    "revoke key": removal("/dashboard/keys", "revoke key", "key"),
    "recovery": Target(SECURITY, (drop(schema.TwoFactor),), ("recovery",)),
    "disable 2FA": Target(SECURITY, (drop(schema.TwoFactor),), (drop(schema.TwoFactor), lambda ada: grants.second_factor(ada.hub, "ada"))),
    "follow": replace(OF_PACKAGE, page="/packages/acme/ledger"),
    **dict.fromkeys(("approvals", "owner", "publisher", "retention", "exemptions"), OF_PACKAGE),
    "disown": Target(MANAGE, ("disown",), (revert, publish, "owner")),
    "unpublisher": removal(MANAGE, "unpublisher", "publisher"),
    "trusted only": replace(OF_PACKAGE, replaced=("trusted only",)),
    "retire": replace(OF_PACKAGE, replaced=("retire",)),
    "unretire": replace(OF_PACKAGE, replaced=("unretire",)),
    "administration": removal(KEYS, "revoke organization key", "organization key"),
    "revoke organization key": removal(KEYS, "revoke organization key", "organization key"),
    "remove member": Target("/orgs/acme?show=members", ("remove member",)),
    "change role": Target("/orgs/acme?show=members", ("remove member",), ("any member",), case=Case(ORG + "/members/{who}", "role=read")),
    "delete policy": removal("/orgs/acme?show=policies", "delete policy", "policy"),
    "remove webhook": Target("/orgs/acme/webhooks/{id}", ("remove webhook",), ("remove webhook", "webhook")),
    "revoke invitation": Target("/orgs/acme/invitations", (drop(schema.Invitation),), (drop(schema.Invitation), "invite"), ("invite",), Case(ORG + "/invitations", "act=withdraw")),
    "remove new publisher": Target("/orgs/acme/publishers", (drop(Publisher),), (drop(Publisher), "new publisher"), ("new publisher",), Case(ORG + "/publishers", "act=remove")),
    "remove retention": Target("/orgs/acme/publishing", (drop(schema.Retention),), (command("retention", "set", "acme", "--keep", "3", "--keep-days", "9"),), ("all retention",), Case(ORG + "/publishing/retention", "act=remove&shown=")),
    "restore": Target(MANAGE, (drop(schema.ExpiredRelease),), (expire,), (expire,), Case(M + "/restore")),
    "restore any": Target("/orgs/acme/publishing", (drop(schema.ExpiredRelease),), (expire,), (expire,), Case(ORG + "/publishing/restore")),
    "remove project": Target(SHOP, (remove_project,), (remove_project, upload), (upload,), Case(ORG + "/projects/{project}", "act=remove", path={"project": "shop"})),
    "revoke acceptance": Target("/orgs/acme/projects", (drop(schema.AcceptedAdvisory),), (accept,), (accept,), Case(ORG + "/projects", "act=revoke")),
    "reject": Target(STAGED, (drop(schema.StagedRelease),), (drop(schema.StagedRelease), stage), (stage,), Case("/staged/{repository}/{name}/{version}", "act=reject&reason=", path={"name": "draft", "version": "1.0.0"})),
    "session": Target("/dashboard/sessions", ("sessions",), (), (sign_in_elsewhere,), Case("/dashboard/sessions/{session}/revoke", path={"session": "[^/]+"})),
    "token": Target("/dashboard/keys", ("revoke keys",), (), (exchange,), Case("/dashboard/keys/tokens/{token}/revoke", path={"token": "[^/]+"})),
    "unlink": Target("/dashboard/sso", (drop(schema.Identity),), (drop(schema.Identity), link_sso), (link_sso,), Case("/dashboard/sso/unlink")),
    "stop": Target("/admin/jobs/1", (drop(schema.Job),), (), (start_job,), Case("/admin/jobs/{id}/stop")),
    "evict source": Target("/admin/sources", (drop(schema.SourceFile),), (), (pin_source,), Case("/admin/sources/evict")),
    "evict": replace(OF_CACHE, deleted=(command("mirror", "evict", "jason", "--yes"),)),
    **{act: Target("/admin/backups", (lose_backups,), (), (back_up,), Case(f"/admin/backups/{act}")) for act in ("verify", "download")},
}  # fmt: skip
CREATES = {
    *("allow name", "reserve", "any organization", "rule", "source", "exempt", "group", "user"),
    *("vendor", "hub webhook", "email", "key", "begin", "enable 2FA", "organization", "invite"),
    *("organization key", "member", "policy", "new publisher", "webhook", "setup"),
}
"""These overwrite nothing without a confirmation."""
EDITS = {
    "announce",
    "quota",
    "require",
    "upstream",
    "notifications",
    "profile",
    "publishing",
    "all retention",
}
"""Their subject always exists, and test_edit_forms.py covers a changed value."""
WITHOUT_TARGET = {
    *("backup", "refresh", "checks", "public", "scan", "count", "test storage", "test upstream"),
    *("revoke keys", "password", "sessions"),
}
"""These only read, or apply to everything that exists when they are submitted."""


def test_every_form_has_a_target_or_needs_none():
    assert CASES.keys() - TARGETS.keys() == CREATES | EDITS | WITHOUT_TARGET
    covered = {each.case.pattern for each in TARGETS.values() if each.case}
    unlisted = {each for each in WITHOUT_SUBJECT - covered if not each.startswith("/oauth/")}
    assert unlisted == {"/dashboard/delete"}


@pytest.mark.parametrize(
    ("name", "change"),
    [
        (name, each)
        for name in TARGETS
        for each in ("deleted", "replaced")
        if getattr(TARGETS[name], each)
    ],
)
async def test_a_form_of_an_outdated_page_changes_nothing(ada, name, change):
    target = TARGETS[name]
    case = target.case or CASES[name]
    await ada.prepare(case)
    await ada.run(*target.before)
    url, typed = await ada.fill(case)
    typed = {name: value for name, value in typed.items() if name not in IDENTITY}
    page = await ada.get(target.page.format(id=url.rpartition("/")[2]))
    candidates = [
        each for each in page.forms() if each.method == "post" and re.fullmatch(url, each.action)
    ]
    form = max(
        candidates,
        key=lambda each: (len(each.fields.items() & typed.items()), "shown" not in each.fields),
    )

    await ada.run(*getattr(target, change))
    await settle(ada.world.node)
    before = ada.stored()
    response = await ada.post(form.action, form.fields | typed)

    assert response.status == 303, re.sub(r"<[^>]*>|\s+", " ", response.text)
    shown = await ada.get(response.location)
    assert shown.status == 200
    assert targets.CHANGED in shown.text or targets.DELETED in shown.text
    assert "good flash" not in shown.text
    assert ada.stored() == before
