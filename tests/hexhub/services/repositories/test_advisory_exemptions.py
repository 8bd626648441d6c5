"""An exemption lifts one advisory from the advisory rules, until its last day."""

import json
from datetime import timedelta

import pytest

from tests.hexhub.browser import Browser
from tests.hexhub.cli.notices.name_scene import scene as scene
from tests.hexhub.domain.catalog.stored_advisories import put
from tests.support.advisories import record

pytestmark = pytest.mark.extended

DAY_S = 86_400


def exemption(scene, target="acme/billing", id="cve-2026-1", days=1):
    day = scene.hub.hub.now().date() + timedelta(days)
    return f"rules allow {target} --despite {id} --reason 'No fix' --expires {day}"


async def block(scene, target="acme/billing"):
    """Two databases describe one vulnerability, and only one names the other's ID."""
    await put(
        scene.hub,
        record("EEF-1", target.removeprefix("hexpm/"), aliases=["CVE-2026-1", "GHSA-aaaa"]),
        record("GHSA-aaaa", target.removeprefix("hexpm/")),
    )
    await scene.run(f"rules advisory high --repository {target.partition('/')[0]}")
    assert await scene.fetch(target) == 403


@pytest.mark.parametrize("target", ["acme/billing", "hexpm/jason"])
async def test_a_later_advisory_still_blocks(scene, target):
    await block(scene, target)
    assert (await scene.run(exemption(scene, target))).err == f"  allows {target} 1.0.0\n"
    assert await scene.fetch(target) == 200
    await put(scene.hub, record("EEF-2", target.removeprefix("hexpm/")))
    assert await scene.fetch(target) == 403


@pytest.mark.parametrize(
    ("target", "prefix"), [("acme/billing", "/repos/acme"), ("hexpm/jason", "/repo")]
)
async def test_no_cache_outlasts_the_last_day(scene, target, prefix):
    async def statuses():
        entry = await scene.mara.get(f"{prefix}/packages/{target.partition('/')[2]}")
        return entry.status, await scene.fetch(target)

    await block(scene, target)
    await scene.run(exemption(scene, target))
    clock, now = scene.hub.clock, scene.hub.hub.now()
    clock.stop()
    clock.advance(2 * DAY_S - now.timestamp() % DAY_S - 30)
    clock.moved = lambda: None  # the responses must expire without an invalidation
    assert [await statuses() for _ in range(3)] == [(200, 200)] * 3
    clock.advance(60)
    assert await statuses() == (403, 403)

    await scene.run(exemption(scene, target))
    assert await statuses() == (200, 200)


async def test_an_exemption_lifts_no_other_rule(scene):
    await block(scene)
    await scene.run(exemption(scene))
    for rule, name in (("cooldown 7d", "cooldown *"), ("deny *", "deny *")):
        await scene.run(f"rules {rule} --repository acme")
        assert await scene.fetch("acme/billing") == 403
        await scene.run(f"rules remove '{name}' --repository acme")


async def test_a_wrong_id_or_version_names_the_advisory_that_still_blocks(scene):
    await block(scene)
    added = await scene.run(exemption(scene, id="CVE-2026-7"))
    assert "acme/billing 1.0.0 is still blocked by 'advisory *': it has the advisory" in added.err
    assert "no known release" in (await scene.run(f"{exemption(scene)} --version 2.0.0")).err
    assert await scene.fetch("acme/billing") == 403


async def test_an_exemption_needs_a_reason_and_a_future_day(scene):
    for options, code in (
        ("--despite CVE-1", 2),
        ("--despite CVE-1 --reason x", 2),
        ("--despite CVE-1 --expires 2999-01-01", 2),
        ("--despite cooldown --expires 2999-01-01", 2),
        ("--expires 2999-01-01", 2),
        ("--despite CVE-1 --reason x --expires 2001-01-01", 5),
        ("--despite CVE-1 --reason x --expires soon", 5),
    ):
        assert (await scene.node("rules", "allow", "jason", *options.split())).code == code, options
    file = scene.folder / "hub.yaml"
    for rule in ("CVE-1 until 2999-01-01 jason", "CVE-1 jason # x", "CVE-1 until 2999-01-01 # x"):
        file.write_text(json.dumps({"rules": [f"allow-despite-advisory {rule}"]}))
        assert (await scene.node("apply", "-f", str(file))).code == 5, rule
    assert (await scene.run("rules list")).out == "no rules\n"


async def test_an_exemption_survives_an_export_and_an_apply_even_if_it_has_expired(scene):
    async def stored():
        rules = json.loads((await scene.run("rules list --json")).out)
        return [each | {"created_at": None} for each in rules]

    await scene.run(f"{exemption(scene)} --version '~> 1.0'")
    before, file = await stored(), scene.folder / "hub.yaml"
    file.write_text((await scene.run("export")).out)
    await scene.run("rules remove 'allow-despite-advisory CVE-2026-1 acme/billing ~> 1.0'")
    scene.hub.clock.advance(3 * DAY_S)
    await scene.run(f"apply -f {file}")
    assert await stored() == before != []
    assert "nothing to change" in (await scene.run(f"apply -f {file}")).out


async def test_the_form_adds_an_exemption(hub):
    await hub.user("root", admin=True, password="correct horse battery")
    await (root := Browser(hub)).sign_in("root", "correct horse battery")
    fields = {"pattern": "cowlib", "advisory": "CVE-1", "expires_on": "2999-01-01"}
    fields["kind"] = "allow-despite-advisory"
    assert (await root.send("/admin/rules", "/admin/rules/new", **fields)).status == 422
    await root.send("/admin/rules", "/admin/rules/new", reason="No fix", **fields)
    assert "despite CVE-1, until 2999-01-01" in (await root.get("/admin/rules")).text


@pytest.mark.parametrize("target", ["acme/billing", "hexpm/jason"])
async def test_an_exemption_that_has_no_effect_warns(scene, target):
    await block(scene, target)
    assert (
        "has the advisory CVE-2026-7. Check"
        in (await scene.run(exemption(scene, target, "CVE-2026-7"))).err
    )
    await scene.run(f"rules allow {target}")
    assert "still overrides all other" in (await scene.run(exemption(scene, target))).err


@pytest.mark.parametrize("target", ["acme/billing", "hexpm/jason"])
async def test_an_exemption_is_credited_only_with_the_releases_that_it_unblocks(scene, target):
    async def credit(id):
        added = await scene.run(exemption(scene, target, id))
        explained = await scene.run(f"rules explain {target} 1.0.0")
        return f"allows {target} 1.0.0" in added.err, explained.out

    is_credited, explanation = await credit("CVE-2026-7")
    assert (is_credited, "No fix" in explanation) == (False, False)
    await block(scene, target)
    await put(scene.hub, record("EEF-2", target.removeprefix("hexpm/")))
    assert not (await credit("CVE-2026-1"))[0]  # the other advisory still blocks the release
    is_credited, explanation = await credit("EEF-2")
    assert (is_credited, "EEF-2" in explanation) == (True, True)
    assert await credit("GHSA-aaaa") == (False, explanation)  # an alias of an exempted advisory
