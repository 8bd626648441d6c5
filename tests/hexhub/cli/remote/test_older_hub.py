"""Commands that a hub before 0.4.0 does not support."""

import pytest


@pytest.mark.parametrize(
    "command",
    ["tables check", "tables rebuild", "storage migration status", "storage migration cancel"],
)
def test_unknown_route_advises_an_upgrade(mock, command):
    mock.reply(404, {"status": 404, "message": "Page not found"}, {"x-hexhub-admin-api": "1"})
    output = mock.run(*command.split())
    assert (output.code, "upgrade the hub to 0.4.0" in output.err) == (3, True), output


def test_a_node_that_ignores_the_mirror_option_never_counts_as_safe(mock):
    safe = {"safe": True, "waits_for": "", "voters": 3, "lost": []}
    mock.reply(200, safe, {"x-hexhub-admin-api": "1"})
    output = mock.run("cluster", "status", "--wait", "--mirror")
    assert (output.code, "HexHub 0.11.0 or later" in output.err) == (6, True), output
