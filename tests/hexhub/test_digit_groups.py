"""A period as a thousands separator is refused for retention, and otherwise causes a warning."""

import pytest

from hexhub import config
from hexhub.errors import Malformed
from hexhub.formats.configuration import digit_groups, hub_config_file
from hexhub.schema import Retention
from tests.hexhub.browser import Browser
from tests.hexhub.cli.commands import operated

PROBLEM = "1.000 means 1, not 1000: write it without a period"
PASSWORD = "correct horse battery"


def test_ordinary_fractions_are_no_problem():
    suspects = ["1.000", "10.000", "2.500", "1.000d", "100.000 MiB"]
    others = ["1000", "1.5", "1.0", "0.500", "1.125G", "1000.000", "1.0000", ""]
    assert [each for each in suspects + others if digit_groups.find_problem(each)] == suspects


@pytest.mark.parametrize("value", ["keep: 10.000", "keep_days: 1.000", "keep_days: 1.000d"])
def test_a_file_with_such_a_retention_is_refused(value):
    with pytest.raises(Malformed, match=r"line 1: .* write it without a period"):
        hub_config_file.read(f"organizations: {{acme: {{retention: {{{value}}}}}}}")


def test_such_a_setting_is_loaded_with_a_warning(tmp_path):
    loaded = config.load({"UPSTREAM_TIMEOUT": "30.000", "HEXHUB_TITLE": "1.000"}, checkout=tmp_path)
    assert [each.partition(",")[0] for each in loaded.warnings] == [
        "UPSTREAM_TIMEOUT: 30.000 means 30"
    ]


@pytest.mark.extended
async def test_commands_and_forms_refuse_a_retention_and_warn_of_other_values(tmp_path):
    async with operated(tmp_path) as node:
        hub, browser = node.hub, Browser(node.hub)
        await hub.organization("acme", await hub.user("mara", admin=True, password=PASSWORD))
        refused = await node("retention", "set", "acme", "--keep-days", "1.000")
        assert (refused.code, PROBLEM in refused.err) == (2, True)
        await browser.sign_in("mara", PASSWORD)
        form = ("/orgs/acme/publishing", "/orgs/acme/publishing/retention")
        assert PROBLEM in (await browser.send(*form, keep_days="1.000", act="save")).text
        with hub.hub.store.view() as view:
            assert list(view.scan(Retention)) == []

        (file := tmp_path / "hub.yaml").write_text(text := "quota: {packages: 1.000}")
        for output in (
            await node("quota", "set", "acme", "--bytes", "1.000"),
            await node("apply", "-f", str(file)),
            await node("config", "check", UPSTREAM_TIMEOUT="1.000s"),
        ):
            assert (output.code, output.err.count("means 1, not 1000")) == (0, 1), output
        admin = await hub.key("mara", "hub")
        applied = await admin.put("/api/admin/configuration", data=text.encode())
        assert applied.value["warnings"] == [f"line 1: {PROBLEM}"]
