"""Which node a local command addresses, and whose settings it uses."""

from __future__ import annotations

import errno
import os
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest

from hexhub.cli.diagnostics import health
from hexhub.cli.framework.node import Options
from hexhub.cli.server import serve
from hexhub.config import load
from hexhub.errors import CannotStart
from tests.hexhub.cli.commands import operated, run
from tests.hexhub.cli.local_machine import machine as machine


def test_stopped_service_supplies_its_settings(machine):
    machine.write("hexhub.env", "PORT=4100\nSTORAGE_PATH=objects\n")
    machine.write("hexhub.toml", "port = 1\nanonymous_read = false\n")
    for selector in ((), ("--data-dir", str(machine.data))):
        found = machine.settings(*selector)
        assert (found["PORT"], found["ANONYMOUS_READ"]) == ("4100", "false")
        assert found["STORAGE_PATH"] == str(machine.data / "objects")
    assert f"file {machine.etc}/hexhub.env" in machine.run("config", "show").out


def test_a_service_that_does_not_respond_is_left_to_systemctl(machine):
    machine.write("hexhub.service", f"Environment=DATA_DIR={machine.data}\n")
    assert "systemctl status hexhub" in machine.run("user", "list").err


def test_unit_drop_ins_and_options_apply_in_the_order_of_systemd(machine):
    machine.write("other.env", "HEXHUB_TITLE=file\n")
    machine.write(
        "hexhub.service",
        f"[Service]\nEnvironmentFile=-{machine.etc}/other.env\nExecStart=/bin/hexhub serve --port 7\n"
        f"Environment=DATA_DIR={machine.data} HEXHUB_TITLE=unit \\\n NODE_NAME=unit PORT=1\n",
    )
    machine.write("hexhub.service.d/a.conf", '[Service]\nEnvironment="NODE_NAME=hub7"\n')
    found = machine.settings()
    assert (found["HEXHUB_TITLE"], found["NODE_NAME"], found["PORT"]) == ("file", "hub7", "7")
    assert machine.settings(NODE_NAME="hub7")["DATA_DIR"] == str(machine.data)
    assert machine.settings(NODE_NAME="hub8")["DATA_DIR"] == str(machine.home / "hub8")


def test_service_reads_both_settings_files(machine):
    machine.data.mkdir()
    (machine.data / "hexhub.toml").write_text("port = 4100\n")
    machine.write("hexhub.toml", "port = 1\nanonymous_read = false\n")
    config = load({"STATE_DIRECTORY": str(machine.data)}, checkout=machine.data, home=machine.data)
    assert (config.port, config.anonymous_read) == (4100, "false")
    assert load({}, checkout=machine.data, home=machine.data).anonymous_read == "true"
    refused = machine.run("config", "init")
    assert (refused.code, f"{machine.data}/hexhub.toml already exists" in refused.err) == (5, True)


def deny_access(monkeypatch, folder):
    """Make a directory unsearchable. Its mode would not restrict root."""

    def denying(real):
        def stat(path, *arguments, **options):
            if str(path).startswith(f"{folder}/"):
                raise PermissionError(errno.EACCES, "Permission denied")
            return real(path, *arguments, **options)

        return stat

    monkeypatch.setattr(os, "stat", denying(os.stat))
    monkeypatch.setattr(os, "lstat", denying(os.lstat))
    monkeypatch.setattr(Path, "open", denying(Path.open))


@pytest.fixture
def read_service_config(machine, monkeypatch):
    """Load the settings as the service does at startup and on a reload."""
    machine.data.mkdir()
    monkeypatch.setenv("STATE_DIRECTORY", str(machine.data))
    return lambda: serve._read_config(Options(None, None, hub=""))


def test_service_refuses_a_settings_file_that_became_inaccessible(
    machine, monkeypatch, read_service_config
):
    machine.write("hexhub.toml", "anonymous_read = false\n")
    assert read_service_config().anonymous_read == "false"
    with monkeypatch.context() as patch:
        deny_access(patch, machine.etc)
        with pytest.raises(CannotStart, match=r"hexhub\.toml cannot be read: Permission denied"):
            read_service_config()
    (machine.etc / "hexhub.toml").unlink()
    assert read_service_config().anonymous_read == "true"


def test_service_without_a_settings_file_needs_no_access_to_its_directory(
    machine, monkeypatch, read_service_config
):
    deny_access(monkeypatch, machine.etc)
    for _ in range(2):
        assert read_service_config().files == ()


@pytest.mark.parametrize("folder", ["data", "etc"])
def test_broken_link_to_the_settings_file_is_an_error(machine, read_service_config, folder):
    (machine.folder / folder / "hexhub.toml").symlink_to(machine.folder / "unmounted.toml")
    with pytest.raises(CannotStart, match=r"hexhub\.toml cannot be read"):
        read_service_config()


def test_check_notes_a_setting_that_the_unit_overrides(machine):
    machine.write("hexhub.toml", 'data_dir = "/srv/hub"\nlog_format = "pretty"\n')
    output = machine.run("config", "check")
    assert (output.code, "log_format" in output.err) == (0, False)
    assert f"the service overrides data_dir in {machine.etc}/hexhub.toml" in output.err


def test_check_notes_a_settings_file_that_the_node_does_not_read(machine):
    file = machine.folder / "volume/hexhub.toml"
    file.parent.mkdir()
    file.write_text("anonymous_read = false\n")
    assert f"does not read {file}" in machine.run("config", "check", DATA_DIR="volume").err
    assert not machine.run("config", "check", DATA_DIR="volume", HEXHUB_CONFIG=str(file)).err


@pytest.mark.parametrize("names", [("TLS_CERT", "TLS_KEY"), ("UPSTREAM_PUBLIC_KEY_FILE",)])
def test_check_warns_about_a_key_file_that_cannot_be_loaded(machine, names):
    assert names[0] in machine.run("config", "check", **dict.fromkeys(names, "missing.pem")).err


def test_check_refuses_tracing_without_its_extra(machine, monkeypatch):
    monkeypatch.setitem(sys.modules, "opentelemetry", None)
    monkeypatch.delitem(sys.modules, "hexhub.runtime.telemetry.otel", raising=False)
    assert machine.run("config", "check").code == 0
    output = machine.run("config", "check", HEXHUB_OTEL_ENDPOINT="http://127.0.0.1:9")
    assert (output.code, "hexhub[otel]" in output.err) == (1, True)


def test_the_settings_file_is_ignored_if_a_custom_unit_does_not_read_it(machine):
    machine.write(
        "hexhub.service", f"[Service]\nUser=nobody\nEnvironment=DATA_DIR={machine.data}\n"
    )
    assert "would not read" in machine.run("config", "init").err
    machine.write("hexhub.toml", "anonymous_read = false\n")
    assert machine.settings()["ANONYMOUS_READ"] == "true"


def test_another_data_directory_ignores_the_service(machine):
    machine.write("hexhub.env", "PORT=4100\nHEXHUB_NONSENSE=1\n")
    machine.write("hexhub.toml", "not TOML")
    output = machine.run("config", "check", DATA_DIR=str(machine.folder / "other"))
    assert (output.code, output.err) == (0, "")
    assert "hexhub.toml is not TOML" in machine.run("config", "check").err


def test_shell_overrides_are_named_without_their_values(machine):
    machine.write("hexhub.env", f"PORT=4100\nSECRET_KEY_BASE={'a' * 32}\n")
    output = machine.run("config", "show", PORT="4100", SECRET_KEY_BASE="b" * 32)
    assert "this shell overrides SECRET_KEY_BASE, but" in output.err
    assert "a" * 32 not in output.out + output.err
    assert "b" * 32 not in output.out + output.err


@pytest.mark.parametrize(
    "command", ["cluster recover --discard-others b", "storage migrate --to s3"]
)
def test_offline_change_refuses_a_shell_that_contradicts_the_service(machine, command):
    machine.write("hexhub.env", f"STORAGE_PATH={machine.folder}/objects\n")
    output = machine.run(*command.split(), STORAGE_PATH=str(machine.folder / "elsewhere"))
    assert (output.code, "set STORAGE_PATH differently" in output.err) == (2, True)


@pytest.mark.parametrize("running", [False, True])
def test_change_refuses_two_candidates(machine, running):
    machine.write("hexhub.env", "")
    (machine.home / "hex_hub1").mkdir(parents=True)
    if running:
        machine.register(machine.home, machine.home / "hex_hub1")
        machine.register(machine.data, machine.data)
    for command in ("org create acme --admin mara", "cluster recover --discard-others b"):
        output = machine.run(*command.split())
        assert output.code == 2
        assert f"({machine.data})" in output.err
        assert f"({machine.home}/hex_hub1)" in output.err


def test_running_node_supplies_its_environment(machine):
    waiting = [sys.executable, "-c", "print(flush=True); input()", "serve", "--port=4100"]
    environ = {"NODE_NAME": "hub2", "ANONYMOUS_READ": "false"}
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with ExitStack() as stack:
        process = stack.enter_context(subprocess.Popen(waiting, env=environ, **pipes))
        stack.callback(process.kill)
        process.stdout.readline()
        machine.register(machine.home, machine.home / "hub2", process.pid, 4100)
        found = machine.settings()
        assert (found["NODE_NAME"], found["PORT"]) == ("hub2", "4100")
        assert found["ANONYMOUS_READ"] == "false"
        assert machine.settings(DATA_DIR=str(machine.home / "hub2"))["ANONYMOUS_READ"] == "true"
        assert machine.settings(PORT="4200")["NODE_NAME"] == "hex_hub1"


def test_health_waits_for_the_port_that_a_starting_node_registers(machine, monkeypatch):
    ports = []

    def request_health(options, _):
        ports.append(options.listening[1])
        if len(ports) == 1:
            machine.register(machine.home, machine.home / "hex_hub1", port=4200)
        return (503 if len(ports) == 1 else 200), b"{}"

    monkeypatch.setattr(health, "request_health", request_health)
    assert machine.run("health", "ready", "--wait", "120").code == 0
    assert ports == [4000, 4200]


@pytest.mark.parametrize(
    ("host", "warns"), [("Hub.example.com", True), ("docs.example.com", False)]
)
def test_docs_host_that_is_the_hubs_own_is_a_warning(tmp_path, host, warns):
    environ = {
        "DATA_DIR": str(tmp_path),
        "HEXHUB_URL": "https://hub.example.com",
        "DOCS_HOST": host,
    }
    output = run("config", "check", environ=environ)
    assert (output.code, "DOCS_HOST is the hub's own host" in output.err) == (0, warns)


@pytest.mark.parametrize(
    ("content", "line", "fix"),
    [
        (b"# hub\n\nexport HEXHUB_TITLE=s3cret\n", 3, "remove `export`"),
        (b"\xef\xbb\xbfHEXHUB_TITLE=s3cret\r\n", 1, "without a byte order mark"),
        ("HEXHUB_TITLE=s3cret\n".encode("utf-16"), 1, "save the file as UTF-8"),
        (b"A='1\n2'\nB=3\\\n4\nHEXHUB_TITLE s3cret\n", 5, "NAME=value"),
        (b"A=1\r\nHEXHUB_TITLE: s3cret==\r\n", 2, "letters, digits and underscores"),
        (b"=s3cret", 1, "letters, digits and underscores"),
        (b'A="1\nHEXHUB_TITLE=s3cret\n', 1, "close its quote"),
    ],
)
def test_line_that_systemd_ignores_fails_only_the_check(machine, content, line, fix):
    (machine.etc / "hexhub.env").write_bytes(content)
    checked, shown = machine.run("config", "check"), machine.run("config", "show")
    assert (checked.code, shown.code) == (1, 0)
    for output in (checked, shown):
        assert f"systemd ignores line {line} of {machine.etc}/hexhub.env" in output.err
        assert fix in output.err
        assert "s3cret" not in output.out + output.err
    assert machine.run("gen-config", "systemd", "--command", "/bin/hexhub").code == 0


def test_every_ignored_line_is_reported_and_the_others_apply(machine):
    machine.write("hexhub.env", "export ANONYMOUS_READ=false\nPORT=4100\nnonsense\n")
    assert machine.run("config", "check").err.count("systemd ignores line") == 2
    found = machine.settings()
    assert (found["ANONYMOUS_READ"], found["PORT"]) == ("true", "4100")


@pytest.mark.parametrize(
    ("value", "is_reported"),
    [
        ("s3cret # old", True),
        ("'s3cret' # old", True),
        ('"s3cret # old"', False),
        ("s3cret#1", False),
    ],
)
def test_inline_comment_is_a_warning(machine, value, is_reported):
    machine.write("hexhub.env", f"VAULT_TOKEN={value}\n # a comment\n")
    output = machine.run("config", "check")
    assert (output.code, "the comment after VAULT_TOKEN" in output.err) == (0, is_reported)
    assert "s3cret" not in output.err


def test_misspelled_variable_of_the_service_is_a_warning(machine):
    machine.write("hexhub.env", "ANONYMOUS_READS=false\n")
    output = machine.run("config", "check")
    assert (output.code, "did you mean ANONYMOUS_READ?" in output.err) == (0, True)


@pytest.mark.socket_only("tests the selection of a local node")
async def test_change_names_its_target_only_beside_another_node(machine, tmp_path, transport):
    async with operated(tmp_path, transport) as node:
        machine.write("hexhub.toml", "not TOML")  # the socket needs no settings
        implicit = {"DATA_DIR": "", "HOME": str(tmp_path / "home")}
        await node.hub.user("mara")
        machine.register(machine.data, machine.data)
        alone = await node(
            "key", "create", "c", "--user", "mara", "--permission", "api", **implicit
        )
        assert (alone.code, alone.err) == (0, "")
        (machine.home / "hex_hub1").mkdir(parents=True)
        output = await node(
            "key", "create", "a", "--user", "mara", "--permission", "api", **implicit
        )
        assert (output.code, len(output.out.split())) == (0, 1)
        assert output.err == f"hexhub: target: the systemd service ({machine.data})\n"
        assert (await node("user", "list", **implicit)).err == ""
        assert (await node("key", "create", "b", "--user", "mara", "--permission", "api")).err == ""
