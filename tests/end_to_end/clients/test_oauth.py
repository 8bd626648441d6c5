"""OAuth sign-in with mix's device flow, Gleam's requests and key exchange."""

from __future__ import annotations

import hashlib
import json
import re
import subprocess
from pathlib import Path
from typing import Any

import pytest

from tests.end_to_end.support import hex_clients, rebar3
from tests.end_to_end.support.device_flow import WAIT_S, Account, create_account, shown_address
from tests.end_to_end.support.mix import Mix, write_project
from tests.end_to_end.support.person import Person
from tests.support.node import PASSWORD, Response, RunningNode
from tests.support.packages import tarball

pytestmark = pytest.mark.subject("clients", "application")

GLEAM = "877731e8-cb88-45e1-9b84-9214de7da421"
MIX = "78ea6566-89fd-481e-a1d6-7d9d78eacca8"
DEVICE = "urn:ietf:params:oauth:grant-type:device_code"


@pytest.fixture(scope="module")
def account(node: RunningNode) -> Account:
    created = create_account(node, "mara")
    node.create_organization("acme", admin="mara")
    return created


def post(node: RunningNode, path: str, fields: dict[str, Any], **headers: str) -> Response:
    """A POST of JSON, as Gleam sends it."""
    sent = {"content-type": "application/json", "accept": "application/json"} | headers
    return node.request("POST", path, body=json.dumps(fields).encode(), headers=sent)


# mix


@pytest.fixture(scope="module")
def mix(node: RunningNode, tmp_path_factory: pytest.TempPathFactory) -> Mix:
    root = tmp_path_factory.mktemp("mix")
    current = hex_clients.require("current").environment  # the device flow needs Hex 2.4
    mix = Mix(root / "home", current | {"HEX_API_URL": f"{node.url}/api"})
    pem = root / "hub.pem"
    pem.write_bytes(node.request("GET", "/public_key").body)
    mix.run(root, "hex.repo", "set", "hexpm", "--url", f"{node.url}/repo", "--public-key", str(pem))
    return mix


@pytest.fixture(scope="module")
def signed_in(mix: Mix, account: Account, tmp_path_factory: pytest.TempPathFactory) -> Mix:
    """mix after `mix hex.user auth`, let in by a person."""
    folder = tmp_path_factory.mktemp("auth")
    with mix.start(folder, "hex.user", "auth") as process:
        account.let_in(shown_address(process))
        printed, _ = process.communicate(timeout=WAIT_S)
    assert process.returncode == 0
    assert "You are authenticated!" in printed
    return mix


@pytest.mark.mix
class TestMix:
    def test_whoami_prints_the_signed_in_user(self, signed_in: Mix, tmp_path: Path) -> None:
        assert signed_in.run(tmp_path, "hex.user", "whoami").strip() == "mara"

    def test_one_otp_publishes_the_package_and_its_docs(
        self, node: RunningNode, signed_in: Mix, account: Account, tmp_path: Path
    ) -> None:
        project = write_project(tmp_path, "acorn", "1.0.0")
        mix = signed_in.extended({"HEX_OTP": account.code})
        printed = mix.run(project, "hex.publish", "--yes")
        assert f"Package published to {node.url}/packages/acorn/1.0.0" in printed
        assert "Docs will soon be available" in printed

    def test_a_signed_in_member_fetches_a_private_package(
        self, signed_in: Mix, account: Account, tmp_path: Path
    ) -> None:
        oak = write_project(tmp_path, "oak", "1.0.0")
        mix = signed_in.extended({"HEX_OTP": account.code})
        mix.run(oak, "hex.publish", "package", "--yes", "--organization", "acme")
        deps = '[{:oak, "~> 1.0", organization: "acme"}]'
        app = write_project(tmp_path, "app", "0.1.0", deps)
        assert "oak 1.0.0" in signed_in.run(app, "deps.get")

    def test_an_organization_is_authenticated_by_a_key(
        self, signed_in: Mix, account: Account, tmp_path: Path
    ) -> None:
        mix = signed_in.extended({"HEX_OTP": account.code})
        created = mix.run(
            tmp_path, "hex.organization", "key", "acme", "generate", "--key-name", "ci"
        )
        (key,) = re.findall(r"\b[0-9a-f]{32}\b", created)
        mix.run(tmp_path, "hex.organization", "auth", "acme", "--key", key)
        assert "acme" in mix.run(tmp_path, "hex.organization", "list")
        mix.run(tmp_path, "hex.organization", "deauth", "acme")

    def test_signing_out_revokes_the_tokens(
        self, node: RunningNode, signed_in: Mix, account: Account, tmp_path: Path
    ) -> None:
        stored = (signed_in.hex_home / "hex.config").read_text()
        found = re.search(r'access_token\W+<<((?:"[^"]*"\s*)+)>>', stored)
        assert found, stored
        token = "".join(re.findall(r'"([^"]*)"', found[1]))
        assert node.request("GET", "/api/users/me", key=f"Bearer {token}").status == 200
        signed_in.run(tmp_path, "hex.user", "deauth")
        response = node.request("GET", "/api/users/me", key=f"Bearer {token}")
        assert response.status == 401


# Gleam, by its requests


@pytest.fixture
def gleam(node: RunningNode, account: Account) -> dict[str, Any]:
    """The tokens of a Gleam client that was let in."""
    authorization = post(
        node,
        "/api/oauth/device_authorization",
        {"client_id": GLEAM, "scope": "api:write", "name": "Gleam (host)"},
    ).json()
    poll = {"grant_type": DEVICE, "client_id": GLEAM, "device_code": authorization["device_code"]}
    waiting = post(node, "/api/oauth/token", poll)
    assert (waiting.status, waiting.json()["error"]) == (400, "authorization_pending")
    account.let_in(authorization["verification_uri_complete"])
    response = post(node, "/api/oauth/token", poll)
    assert response.status == 200
    tokens: dict[str, Any] = response.json()
    return tokens


def test_gleam_publishes_with_a_code_given_up_front(
    node: RunningNode, account: Account, gleam: dict[str, Any]
) -> None:
    headers = {
        "authorization": f"Bearer {gleam['access_token']}",
        "x-hex-otp": account.code,
        "content-type": "application/x-tar",
        "accept": "application/json",
    }
    package = tarball("wibble", "1.0.0", {"gleam.toml": b""})
    response = node.request("POST", "/api/publish?replace=false", body=package, headers=headers)
    assert response.status == 201, response.body


def test_gleam_refreshes_and_revokes_by_hash(
    node: RunningNode, account: Account, gleam: dict[str, Any]
) -> None:
    fields = {
        "grant_type": "refresh_token",
        "client_id": GLEAM,
        "refresh_token": gleam["refresh_token"],
    }
    fresh = post(node, "/api/oauth/token", fields).json()
    again = post(node, "/api/oauth/token", fields)
    assert (again.status, again.json()["error"]) == (400, "invalid_grant")
    bearer = f"Bearer {fresh['access_token']}"
    digest = hashlib.sha256(fresh["refresh_token"].encode()).hexdigest()
    gone = post(
        node,
        "/api/oauth/revoke_by_hash",
        {"token_hash": digest},
        authorization=bearer,
        **{"x-hex-otp": account.code},
    )
    assert (gone.status, gone.body) == (200, b"")
    assert node.request("GET", "/api/users/me", key=bearer).status == 401


# An exchanged key (`--oauth-exchange-url`), and restarts


def test_an_exchanged_key_fetches_and_survives_a_restart(
    node: RunningNode, account: Account
) -> None:
    key = node.create_key("mara", "repositories", name="ci")
    fields = {
        "grant_type": "client_credentials",
        "client_id": MIX,
        "client_secret": key,
        "scope": "repositories",
        "name": "ci",
    }
    created = post(node, "/api/oauth/token", fields)
    assert created.status == 200
    bearer = f"Bearer {created.json()['access_token']}"
    assert node.request("GET", "/repos/acme/names", key=bearer).status == 200
    node.stop()
    node.restart()
    assert node.request("GET", "/repos/acme/names", key=bearer).status == 200
    assert b"mara" in account.browser.get("/dashboard").body, "and so does a browser's session"
    node.command("key", "revoke", "ci", "--user", "mara")
    assert node.request("GET", "/repos/acme/names", key=bearer).status == 404


def test_the_operator_revokes_sessions_and_resets_two_factor_authentication(
    node: RunningNode,
) -> None:
    account = create_account(node, "olaf")  # the other tests need their user's session
    node.command("user", "sign-out", "olaf")
    assert b"Sign in" in account.browser.get("/dashboard").body
    node.command("user", "two-factor-off", "olaf")
    browser = Person(node)
    assert b"olaf" in browser.sign_in("olaf", PASSWORD).body
    assert browser.get("/dashboard").status == 200


@pytest.mark.rebar3
def test_rebar3_signs_in_with_a_device_code(node, account, tmp_path):
    """The sign-in command is a plugin's, so this calls the client that rebar3 provides for it."""
    sign_in = f"""
        Config = (r3_hex_core:default_config())#{{api_url => <<"{node.url}/api">>}},
        Show = fun(Url, _Code) -> io:format("~s~n", [Url]) end,
        {{ok, #{{access_token := Token}}}} = r3_hex_api_oauth:device_auth_flow(
            Config, rebar_hex_auth:client_id(), <<"api repositories">>, Show),
        io:format("token ~s~n", [Token]), halt()."""
    project = rebar3.Rebar3Project(tmp_path, "[]", [], version="current")
    with project.start("shell", "--eval", sign_in, stdin=subprocess.PIPE) as process:
        account.let_in(shown_address(process))
        token = next(line.split()[-1] for line in process.stdout if "token " in line)
    assert node.request("GET", "/repos/acme/names", key=f"Bearer {token}").status == 200


def test_the_operator_creates_lists_and_removes_clients(node: RunningNode) -> None:
    created = node.command(
        "client",
        "create",
        "Build server",
        "--redirect-uri",
        "https://ci.example/back",
        "--scope",
        "api:read",
        "--confidential",
    )
    client_id = created.split()[1]
    assert "client_secret " in created
    listed = node.command("client", "list")
    assert client_id in listed
    assert "Hex CLI" in listed
    invalid = ["client", "create", "x", "--scope", "api:read", "--redirect-uri"]
    assert node.try_command(*invalid, "http://evil.example/").code == 5
    assert node.try_command(*invalid, "https://ci.example/#x").code == 5
    node.command("client", "remove", client_id)
    assert client_id not in node.command("client", "list")
    assert node.try_command("client", "remove", client_id).code == 3


def test_the_operator_deletes_an_account_permanently(node: RunningNode) -> None:
    node.create_user("nils")
    key = node.create_key("nils", "api")
    assert node.try_command("user", "delete", "nils", stdin="n\n").code != 0
    node.command("user", "delete", "nils", "--yes")
    assert node.request("GET", "/api/users/me", key=key).status == 401
    again = ["user", "create", "nils", "--email", "nils@example.org", "--password-stdin"]
    assert node.try_command(*again, stdin=f"{PASSWORD}\n").code == 5
