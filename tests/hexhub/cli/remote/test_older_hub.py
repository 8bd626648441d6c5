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
