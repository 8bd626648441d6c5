"""`hexhub gen-config`: the programs that read the files accept them."""

from __future__ import annotations

import re
import subprocess
from pathlib import Path

import pytest
from click.testing import CliRunner

from hexhub.cli import hexhub
from hexhub.cli.framework.node import Failed
from hexhub.cli.server import service
from hexhub.config import service_paths
from tests.deploy.generated_config import generated
from tests.end_to_end.support.balancers import Tls
from tests.programs import require

NODES = ["--node", "127.0.0.1:4001", "--node", "127.0.0.1:4002"]


def run(*command: str) -> str:
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout + done.stderr


def self_signed(folder: Path) -> tuple[Path, Path]:
    from tests.hexhub.http.certificates import write

    return write(folder, "hub.example.org")


def test_nginx_accepts_the_generated_configuration(tmp_path: Path) -> None:
    require("nginx")
    certificate, key = self_signed(tmp_path)
    text = generated("nginx", *NODES)
    text = text.replace("/etc/hexhub/tls/hub.example.org.pem", str(certificate))
    text = text.replace("/etc/hexhub/tls/hub.example.org.key", str(key))
    (tmp_path / "nginx.conf").write_text(
        f"pid {tmp_path}/pid; error_log stderr; events {{}} http {{ access_log off; {text} }}"
    )
    run("nginx", "-t", "-e", "stderr", "-p", str(tmp_path), "-c", str(tmp_path / "nginx.conf"))


def test_haproxy_accepts_the_generated_configuration(tmp_path: Path) -> None:
    require("haproxy")
    tls, text = Tls.issue(tmp_path / "tls", "hub.example.org"), generated("haproxy", *NODES)
    (tmp_path / "hub.example.org.pem").write_bytes(
        tls.certificate.read_bytes() + tls.key.read_bytes()
    )
    assert re.findall("bind .*", text) == ["bind :443 ssl crt /etc/hexhub/tls/hub.example.org.pem"]
    (tmp_path / "haproxy.cfg").write_text(text.replace("/etc/hexhub/tls", str(tmp_path)))
    run("haproxy", "-c", "-f", str(tmp_path / "haproxy.cfg"))


def test_haproxy_serves_plain_http_on_request_or_for_an_http_url() -> None:
    plain = generated("haproxy", *NODES, "--no-tls")
    assert re.findall("bind .*", plain) == ["bind :4000"]
    assert generated("haproxy", *NODES, HEXHUB_URL="http://hub.example.org") == plain


def test_caddy_accepts_the_generated_configuration(tmp_path: Path) -> None:
    require("caddy")
    (tmp_path / "Caddyfile").write_text(generated("caddy", *NODES))
    # Its home is where it would keep certificates; `validate` asks for none.
    home = ["env", f"HOME={tmp_path}", f"XDG_DATA_HOME={tmp_path}", f"XDG_CONFIG_HOME={tmp_path}"]
    config = ["--config", str(tmp_path / "Caddyfile"), "--adapter", "caddyfile"]
    assert "Valid configuration" in run(*home, "caddy", "validate", *config)


def test_systemd_accepts_the_unit(tmp_path: Path) -> None:
    require("systemd-analyze")
    unit = tmp_path / "hexhub.service"
    unit.write_text(generated("systemd", "--command", "/bin/true"))
    output = run("systemd-analyze", "verify", "--man=no", str(unit))
    assert "hexhub.service" not in output, output


@pytest.fixture
def service_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Stands for /etc/hexhub/hexhub.env."""
    file = tmp_path / "hexhub.env"
    monkeypatch.setattr(service_paths, "SETTINGS", tmp_path)
    monkeypatch.setattr(service_paths, "UNIT", tmp_path / "hexhub.service")
    return file


def test_the_service_can_write_to_the_configured_directories(service_file: Path) -> None:
    service_file.write_text(
        "# ours\nSTORAGE_PATH=/srv/hub objects\nPORT='443'\n\nUPSTREAM_ENABLED=false\n"
    )
    text = generated("systemd", "--command", "/opt/hexhub/bin/hexhub", HEXHUB_BACKUP_DIR="/backup")
    assert re.findall("ReadWritePaths=(.*)", text) == ["-/backup", '-"/srv/hub objects"']
    assert "ExecStart=/opt/hexhub/bin/hexhub serve\n" in text
    service_file.write_text("STORAGE_PATH=/var/lib/hexhub/objects\n")
    assert "ReadWritePaths" not in generated("systemd", "--command", "/bin/true")


def test_a_program_below_a_home_directory_is_refused(
    service_file: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    program = tmp_path / "home/mara/.venv/bin/python"
    program.parent.mkdir(parents=True)
    program.with_name("hexhub").touch()
    monkeypatch.setattr(service.sys, "executable", str(program))
    monkeypatch.setattr(service, "HOMES", (tmp_path / "home",))
    refused = CliRunner().invoke(hexhub, ["gen-config", "systemd"])
    assert isinstance(refused.exception, Failed)
    assert "/opt/hexhub" in str(refused.exception)
    monkeypatch.setattr(service, "HOMES", ())
    assert f"ExecStart={program.with_name('hexhub')} serve" in generated("systemd")


def test_systemd_creates_the_user(tmp_path: Path) -> None:
    require("systemd-sysusers")
    file = tmp_path / "etc/sysusers.d/hexhub.conf"
    file.parent.mkdir(parents=True)
    file.write_text(generated("sysusers"))
    run("systemd-sysusers", f"--root={tmp_path}")
    (user,) = (tmp_path / "etc/passwd").read_text().splitlines()
    assert re.fullmatch("hexhub:x:[0-9]+:[0-9]+:HexHub:/var/lib/hexhub:/.*nologin", user)


def test_nodes_come_from_the_cluster_settings_when_not_given() -> None:
    output = generated("caddy", CLUSTER_NODES="a@one,b@two:5001", PORT="4100")
    assert "reverse_proxy one:4100 two:4100 {" in output
    assert "hub.example.org {" in output
    assert "reverse_proxy 127.0.0.1:4000 {" in generated("caddy")


def test_proxies_listen_on_the_port_of_the_public_url() -> None:
    url = {"HEXHUB_URL": "https://hub.example.org:8443"}
    assert "\nhub.example.org:8443 {\n\ttls internal\n" in generated(
        "caddy", "--tls-internal", **url
    )
    assert "listen 8443 ssl;" in generated("nginx", **url)
    assert "\n[fd00::1]:8443 {\n" in generated("caddy", HEXHUB_URL="https://[fd00::1]:8443")
    assert "\nlocalhost {\n" in generated("caddy", HEXHUB_URL="")


def test_proxies_serve_the_documentation_host() -> None:
    docs = {"DOCS_HOST": "docs.example.org"}
    assert "\nhub.example.org, docs.example.org {\n" in generated("caddy", **docs)
    server = "{\n    listen 443 ssl;\n    server_name hub.example.org docs.example.org;"
    assert server in generated("nginx", **docs)
    docs = {"DOCS_HOST": "hub.example.org:8443"}
    assert "\nhub.example.org, hub.example.org:8443 {\n" in generated("caddy", **docs)
    assert "listen 8443 ssl;\n    server_name hub.example.org;" in generated("nginx", **docs)


def test_proxies_serve_the_alternate_https_urls() -> None:
    urls = {"HEXHUB_ALTERNATE_URLS": "https://replica.test:8443,http://10.1.0.1:4000"}
    assert "\nhub.example.org, replica.test:8443 {\n" in generated("caddy", **urls)
    server = "listen 8443 ssl;\n    server_name hub.example.org replica.test;"
    assert server in generated("nginx", **urls)


def test_ipv6_nodes_get_brackets_and_a_port() -> None:
    servers = "reverse_proxy [fd00::1]:4000 [fd00::2]:4000 [fd00::3]:4000 {"
    options = ("--node", "[fd00::1]", "--node", "fd00::2", "--node", "[fd00::3]:4000")
    assert servers in generated("caddy", *options)
    assert servers in generated("caddy", CLUSTER_NODES="a@[fd00::1],b@fd00::2,c@[fd00::3]:5000")


def test_ip_addresses_need_no_name_resolution() -> None:
    nodes = ("--node", "10.0.0.1", "--node", "fd00::2", "--node", "[fd00::3]:4001")
    for program in ("haproxy", "nginx"):
        assert not re.search("resolv|init-addr|dns", generated(program, *nodes))
    assert generated("nginx", *nodes, "--resolver", "10.0.0.53") == generated("nginx", *nodes)


def test_nginx_re_resolves_names_only_with_a_resolver() -> None:
    nodes = ("--node", "hub1", "--node", "10.0.0.2")
    assert "--resolver IP" in generated("nginx", *nodes)
    text = generated("nginx", *nodes, "--resolver", "fd00::53", "--resolver", "10.0.0.53:5353")
    servers = (
        "    server hub1:4000 max_fails=0 resolve;\n"
        "    server 10.0.0.2:4000 max_fails=0;\n"
        "    resolver [fd00::53]:53 10.0.0.53:5353 valid=2s;\n"
    )
    assert text.count(servers) == 2
    assert "--resolver IP" not in text


@pytest.mark.parametrize("resolver", ["", "dns.example.org", "10.0.0.53:dns", "10.0.0.53:65536"])
def test_an_invalid_resolver_is_refused(resolver: str) -> None:
    result = CliRunner().invoke(hexhub, ["gen-config", "nginx", "--resolver", resolver])
    assert result.exit_code == 2
    assert "is not an IP address" in result.stderr
