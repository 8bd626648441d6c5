"""A rule's reason and a narrow grant work on every interface."""

import json

import pytest

from hexhub.domain.rules import release_rules
from hexhub.domain.rules.precedence import RuleSet
from hexhub.http import request_log
from tests.hexhub.cli.notices.name_scene import scene as scene
from tests.hexhub.hubs import AGENT
from tests.support.advisories import record
from tests.support.locks import mix_lock
from tests.support.polling import eventually

pytestmark = pytest.mark.extended

REASON = "CVE-1: leaks <tokens> # see wiki"
AUTOMATIC = ("cooldown 7d", "advisory high")


@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        ((), "cooldown advisory"),
        (("allow jason",), ""),
        (("allow-despite-cooldown jason == 1.0.0",), "advisory"),
        (("allow-despite-cooldown jason == 2.0.0",), "cooldown advisory"),
        (("allow-despite-cooldown Jason",), "cooldown advisory"),
        (("deny *", "allow-despite-cooldown jason"), "deny"),
        (("deny *", "allow-despite-deny jason"), "cooldown advisory"),
        (("deny *", "allow-despite-deny jason", "allow-despite-cooldown j*"), "advisory"),
        (("deny jason", "allow-despite-deny jason"), "deny"),
        (("deny jason == 1.0.0", "allow-despite-deny jason"), "deny"),
        (("deny *", "allow j*", "allow-despite-deny jason"), ""),
        (("allow j*", "deny jason", "allow-despite-deny jason == 1.0.0"), "cooldown advisory"),
    ],
)
def test_a_narrow_grant_lifts_only_its_kind_of_rule(lines, expected):
    rules = RuleSet(release_rules.parse_rule(each, None) for each in (*AUTOMATIC, *lines))
    found = rules.applicable("jason", "1.0.0")
    assert [each.kind for each in filter(None, (found.deny, *found.automatic))] == expected.split()


@pytest.mark.parametrize(("block", "despite"), [("cooldown 7d", "cooldown"), ("deny *", "deny")])
async def test_a_later_advisory_blocks_an_exempted_release(scene, block, despite):
    for line in (block, "advisory high"):
        await scene.run(f"rules {line} --repository acme")
    assert await scene.fetch("acme/billing") == 403
    added = await scene.run(f"rules allow acme/billing --despite {despite}")
    assert added.err == "  allows acme/billing 1.0.0\n"
    assert await scene.fetch("acme/billing") == 200

    (file := scene.folder / "advisory.json").write_text(json.dumps(record("A-1", "acme/billing")))
    await scene.run(f"advisory import {file}")
    assert await scene.fetch("acme/billing") == 403
    report = await scene.mara.post("/api/check", data=mix_lock({"acme/billing": "1.0.0"}))
    assert "the rule 'advisory *' blocks it" in str(report.value["findings"])
    await scene.run(f"rules remove 'allow-despite-{despite} acme/billing'")


async def test_a_narrow_grant_names_the_plain_one_that_remains(scene):
    assert "overrides later advisories" in (await scene.run("rules allow jason")).err
    added = await scene.run("rules allow jason --despite deny")
    assert "'allow jason' of hexpm still overrides" in added.err
    assert "every package" in (await scene.run("rules allow * --despite cooldown")).err


@pytest.mark.parametrize("rule", ["deny billing", "cooldown 7d", "license deny *"])
async def test_the_reason_appears_wherever_the_block_does(scene, rule):
    await scene.run(f"rules {rule} --repository acme --reason '{REASON}'")
    lock = mix_lock({"acme/billing": "1.0.0"})
    texts = [
        (await scene.run("rules list")).out,
        (await scene.run("rules explain acme/billing 1.0.0")).out,
        str((await scene.mara.post("/api/check", data=lock)).value["findings"]),
    ]
    for file in ("packages/billing", "tarballs/billing-1.0.0.tar"):
        response = await scene.mara.get(f"/repos/acme/{file}", User_Agent=AGENT)
        texts.append(response.headers["X-Hex-Message"])
        assert "X-Hex-Message" not in (await scene.hub.nobody.get(f"/repos/acme/{file}")).headers
    assert [each.count(REASON) for each in texts] == [1] * 5


async def test_one_private_line_names_the_newest_rules_of_a_package(scene):
    for patch in range(4):
        await scene.run(f"rules deny jason --version 2.0.{patch} --reason 'Lücke\n{patch}'")
        scene.hub.clock.advance(2)
    await scene.run("rules deny open")
    headers = (await scene.hub.nobody.get("/repo/packages/jason")).headers
    line = "The hub blocks jason 2.0.3 (Lucke 3), 2.0.2 (Lucke 2), 2.0.1 (Lucke 1) and more"
    line += ". A project on an allowed version needs no change"
    line += ". Otherwise, run HEX_COOLDOWN=0d mix deps.update jason"
    assert headers["X-Hex-Message"] == f'"{line}";level=warn'
    assert headers["Cache-Control"].startswith("private")
    assert "X-Hex-Message" not in (await scene.mara.get("/repo/packages/open")).headers


async def test_reasons_and_narrow_grants_survive_an_export_and_an_apply(scene):
    async def stored():
        rules = json.loads((await scene.run("rules list --json")).out)
        return {(each["repository"], each["id"], each["reason"]) for each in rules}

    for rule in ("deny oban/oban_pro", "allow acme/billing --despite deny", "license deny MIT"):
        await scene.run(f"rules {rule} --reason '{REASON}'")
    await scene.run("rules allow jason --despite cooldown --version 1.0.0")
    before, file = await stored(), scene.folder / "hub.yaml"
    file.write_text(text := (await scene.run("export")).out)
    for repository, id, _ in before:
        await scene.run(f"rules remove '{id}' --repository {repository}")
    await scene.run(f"apply -f {file}")
    assert await stored() == before
    assert "nothing to change" in (await scene.run(f"apply -f {file}")).out

    file.write_text(text.replace("CVE-1", "x" * 200))
    refused = await scene.node("apply", "-f", str(file))
    assert (refused.code, "at most 200 characters" in refused.err) == (5, True)


async def test_the_log_and_the_metrics_mark_a_refusal_with_status_200(scene, monkeypatch):
    logged = []
    monkeypatch.setattr(request_log.RequestLog, "enabled", True)
    record_request = request_log.RequestLog.record

    def capture(log, *arguments):
        log.add = lambda each: logged.append(json.loads(request_log._render([each])))
        record_request(log, *arguments)

    await scene.run("rules deny acme/billing")
    await scene.run("package remove acme/twin --reason Malware --yes")
    await scene.run("package reserve jason")
    monkeypatch.setattr(request_log.RequestLog, "record", capture)
    expected = {
        "/repos/acme/packages/billing": (200, "denied"),
        "/api/repos/acme/packages/billing/releases/1.0.0/download": (403, "denied"),
        "/repos/acme/packages/twin": (200, "removed"),
        "/repo/packages/jason": (200, "withheld"),
        "/repo/packages/billing": (404, "absent"),
        "/repos/zenith/packages/twin": (200, None),
    }
    for path in expected:
        await scene.mara.get(path, User_Agent=AGENT)
    await eventually(lambda: expected.keys() <= {each["path"] for each in logged})
    found = {each["path"]: (each["status"], each.get("refusal")) for each in logged}
    assert expected.items() <= found.items()
    metrics = (await scene.hub.nobody.get("/metrics")).body.decode()
    assert 'hexhub_repository_refusals_total{kind="denied"} 2.0' in metrics
    assert 'hexhub_mirror_refused_total{kind="deny"} 2.0' in metrics
