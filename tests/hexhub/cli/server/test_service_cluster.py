"""The plan of `service install --cluster` and `--join`, and the commands that use the member list."""

import asyncio
import socket
from ipaddress import ip_address

import pytest

from cluster.discovery import Peer
from hexhub.cli.common.failures import Failed
from hexhub.cli.common.local_node import load_launch
from hexhub.cli.diagnostics.checks_member_list import compare_members
from hexhub.cli.framework.node import Options
from hexhub.cli.server import pending_restart
from hexhub.cli.server.gen_config import node_addresses
from hexhub.cli.server.service_cluster import addresses, existing_data, plan
from hexhub.cli.server.service_cluster.existing_data import ExistingData
from hexhub.config import load, systemd
from tests.hexhub.cli.commands import operated
from tests.hexhub.cli.local_machine import machine as machine

pytestmark = pytest.mark.subject("cluster")

LIST = "a@10.0.0.1,b@10.0.0.2"
SECRET = f"SECRET_KEY_BASE={'s' * 32}\n"
NAMES = {"one": "10.0.0.1", "two": "10.0.0.2", "debian": "127.0.1.1", "localhost": "127.0.0.1"}


@pytest.fixture
def dns(monkeypatch):
    def look_up(host, port):
        try:
            return [(0, 0, 0, "", (str(ip_address(NAMES.get(host, host))), 0))]
        except ValueError:
            raise socket.gaierror from None

    monkeypatch.setattr(socket, "getaddrinfo", look_up)
    monkeypatch.setattr(socket, "gethostbyname", NAMES.get)


@pytest.fixture
def build(machine, dns, monkeypatch):
    """Plan on the machine 10.0.0.1, which has the data of `a`."""
    monkeypatch.setattr(addresses, "local_addresses", lambda: {"10.0.0.1", "10.9.0.1", "fd00::1"})
    monkeypatch.setattr(addresses, "_source_address", lambda *_: ("10.0.0.1",))
    monkeypatch.setattr(addresses, "require_free", lambda *_: None)
    monkeypatch.setattr(addresses, "find_listening", lambda _: None)
    machine.data.mkdir()
    (machine.data / "secret").write_text("s" * 32)

    def build(listed=LIST, environment="", kind="single", joins=False):
        monkeypatch.setattr(existing_data, "classify", lambda _: ExistingData(kind, "a"))
        machine.write("hexhub.env", environment)
        launch = systemd.read_service().launch
        return plan.build(launch, load_launch(launch), listed, joins=joins, starts=False)

    return build


@pytest.mark.parametrize(
    ("listed", "environment", "expected"),
    [
        ("a@one,b@two", "", {"host": "10.0.0.1", "cluster_join": "a@one:5000,b@two:5000"}),
        ("a@debian,b@two", "", {"host": "10.0.0.1", "node_name": "a"}),
        ("a@[fd00::1],b@[fd00::2]:7", "", {"cluster_join": "a@[fd00::1]:5000,b@[fd00::2]:7"}),
        ("a@one,b@two", "PORT=4100", {"cluster_join": "a@one:5100,b@two:5100"}),
        (LIST, "HEXHUB_HOST=0.0.0.0", {"host": None, "cluster_advertise": "10.0.0.1"}),
        (
            LIST,
            "CLUSTER_ADVERTISE=10.0.0.2\nBEHIND_PROXY=127.0.0.1",
            {"host": None, "cluster_advertise": "10.0.0.1", "behind_proxy": None},
        ),
        (LIST, "BEHIND_PROXY=10.0.0.9", {"behind_proxy": None}),
        (
            LIST,
            "BEHIND_PROXY=127.0.0.1,10.0.0.7,10.5.0.0/16\nCLUSTER_JOIN=a@one,b@10.0.0.7",
            {"behind_proxy": "127.0.0.1,10.5.0.0/16,10.0.0.1,10.0.0.2"},
        ),
    ],
)
def test_the_install_plan_derives_the_cluster_settings(build, listed, environment, expected):
    settings = build(listed, environment).settings
    assert {name: settings.get(name) for name in expected} == expected


def test_a_shared_secret_remains_known_as_generated(build):
    assert "HEXHUB_SECRET_IS_GENERATED=true\n" in build().environment
    assert "IS_GENERATED" not in build(environment=SECRET).environment


def test_a_copy_from_a_ring_gets_this_machines_values(build):
    retained = f"# A comment\n{SECRET}HOST=unrelated\n"
    ring = f" NODE_NAME = b\nHEXHUB_HOST=10.0.0.2\nCLUSTER_NODES={LIST}\nCLUSTER_JOIN=a@one"
    written = build(None, retained + ring, "none", joins=True).environment
    assert written == (
        f"{retained}HEXHUB_NODE_NAME=a\nHEXHUB_CLUSTER_JOIN=a@10.0.0.1:5000,b@10.0.0.2:5000\n"
        "HEXHUB_HOST=10.0.0.1\n"
    )
    assert build(None, written, "member", joins=True).environment == written


@pytest.mark.parametrize(
    ("given", "message"),
    [
        ({"listed": ""}, "list"),
        ({"listed": "one,two"}, "name@host"),
        ({"listed": "a@one"}, "list every voter"),
        ({"listed": "a@one,a@two"}, "each node once"),
        ({"listed": "a@one,b@tow"}, "tow does not resolve"),
        ({"listed": "a@127.0.0.1,b@two"}, "cannot reach a@"),
        ({"listed": "a@localhost,b@two"}, "cannot reach a@"),
        ({"listed": "a@one,b@10.0.0.1"}, "the same machine"),
        ({"listed": "a@10.0.0.3,b@two"}, "must list this machine"),
        ({"listed": "a@one,b@10.9.0.1"}, "must list this machine"),
        ({"listed": "a@one:4000,b@two"}, "its cluster port is 5000"),
        ({"listed": "b@one,a@two"}, "list it as a@one"),
        ({"kind": "none"}, "has no hub"),
        ({"kind": "waiting"}, "has no hub"),
        ({"kind": "blank"}, "has no account"),
        ({"kind": "former"}, "former member"),
        ({"joins": True, "kind": "none"}, "lacks the cluster's root secret"),
        ({"joins": True, "environment": SECRET, "listed": None}, "or member list"),
        ({"joins": True, "environment": SECRET}, "a hub of its own"),
        ({"joins": True, "environment": f"{SECRET}TLS_CERT=c\nTLS_KEY=k"}, "which is missing"),
        ({"environment": "CLUSTERING_ENABLED=true"}, "by discovery"),
        ({"environment": "HEXHUB_HOST=10.9.0.1"}, "serves clients on 10.9.0.1"),
        ({"environment": "OTHER='unclosed\n"}, "cannot be edited safely"),
        ({"environment": "CLUSTER_NODES=a@one,\\\nb@two\n"}, "cannot be edited safely"),
    ],
)
def test_invalid_cluster_options_are_refused_without_changes(build, given, message):
    with pytest.raises(Failed, match=f"nothing was changed: .*{message}"):
        build(**given)


@pytest.mark.parametrize(
    ("file", "text", "message"),
    [
        ("secret", "t" * 32, "is not this hub's root secret"),
        ("hexhub.toml", 'cluster_nodes = "c@two"', "CLUSTER_NODES is set in"),
        ("hexhub.service.d/a.conf", "ExecStart=hexhub serve --host ::1", "HEXHUB_HOST is set in"),
    ],
)
def test_conflicting_files_are_refused(build, machine, file, text, message):
    machine.write(file, text)
    with pytest.raises(Failed, match=message):
        build()


def test_a_new_hub_is_not_expanded_beside_a_running_cluster(build, monkeypatch):
    monkeypatch.setattr(addresses, "find_listening", lambda peers: peers[0])
    with pytest.raises(Failed, match="already runs a node"):
        build()
    assert build(environment=f"CLUSTER_JOIN={LIST}"), "the others wait for a restored hub"


@pytest.mark.parametrize("kind", ["single", "member"])
def test_settings_with_another_root_secret_are_refused(build, monkeypatch, kind):
    monkeypatch.setattr(ExistingData, "has_other_secret", lambda *_: True)
    with pytest.raises(Failed, match="Do not restart it"):
        build(environment=SECRET, kind=kind, joins=kind == "member")


def test_a_linked_environment_file_is_refused(build, machine):
    (machine.etc / "hexhub.env").symlink_to(machine.folder / "managed")
    with pytest.raises(Failed, match="is a link"):
        build()


def test_an_unreachable_peer_or_occupied_port_is_refused():
    with socket.socket() as other:
        other.bind(("127.0.0.1", 0))
        peer = Peer("b", *other.getsockname())
        with pytest.raises(Failed, match="add --no-start"):
            addresses.require_any_reachable([peer])
        other.listen()
        addresses.require_any_reachable([peer])
        with pytest.raises(Failed, match=f"cannot listen on port {peer.port}"):
            addresses.require_free(peer.host, peer.port)


@pytest.mark.socket_only("it reads the data directory")
async def test_the_data_of_a_stopped_node_is_classified_and_retained(tmp_path, transport):
    def classify():
        return existing_data.classify(Options(str(tmp_path / "data"), None, hub="")).kind

    assert classify() == "none"
    async with operated(tmp_path, transport):
        with pytest.raises(Failed, match="cannot check the data"):
            await asyncio.to_thread(classify)
    assert classify() == "blank"
    async with operated(tmp_path, transport) as node:
        await node.hub.user("mara")
    assert classify() == "single"
    other_secret = load({"DATA_DIR": "data", "SECRET_KEY_BASE": "t" * 32}, checkout=tmp_path)
    assert existing_data.set_aside_if_outdated(other_secret) is None
    own_secret = load({"SECRET_KEY_BASE": node.hub.hub.keys.root.decode()}, checkout=tmp_path)
    data = existing_data.classify(Options(str(tmp_path / "data"), None, hub=""))
    assert [data.has_other_secret(each) for each in (own_secret, other_secret)] == [False, True]


@pytest.mark.parametrize(
    ("setting", "listed", "expected"),
    [
        ("CLUSTER_JOIN", "a@debian,b@two:5000", []),
        ("CLUSTER_JOIN", "c@one", []),
        ("CLUSTER_JOIN", "a@one,c@two", ["bad: c is listed", "note: b is a voter"]),
        ("CLUSTER_JOIN", "a@one,b@10.0.0.7", ["note: b is listed at 10.0.0.7"]),
        ("CLUSTER_NODES", "a@one,c@two", ["note: c is listed"]),
    ],
)
def test_doctor_compares_the_list_with_the_members(dns, tmp_path, setting, listed, expected):
    members = [
        {"name": name, "address": f"10.0.0.{number}:5000", "replica": name == "r"}
        for number, name in enumerate("abr", 1)
    ]
    found = compare_members(load({setting: listed}, checkout=tmp_path), members)
    assert [f"{each.level}: {each.message.partition(',')[0]}" for each in found] == expected


@pytest.mark.parametrize(("own", "expected"), [("one", "one"), ("debian", "10.0.0.1")])
def test_gen_config_uses_the_list(dns, tmp_path, own, expected):
    environ = {"CLUSTER_JOIN": f"hex_hub1@{own}:5000,b@two:5000", "HEXHUB_HOST": "10.0.0.1"}
    # They are in the order of the members' names, as package affinity needs.
    assert node_addresses(load(environ, checkout=tmp_path), ()) == ["two:4000", f"{expected}:4000"]


def pending_after(machine, before, after, *, has_peers=True):
    launches = []
    for environment in (before, after):
        machine.write("hexhub.env", environment)
        launches.append(systemd.read_service().launch)
    return pending_restart.find_variables(*launches, lambda: has_peers)


MEMBER = f"{SECRET}NODE_NAME=a\nHEXHUB_HOST=10.0.0.1\nBEHIND_PROXY=127.0.0.1,10.0.0.2\n"


@pytest.mark.parametrize(
    "old", [f"CLUSTER_JOIN={LIST}", f"CLUSTER_NODES={LIST}\nCLUSTER_JOIN=b@two"]
)
@pytest.mark.parametrize("listed", ["a@debian,b@two", f"{LIST},c@10.0.0.3", "a@one,c@10.0.0.3"])
def test_a_member_needs_no_restart_for_a_new_list(build, machine, old, listed, capsys):
    after = build(listed, MEMBER + old, "member").environment
    assert pending_after(machine, MEMBER + old, after) == []
    assert bool(capsys.readouterr().err) == ("b@" not in listed)  # it still trusts b
    assert "HEXHUB_CLUSTER_JOIN" in pending_after(machine, MEMBER + old, after, has_peers=False)


@pytest.mark.parametrize(
    "line",
    [
        "HEXHUB_LOG_LEVEL=error",
        "HEXHUB_HOST=10.9.0.1",
        "HEXHUB_CLUSTER_NODES=d@10.0.0.3",
        "HEXHUB_BEHIND_PROXY=127.0.0.1,10.0.0.1,10.0.0.2,10.0.0.3,10.0.0.9",
        "HEXHUB_BEHIND_PROXY=127.0.0.1",
    ],
)
def test_a_new_list_hides_no_other_pending_restart(build, machine, line):
    before = build(LIST, MEMBER, "member").environment
    after = build(f"{LIST},c@10.0.0.3", before, "member").environment
    assert pending_after(machine, before, after + line) == [line.partition("=")[0]]
