"""A load balancer in front of several nodes, with the unmodified output of `hexhub gen-config`."""

from __future__ import annotations

import grp
import json
import pwd
import re
import socket
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from tests.hexhub.http import certificates
from tests.ports import free_ports
from tests.programs import require as require
from tests.support.node import Response, RunningNode, request
from tests.support.polling import until


@dataclass(frozen=True)
class Tls:
    """The PEM files of a test CA, and of a server certificate that it issued."""

    authority: Path
    certificate: Path
    key: Path

    @classmethod
    def issue(cls, folder: Path, *hosts: str) -> Tls:
        folder.mkdir()
        return cls(*certificates.write_with_authority(folder, *hosts, issuer="load balancer CA"))


class Balancer:
    """Answers as a node does. `request` needs a listener without TLS."""

    def __init__(self, port: int) -> None:
        self.port = port

    def request(
        self,
        method: str,
        path: str,
        *,
        key: str | None = None,
        body: bytes | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> Response:
        """Send one request on a new connection."""
        return request(self.port, method, path, key=key, body=body, headers=headers)


def kind_of(program: str) -> str:
    """The program's name in `hexhub gen-config`."""
    return program.removeprefix("newest-")


@contextmanager
def in_front_of(
    program: str, nodes: Sequence[RunningNode], folder: Path, port: int = 0, tls: Tls | None = None
) -> Iterator[Balancer]:
    """A running `nginx`, `haproxy` or `caddy`, or its `newest-` version, on the loopback."""
    given = [word for node in nodes for word in ("--node", f"127.0.0.1:{node.port}")]
    with running(
        program, nodes[0].command("gen-config", kind_of(program), *given), folder, port, tls=tls
    ) as balancer:
        yield balancer


@contextmanager
def running(
    program: str,
    generated: str,
    folder: Path,
    port: int = 0,
    wrapper: Sequence[str] = (),
    tls: Tls | None = None,
) -> Iterator[Balancer]:
    """Run a load balancer on a generated configuration, with only its listener changed.

    With `tls`, the listener uses that certificate. Otherwise, it serves plain HTTP.

    `wrapper` is a command that executes its arguments. For `traefik`, `generated` is a dynamic
    configuration in YAML, whose entry point is `web`.
    """
    require(program)
    folder.mkdir()
    port = port or free_ports(1)[0]
    configure = {"nginx": _nginx, "haproxy": _haproxy, "caddy": _caddy, "traefik": _traefik}
    command = configure[kind_of(program)](program, generated, port, folder, tls)
    with (folder / "log").open("wb") as log:
        process = subprocess.Popen(
            [*wrapper, *command], stdin=subprocess.DEVNULL, stdout=log, stderr=log
        )
    try:
        _wait_until_it_listens(port, process)
        if program == "traefik":
            _wait_for_traefik_routes(port)
        yield Balancer(port)
    finally:
        process.terminate()
        try:
            process.wait(20)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()


def _nginx(program: str, generated: str, port: int, folder: Path, tls: Tls | None) -> list[str]:
    listener = f"listen 127.0.0.1:{port}"
    if tls:
        listener += f" ssl; ssl_certificate {tls.certificate}; ssl_certificate_key {tls.key}"
    site = re.sub(r"^\s*ssl_certificate.*$", "", generated, flags=re.MULTILINE)
    site = re.sub(r"listen \d+ ssl", listener, site)
    temporary = "".join(
        f"{kind}_temp_path {folder}/{kind};"
        for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    )
    # conda-forge's build defaults to a group that Debian does not have.
    group = grp.getgrgid(pwd.getpwnam("nobody").pw_gid).gr_name
    (folder / "nginx.conf").write_text(
        f"user nobody {group};\n"
        f"pid {folder}/pid; error_log {folder}/error.log; daemon off; worker_processes 1;\n"
        f"events {{}}\nhttp {{ access_log off; {temporary}\n{site}\n}}\n"
    )
    return [program, "-e", "stderr", "-p", str(folder), "-c", str(folder / "nginx.conf")]


def _haproxy(program: str, generated: str, port: int, folder: Path, tls: Tls | None) -> list[str]:
    listener = f"bind 127.0.0.1:{port}"
    if tls:
        (folder / "hub.pem").write_bytes(tls.certificate.read_bytes() + tls.key.read_bytes())
        listener += f" ssl crt {folder / 'hub.pem'}"
    text = re.sub(r"bind :\d+.*", listener, generated) + "\n"
    (folder / "haproxy.cfg").write_text(text)
    return [program, "-db", "-f", str(folder / "haproxy.cfg")]


def _caddy(program: str, generated: str, port: int, folder: Path, tls: Tls | None) -> list[str]:
    listener = f"http://:{port} {{\n\tbind 127.0.0.1"
    if tls:
        listener = rf"https://\1:{port} {{\n\tbind 127.0.0.1\n\ttls {tls.certificate} {tls.key}"
    site, count = re.subn(r"^([\w.-]+)(?::\d+)? \{$", listener, generated, flags=re.MULTILINE)
    assert count == 1
    (folder / "Caddyfile").write_text(f"{{\n\tadmin off\n\tauto_https off\n}}\n{site}\n")
    home = [f"{name}={folder}" for name in ("HOME", "XDG_DATA_HOME", "XDG_CONFIG_HOME")]
    return [
        "env",
        *home,
        program,
        "run",
        "--config",
        str(folder / "Caddyfile"),
        "--adapter",
        "caddyfile",
    ]


def _traefik(program: str, generated: str, port: int, folder: Path, tls: Tls | None) -> list[str]:
    assert tls is None, "this harness runs Traefik without TLS"
    dynamic = folder / "dynamic"
    dynamic.mkdir()
    (dynamic / "hexhub.yaml").write_text(generated)
    loaded = {"rule": "Path(`/.loaded`)", "service": "ping@internal", "priority": 1_000_000}
    (dynamic / "loaded.yaml").write_text(json.dumps({"http": {"routers": {"loaded": loaded}}}))
    return [
        program,
        f"--entrypoints.web.address=127.0.0.1:{port}",
        "--entrypoints.web.transport.lifecycle.gracetimeout=1s",
        f"--providers.file.directory={dynamic}",
        "--providers.providersthrottleduration=10ms",
        "--ping.manualrouting=true",
        "--global.checknewversion=false",
        "--global.sendanonymoususage=false",
    ]


def _wait_for_traefik_routes(port: int) -> None:
    """Traefik returns 404 until it has loaded its files. This request reaches no node."""
    until(lambda: request(port, "GET", "/.loaded").status == 200, "Traefik has its routes")


def _wait_until_it_listens(port: int, process: subprocess.Popen[bytes]) -> None:
    def listens():
        assert process.poll() is None, "the load balancer exited"
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    until(listens, "the load balancer listens")
