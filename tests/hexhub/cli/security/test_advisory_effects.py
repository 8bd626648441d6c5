"""`advisory import` shows what a small file affects, and reads no list of names for a large one."""

import json

import pytest

from tests.hexhub.cli.notices.name_scene import scene as scene
from tests.support.advisories import record

pytestmark = pytest.mark.extended


async def import_records(scene, *records):
    (file := scene.folder / "advisories.json").write_text(json.dumps(records))
    return await scene.node("advisory", "import", str(file))


async def test_a_small_file_lists_the_affected_releases(scene):
    done = await import_records(
        scene,
        record("A-1", "acme/billing", "jason", "oban/oban_pro"),
        record("A-2", "open", versions=["2.0.0"]),
        record("A-3", "open", withdrawn=True),
    )
    assert done.err.splitlines() == [
        "  A-1 affects acme/billing 1.0.0, hexpm/jason 1.0.0, oban/oban_pro 1.0.0",
        "  A-2 affects no known release",
        "  A-3 is withdrawn",
    ]


@pytest.mark.parametrize(
    ("name", "code"), [("Billing", 0), ("acme/billing", 0), ("twin", 10), ("zenith/billing", 10)]
)
async def test_a_name_that_contradicts_its_purl_is_reported(scene, name, code):
    value = record("A-1", "acme/billing")
    value["affected"][0]["package"]["name"] = name
    done = await import_records(scene, value)
    assert (done.code, "contradicts the purl" in done.err) == (code, bool(code))


async def test_a_large_file_does_not_scan_the_cache(scene, monkeypatch):
    monkeypatch.setattr(scene.hub.hub.mirror.cached, "batches", None)
    others = (record(f"B-{number}", f"other{number}") for number in range(44))
    done = await import_records(scene, record("A-1", "billing"), *others)
    (warning,) = done.err.splitlines()
    assert (done.code, "pkg:hex/acme/billing" in warning) == (0, True)
