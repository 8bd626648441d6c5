"""The CLI sends no command to a hub that is older than the previous release."""

import pytest

from hexhub import OLDEST_SUPPORTED

ADMIN_API = {"x-hexhub-admin-api": "1"}


@pytest.mark.parametrize(
    ("response", "expected"),
    [
        ((200, {"version": "0.9.0"}, {}), "runs HexHub 0.9.0, and"),
        ((200, [], {}), "of an unknown version"),
        ((404, {"message": "Page not found"}, ADMIN_API), "of an unknown version"),
        ((404, {"message": "Page not found"}, {}), "has no administration API"),
    ],
)
def test_an_older_hub_receives_no_command(mock, response, expected):
    mock.version = response
    output = mock.reply(200, {}).run("announcement", "clear")
    assert (output.code, mock.requests) == (6, [])
    assert expected in output.err
    assert f"{OLDEST_SUPPORTED} or later" in output.err


@pytest.mark.parametrize("version", [OLDEST_SUPPORTED, "0.100.0", "1.0.0rc1"])
def test_the_previous_release_and_later_ones_are_accepted(mock, version):
    mock.version = 200, {"version": version}, {}
    assert mock.reply(200, {}).run("announcement", "clear").code == 0
    assert [each.method for each in mock.requests] == ["DELETE"]
