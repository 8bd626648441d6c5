"""Only `login --default` selects a hub, and only when no other target may be intended."""

import json
import time

import pytest

from hexhub.cli.common import local_node
from hexhub.cli.remote.credentials import CredentialFile, Login
from hexhub.config import data_directories, service_paths
from tests.hexhub.cli.commands import run


def store_login(url, *, default):
    file = CredentialFile(url)
    with file.lock():
        file.write(Login(url, "token", "refresh", time.time() + 3600, default=default))


@pytest.fixture
def laptop(mock, tmp_path, monkeypatch):
    """Run commands from an installed package, on a machine with a default hub and no node."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(data_directories, "in_checkout", lambda: False)
    monkeypatch.setattr(service_paths, "DATA", tmp_path / "service")
    monkeypatch.setattr(local_node.systemd, "is_configured", lambda: False)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / ".config"))
    store_login(mock.url, default=True)
    mock.reply(200, {"text": None, "level": None}).version_checks = [mock.version]
    return lambda *words, **environ: run(*words, environ={"HOME": str(tmp_path)} | environ)


@pytest.mark.parametrize("fields", [{}, {"default": False}], ids=["0.3.0", "current"])
def test_plain_login_never_replaces_a_node_that_has_yet_to_start(laptop, mock, fields):
    login = {"url": mock.url, "access_token": "a", "refresh_token": "r", "expires_at": 4e9}
    CredentialFile(mock.url).path.write_text(json.dumps(login | fields))
    output = laptop("notice", "clear")
    assert (output.code, mock.requests) == (6, [])
    assert "cannot reach a node in" in output.err


def test_corrupt_login_does_not_change_the_exit_code_of_a_local_command(laptop, mock):
    CredentialFile(mock.url).path.write_text("{")
    assert laptop("notice", "clear").code == 6


def test_default_hub_is_used_and_named(laptop, mock):
    output = laptop("notice", "clear")
    assert (output.code, output.err) == (0, f"hexhub: target: {mock.url}\n")
    [request] = mock.requests
    assert (request.method, request.headers["Authorization"]) == ("DELETE", "Bearer token")


@pytest.mark.parametrize(
    ("options", "environ"),
    [
        (["--hub="], {}),
        (["--data-dir", "absent"], {}),
        (["--data-dir", ""], {}),
        (["--config", "absent.toml"], {}),
        ([], {"HEXHUB_HUB": ""}),
        ([], {"DATA_DIR": "absent"}),
        ([], {"NODE_NAME": "absent"}),
        ([], {"HEXHUB_CONFIG": "absent.toml"}),
        ([], {"HEXHUB_API_KEY": "key of another hub"}),
        ([], {"HEXHUB_MISSPELLED": "1"}),
    ],
)
def test_options_and_variables_prevent_the_selection(laptop, mock, options, environ):
    assert laptop("notice", "clear", *options, **environ).code != 0
    assert not mock.requests


@pytest.mark.parametrize(
    "trace",
    [".local/share/hexhub/hex_hub1/secret", ".local/share/hexhub/run/own.lock", "service/secret"],
    ids=["default directory", "own DATA_DIR", "service"],
)
def test_stopped_node_prevents_the_selection(laptop, mock, tmp_path, trace):
    (tmp_path / trace).parent.mkdir(parents=True)
    (tmp_path / trace).touch()
    assert "cannot reach a node in" in laptop("notice", "clear").err
    assert not mock.requests


def test_several_defaults_select_no_hub(laptop, mock, start_mock):
    other = start_mock()
    store_login(other.url, default=True)
    output = laptop("notice", "clear")
    assert (output.code, mock.requests, other.requests) == (6, [], [])


def test_commands_for_this_machine_ignore_the_login(laptop, mock, monkeypatch):
    remote = []

    def record(result):
        return lambda options, *_: remote.append(options.is_remote) or result

    monkeypatch.setattr("hexhub.cli.doctor.run_checks", record([]))
    monkeypatch.setattr("hexhub.cli.diagnostics.health.request_health", record((200, b"{}")))
    for command in ("doctor", "health", "config show"):
        assert laptop(*command.split()).code == 0, command
    assert (remote, mock.requests) == ([False, False], [])
