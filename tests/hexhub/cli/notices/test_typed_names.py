"""A command that blocks, revokes, removes or searches by name has its effect, or says that it has not.

Each command runs with ordinary mistakes in its name. A later request determines the effect.
"""

import json
import re
import shlex
from collections.abc import Callable
from dataclasses import dataclass
from datetime import timedelta
from fnmatch import fnmatchcase

import click
import pytest

from hexhub.cli.framework.node import Options
from hexhub.sites import operator
from hexhub.sites.operator.framework.specs import spec_of
from tests.hexhub.cli.command_tree import ALL
from tests.hexhub.cli.notices.name_scene import HOSTED, MIRRORED, PACKAGES, scene as scene
from tests.hexhub.grants import authorize_device, bearer, second_factor

KEYS = (("deplyo", "deploy"), ("Deploy", "deploy"), ("ci", "ci-2"), ("ci-2", "ci-2"))


def spellings(name):
    return (name[:-2] + name[-1], name), (name.upper(), name), (name, name)


def download_returns(status):
    async def probe(scene, target, output):
        return await scene.fetch(target) == status

    return probe


def prints(text):
    async def probe(scene, target, output):
        return text.format(target, name=target.rpartition("/")[2]) in output

    return probe


def no_longer_lists(line, text="{}"):
    async def probe(scene, target, output):
        listed = await scene.node(*shlex.split(line.format(target)))
        return text.format(target, name=target.rpartition("/")[2]) not in listed.out

    return probe


async def has_lost_access(scene, target, output):
    return await scene.fetch("acme/billing", scene.people[target]) != 200


async def is_explained(scene, target, output):
    is_blocked = await scene.fetch(target) == 403
    return ("1.0.0 refused by" if is_blocked else "1.0.0 passes") in output


async def write_lock(scene, target):
    repository, name = target.split("/")
    source = repository if repository in ("hexpm", "oban") else f"hexpm:{repository}"
    scene.locked.append(
        f'"{name}": {{:hex, :{name}, "1.0.0", "{"0" * 64}", [:mix], [], "{source}"}},\n'
    )
    (scene.folder / "mix.lock").write_text("%{\n" + "".join(scene.locked) + "}\n")


async def is_refused_in_table(scene, target, output):
    return f"{target.replace('/', ' ')} 1.0.0 refused" in " ".join(output.split())


async def cannot_publish(scene, target, output):
    return (await scene.publish(target, f"2.0.{next(scene.patches)}")).status != 201


async def has_no_owner(scene, target, output):
    return b"olaf" not in (await scene.mara.get(f"{api_path(target)}/owners")).body


def api_path(target):
    return "/api/repos/" + target.replace("/", "/packages/")


async def add_owner(scene, target):
    await scene.mara.put(f"{api_path(target)}/owners/olaf", {})


async def retire(scene, target):
    await scene.mara.post(
        f"{api_path(target)}/releases/1.0.0/retire", {"reason": "security", "message": "CVE"}
    )


async def add_advisory(scene, target):
    about = {"ecosystem": "Hex", "name": target, "purl": f"pkg:hex/{target}"}
    record = {
        "id": f"TEST-{target.replace('/', '-')}",
        "modified": "2026-01-01T00:00:00Z",
        "affected": [{"package": about, "versions": ["1.0.0"]}],
    }
    (scene.folder / "osv.json").write_text(json.dumps(record))
    await scene.run(f"advisory import {scene.folder}/osv.json")


async def accept_advisory(scene, target):
    day = scene.hub.clock.now().date() + timedelta(days=30)
    await scene.run(f"advisory accept acme {target} --reason test --expires {day}")


async def stage(scene, target):
    await scene.run(f"package publishing {target} --approvals 1")
    await scene.publish(target, "2.0.0")


async def sign_in(scene, target):
    scene.people[target] = bearer(scene.hub, target, await authorize_device(scene.hub, target))


async def enroll(scene, target):
    await second_factor(scene.hub, target)


async def add_policy(scene, target):
    (scene.folder / "policy.json").write_text("{}")
    await scene.run(f"policy put acme {target} {scene.folder}/policy.json")


@dataclass
class Case:
    line: str
    route: str
    names: tuple
    has_effect: Callable
    prepare: str | Callable = ""
    """A command or a function that runs for each target."""

    def words(self, typed, folder):
        (folder / "hub.yaml").write_text(f"rules: [deny {typed}]")
        files = {"FILE": f"{folder}/hub.yaml", "LOCK": f"{folder}/mix.lock"}
        return [files.get(word, word) for word in shlex.split(self.line.format(typed))]

    @property
    def command(self):
        return max((words for words in ALL if self.line.startswith(f"{words} ")), key=len)


BLOCKED, SERVED, MISSING = map(download_returns, (403, 200, 404))
OLAF, PACKAGE = spellings("olaf"), "/repos/{repository}/packages/{name}"
PUBLISHER = "publisher add {} --claim repository=a/b --workflow a.yml"
RETENTION = "retention set {} --keep 7"
CASES = [
    Case("rules deny {} --version '== 1.0.0'", "POST /rules", PACKAGES, BLOCKED),
    Case(
        "rules deny acme/billing --version {}",
        "POST /rules",
        (("1.0.1", "acme/billing"), ("1.0.0", "acme/billing")),
        BLOCKED,
    ),
    Case("rules cooldown 7d --package {}", "POST /rules", (*MIRRORED[:4], *HOSTED), BLOCKED),
    Case("rules license deny * --package {}", "POST /rules", (*MIRRORED[:4], *HOSTED), BLOCKED),
    Case("rules retired --package {}", "POST /rules", HOSTED, BLOCKED, retire),
    Case("rules advisory low --package {}", "POST /rules", HOSTED, BLOCKED, add_advisory),
    Case("rules allow {} --version 1.0.0", "POST /rules", HOSTED, SERVED, "rules deny {}"),
    Case(
        "rules remove 'deny {}'", "POST /rules/remove", MIRRORED + HOSTED, SERVED, "rules deny {}"
    ),
    Case("rules explain {} 1.0.0", "POST /rules/judge", PACKAGES, is_explained, "rules deny {}"),
    Case(
        "rules test --lock LOCK --deny {}",
        "POST /rules/judge",
        MIRRORED + HOSTED,
        is_refused_in_table,
        write_lock,
    ),
    # An apply reports only changes, and `hexpm/billing` repeats the rule for `billing`.
    Case("apply -f FILE", "PUT /setup", (*MIRRORED, *HOSTED[:2], *HOSTED[3:]), BLOCKED),
    Case("downloads --package {}", "GET /downloads", PACKAGES, prints("{} 1.0.0")),
    Case(
        "downloads --package billing --version {}",
        "GET /downloads",
        (("1.0", "1.0.0"), ("1.0.x", "1.0.0"), ("1.0.0", "1.0.0")),
        prints("billing {}"),
    ),
    Case("downloads --key {}", "GET /downloads", KEYS, prints("key {} ")),
    Case("downloads --org acme --key {}", "GET /downloads", KEYS, prints("key {} ")),
    Case("downloads --user {}", "GET /downloads", spellings("mara"), prints("user:{}")),
    Case("key revoke {} --org acme", "DELETE /keys/{name}", KEYS, has_lost_access),
    Case(
        "key grant {} repository:acme --remove --org acme",
        "POST /keys/{name}/permissions",
        KEYS,
        has_lost_access,
    ),
    Case("package remove {} --reason test", f"POST {PACKAGE}/remove", PACKAGES, MISSING),
    Case(
        "package remove {} 1.0.0 --reason test",
        f"POST {PACKAGE}/releases/{{version}}/remove",
        PACKAGES,
        MISSING,
    ),
    Case("package move {} hexpm", f"POST {PACKAGE}/move", HOSTED, MISSING),
    Case(
        "package remove-owner {} olaf",
        f"DELETE {PACKAGE}/owners/{{who}}",
        HOSTED,
        has_no_owner,
        add_owner,
    ),
    Case(
        "package reject {} 2.0.0 --reason test",
        "POST /staged/{repository}/{name}/{version}/{act}",
        HOSTED,
        no_longer_lists("package staged"),
        stage,
    ),
    Case(
        "package publishing {} --json",
        f"GET {PACKAGE}/publishing",
        HOSTED,
        prints('"approvals": 1'),
        stage,
    ),
    Case(
        "package disallow {}",
        "DELETE /names/allowed/{repository}/{name}",
        HOSTED,
        no_longer_lists("package allowed"),
        "package allow {}",
    ),
    Case(
        "package reserve {}",
        "POST /names/reserved",
        (*MIRRORED[:2], ("jason", "hexpm/jason")),
        MISSING,
    ),
    Case(
        "package release {}",
        "DELETE /names/reserved/{pattern}",
        spellings("jason"),
        no_longer_lists("package reserved"),
        "package reserve {}",
    ),
    Case(
        "package show acme/{}",
        "GET /repos/{repository}/packages/{name}",
        spellings("billing"),
        prints("acme/{}"),
    ),
    Case("package list {}", "GET /packages", spellings("acme"), prints("{}/billing")),
    Case("mirror show {}", "GET /mirror/kept", MIRRORED, prints("tarballs/{name}-")),
    Case(
        "mirror evict {}",
        "POST /mirror/evict",
        MIRRORED,
        no_longer_lists("mirror show {}", "tarballs/"),
    ),
    Case(
        "publisher list {}",
        "GET /publishers/{repository}/{package}",
        HOSTED,
        prints("a/b"),
        PUBLISHER,
    ),
    Case(
        "publisher only {}",
        "POST /publishers/{repository}/{package}/only",
        HOSTED,
        cannot_publish,
        PUBLISHER,
    ),
    Case(
        "retention show {} --json",
        "GET /retention/{repository}",
        HOSTED,
        prints('"keep": 7'),
        RETENTION,
    ),
    Case(
        "retention remove {}",
        "DELETE /retention/{repository}",
        HOSTED,
        no_longer_lists("retention list"),
        RETENTION,
    ),
    Case("user disable {}", "POST /users/{name}/disable", OLAF, has_lost_access),
    Case("user suspend {}", "POST /users/{name}/suspend", OLAF, has_lost_access),
    Case("user delete {} --yes", "POST /users/{name}/delete", OLAF, has_lost_access),
    Case("user sign-out {}", "POST /users/{name}/sessions/end", OLAF, has_lost_access, sign_in),
    Case(
        "user two-factor-off {}",
        "POST /users/{name}/two-factor/off",
        OLAF,
        no_longer_lists("user list --json", '"two_factor": true'),
        enroll,
    ),
    Case("user access {}", "GET /users/{name}/access", OLAF, prints("zenith")),
    Case(
        "org member remove acme {}",
        "DELETE /orgs/{organization}/members/{who}",
        OLAF,
        has_lost_access,
    ),
    Case(
        "org delete {} --reason test",
        "POST /orgs/{organization}/remove",
        spellings("zenith"),
        no_longer_lists("org list"),
    ),
    Case(
        "org invitation withdraw acme {}",
        "DELETE /orgs/{organization}/invitations/{email}",
        spellings("vera@example.org"),
        no_longer_lists("org invitation list acme"),
        "org invitation send acme {}",
    ),
    Case(
        "policy delete acme {}",
        "DELETE /orgs/{organization}/policies/{policy}",
        spellings("strict"),
        no_longer_lists("policy list acme"),
        add_policy,
    ),
    Case(
        "quota remove {}",
        "DELETE /quotas/{repository}",
        spellings("acme"),
        no_longer_lists("quota list", "77"),
        "quota set {} --packages 77",
    ),
    Case(
        "issuer remove {}",
        "DELETE /issuers/{name}",
        spellings("github"),
        no_longer_lists("issuer list"),
    ),
    Case(
        "issuer unmap github {}",
        "DELETE /issuers/{name}/logins/{login}",
        spellings("octocat"),
        no_longer_lists("issuer logins github"),
        "issuer map github {} olaf",
    ),
    Case(
        "sso remove {}",
        "POST /sso/groups/remove",
        spellings("developers"),
        no_longer_lists("sso list"),
        "sso map {} acme:read",
    ),
    Case(
        "vendor remove {} --yes",
        "DELETE /upstreams/{name}",
        spellings("oban"),
        no_longer_lists("vendor list"),
    ),
    Case(
        "advisory revoke acme {}",
        "DELETE /accepted-advisories/{organization}/{advisory}",
        spellings("CVE-2026-1234"),
        no_longer_lists("advisory accepted acme"),
        accept_advisory,
    ),
]
OTHER_COMMANDS = {
    "creates, grants or sets a value": """advisory accept, client create, webhook add, issuer add,
        advisory add, issuer map, key create, mirror add,
        mirror source add, announcement set, org create,
        org publishing, org member add, package add-owner, org member role, org invitation send, package allow,
        package approve, policy put, publisher add, quota set, retention set, retention keep-all,
        retention restore, rules license allow, sso map, vendor add, vendor set, user create,
        user verify-email, user enable, user password, user admin, user resume, sso exempt,
        sso require""",
    "takes a file, a URL, an IP address or a keyword": """advisory import, audit verify,
        backup create, backup extract, backup list, backup verify, backup restore, check,
        completion, config init,
        health, help, import static, import phoenix, import hub, login, logout, mirror key,
        mirror export, mirror import, mirror source remove, mirror source evict, network block,
        network unlimit, network forget, package export, package public, publish, verify, mirror set, mirror unset""",
    "takes a generated ID": """client remove, webhook test, webhook log, webhook resend, webhook switch,
        webhook secret, webhook remove, job attach, job stop, publisher remove,
        publisher reassign, publisher revoke""",
    "names a cluster member": """cluster join, cluster remove, cluster promote, cluster demote,
        cluster transfer, cluster recover""",
}
REFUSING = (
    "advisory accepted acm",
    "issuer logins githb",
    "issuer test githb",
    "org invitation list acm",
    "org member list acm",
    "package scan acme/biling",
    "package staged acm",
    "policy list acm",
    "retention run acme/biling",
    "vendor public-key obn",
    "user unlink olf",
)
"""Commands that are tested only with an unknown name."""
OTHER_ROUTES = {
    "takes its names from a file or another registry": (
        "* /import/*",
        "* /package-export/*",
        "POST /sources/fetch",
    ),
    "takes a generated ID, a URL, a member or nothing": (
        "POST /clients/{client}/remove",
        "DELETE /hooks/{id}",
        "DELETE /publishers/{repository}/{package}/{id}",
        "POST /publishers/{repository}/{package}/{id}/reassign",
        "DELETE /publishers/{repository}/{package}/{id}/grants/{organization}",
        "POST /sources/remove",
        "POST /sources/evict",
        "POST /networks/forget",
        "POST /cluster/members/{name}/remove",
        "DELETE /notice",
    ),
    "creates or sets a value": (
        "POST /publishers/{repository}/{package}",
        "PUT /retention/{repository}",
        "POST /retention/{repository}/restore",
        "POST /upstreams",
        "PUT /upstreams/{name}",
    ),
    "is in REFUSING": (
        "POST /secrets/scan",
        "POST /retention/{repository}/run",
        "POST /users/{name}/unlink",
    ),
}


def test_every_command_that_takes_a_name_is_listed():
    named = {
        words
        for words, command in ALL.items()
        for each in command.params
        if isinstance(each, click.Argument) or {"--package", "--key", "--deny"} & set(each.opts)
    }
    listed = {each.strip() for text in OTHER_COMMANDS.values() for each in text.split(",")}
    listed |= {case.command for case in CASES} | {line.rpartition(" ")[0] for line in REFUSING}
    assert named | {"apply"} == listed


def test_every_route_that_removes_or_names_a_package_is_listed():
    removes = r"^DELETE|\{package\}|/(remove|delete|revoke|block|disable|suspend|unlink|evict|forget|end|off)$"
    listed = [case.route for case in CASES] + [
        each for group in OTHER_ROUTES.values() for each in group
    ]
    unlisted = []
    for route in operator.routes():
        name, spec = f"{route.method} {route.pattern}", spec_of(route.handler)
        is_named = re.search(removes, name) or {"package", "pattern", "key"} & {
            *spec.body,
            *spec.query,
        }
        if is_named and not any(fnmatchcase(name, each) for each in listed):
            unlisted.append(name)
    assert unlisted == []


def is_reported(output):
    # A key's rotation cannot be told from this mistake, so a note names the remaining key.
    is_noted = "warning: " in output.err or "remains active" in output.err
    return output.code != 0 or is_noted or "No member was removed" in output.out


@pytest.mark.release
@pytest.mark.parametrize("case", CASES, ids=lambda case: case.line)
async def test_a_command_with_a_mistyped_name_takes_effect_or_reports_the_miss(
    scene, case, monkeypatch
):
    for target in dict.fromkeys(target for _, target in case.names):
        if callable(case.prepare):
            await case.prepare(scene, target)
        elif case.prepare:
            await scene.run(case.prepare.format(target))
        assert not await case.has_effect(scene, target, ""), f"{target} before the command"
    requests, send = [], Options.open

    def recording(options, method, path, **more):
        requests.append(f"{method} {path}")
        return send(options, method, path, **more)

    monkeypatch.setattr(Options, "open", recording)
    for typed, target in case.names:
        output = await scene.node(*case.words(typed, scene.folder))
        if not (has_effect := await case.has_effect(scene, target, output.out)):
            assert is_reported(output), (typed, output)
            assert output.code or not output.err or target in output.err, (typed, output)
    assert has_effect, "the last name is correct"
    assert any(fnmatchcase(each, re.sub(r"\{\w+\}", "*", case.route)) for each in requests)


async def test_an_unknown_name_is_not_an_empty_result(scene):
    assert [line for line in REFUSING if not is_reported(await scene.node(*line.split()))] == []


@pytest.mark.extended
@pytest.mark.parametrize(
    "case",
    [case for case in CASES if case.line.startswith(("rules deny {}", "rules explain", "apply"))],
    ids=lambda case: case.line,
)
async def test_a_public_namesake_does_not_hide_a_missed_target(scene, case):
    await scene.run("package allow acme/jason")
    assert (await scene.publish("acme/jason")).status == 201
    for typed in ("jason", "Jason" if case.command == "rules explain" else "jas*"):
        output = await scene.node(*case.words(typed, scene.folder))
        assert await scene.fetch("acme/jason") == 200
        assert "acme/jason" in output.err, (typed, output)
