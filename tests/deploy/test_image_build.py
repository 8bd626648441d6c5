"""Builds and runs the image on a locally built base, without an image registry.

Debian's own Python stands in for the official image. Needs root, buildah and mmdebstrap; the `long`
test also needs podman and runc.
"""

from __future__ import annotations

import contextlib
import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from packaging.utils import canonicalize_name

from hexhub import __version__
from tests.deploy.constraints import pins_for
from tests.deploy.images import Engine, engine_with_base
from tests.ports import free_ports
from tests.programs import require
from tests.support import packages
from tests.support.node import ROOT, request
from tests.support.polling import until

pytestmark = pytest.mark.timeout(1200)

IMAGE = "localhost/hexhub"


@pytest.fixture(scope="module")
def engine() -> Iterator[Engine]:
    """An engine with the image of the checkout's Dockerfile."""
    with engine_with_base() as engine:
        engine.build(IMAGE, ROOT)
        yield engine


@pytest.fixture(scope="module")
def container(engine: Engine) -> str:
    return engine.do("buildah", "from", "--pull-never", IMAGE)


def test_the_image_has_the_pinned_dependencies(engine: Engine, container: str) -> None:
    listed = engine.do("buildah", "run", container, "pip", "list", "--format=json")
    installed = {canonicalize_name(each["name"]): each["version"] for each in json.loads(listed)}
    pins = pins_for(engine.do("buildah", "run", container, "python", "--version").split()[1])
    assert installed.pop("hexhub") == __version__
    assert {"aiobotocore", "opentelemetry-sdk"} <= installed.keys()
    from_venv = {"pip", "setuptools"}
    assert {name for name, found in installed.items() if pins.get(name) != found} <= from_venv


def test_a_package_is_published_to_the_image(
    engine: Engine, container: str, tmp_path: Path
) -> None:
    image = json.loads(engine.do("buildah", "inspect", "--type=image", IMAGE))["Docker"]
    port, cluster_port = free_ports(2)
    settings = [f"PORT={port}", f"CLUSTER_PORT={cluster_port}", "HEXHUB_HOST=127.0.0.1"]
    settings += ["UPSTREAM_ENABLED=false", "HEXHUB_README_PICTURES=false"]

    inside = ["run", "--network=host", *(f"--env={each}" for each in settings), container]
    serve = engine.command("buildah", "run", "--isolation=chroot", *inside[1:])
    serve += image["config"]["Cmd"]
    log = tmp_path / "log"
    with log.open("wb") as output:
        node = subprocess.Popen(
            serve, stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True
        )

    def is_ready() -> bool:
        assert node.poll() is None, log.read_text()
        with contextlib.suppress(OSError):
            return request(port, "GET", "/health/ready").status == 200
        return False

    try:
        until(is_ready, "the node is ready")
        assert engine.do("buildah", *inside, *image["config"]["Healthcheck"]["Test"][1:]) == "ok"
        assert engine.do("buildah", *inside, "id", "-u") == "10001"
        hexhub = ("buildah", *inside, "hexhub")
        engine.do(*hexhub, "user", "create", "mara", "--email=mara@example.org", "--admin")
        engine.do(*hexhub, "package", "public", "allow")
        options = ("--user=mara", "--permission=api:write", "--json")
        key = json.loads(engine.do(*hexhub, "key", "create", "ci", *options))["secret"]
        files = packages.mix_project("oak", "1.0.0")
        tarball = packages.tarball("oak", "1.0.0", files)
        headers = {"content-type": "application/octet-stream"}
        response = request(port, "POST", "/api/publish", key=key, body=tarball, headers=headers)
        assert response.status == 201, response.body
        assert request(port, "GET", "/tarballs/oak-1.0.0.tar").body == tarball
    finally:
        node.terminate()
        node.wait(60)


@pytest.mark.long
def test_the_image_runs_unprivileged_on_a_read_only_root_and_drains_on_sigterm(
    engine: Engine, tmp_path: Path
) -> None:
    for program in ("podman", "runc"):
        require(program)
    image = json.loads(engine.do("podman", "inspect", IMAGE))[0]
    config = image["Config"]
    assert (config["User"], config["Cmd"]) == ("10001:10001", ["hexhub", "serve"])
    assert config["StopSignal"] in ("SIGTERM", "15")
    data = tmp_path / "data"
    data.mkdir()
    os.chown(data, 10001, 10001)
    (port,) = free_ports(1)
    limits = ["--ulimit", "nofile=4096:4096", "--ulimit", "nproc=4096:4096"]
    settings = ["--env", f"PORT={port}", "--env", "HEXHUB_PLAIN_HTTP=true"]
    settings += ["--env", "UPSTREAM_ENABLED=false", "--env", "HEXHUB_README_PICTURES=false"]
    name = f"hexhub-{port}"
    run = ["run", "--rm", "--pull", "never", "--name", name, "--runtime", "runc", "--read-only"]
    # What looks after health checks is systemd, which need not run here; it is tried below.
    run += ["--cap-drop", "all", "--no-healthcheck", "--network", "host", *limits, *settings]
    log = (tmp_path / "log").open("wb")
    running = subprocess.Popen(
        engine.command("podman", *run, "--volume", f"{data}:/data", IMAGE), stdout=log, stderr=log
    )
    try:

        def is_healthy():
            assert running.poll() is None, (tmp_path / "log").read_text()
            try:
                return request(port, "GET", "/health").status == 200
            except OSError:
                return False

        until(is_healthy, "the container is healthy")
        check = image["Healthcheck"]["Test"][1:]
        assert engine.do("podman", "exec", name, *check) == "ok"
        tried = "id -u; touch /written 2>/dev/null || echo refused; test -w /data && echo data"
        output = engine.do("podman", "exec", name, "sh", "-c", tried)
        assert output.split() == ["10001", "refused", "data"]
        engine.do("podman", "stop", "--time", "35", name, timeout_s=60)
        assert running.wait(60) == 0
    finally:
        if running.poll() is None:
            subprocess.run(engine.command("podman", "kill", name), check=False)
            running.wait(30)
        log.close()
    assert json.loads((tmp_path / "log").read_text().splitlines()[-1])["event"] == "stopped"
