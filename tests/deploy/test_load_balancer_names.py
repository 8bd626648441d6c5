"""The generated load balancer configurations, with nodes whose host names change in DNS."""

import os
import re
import shutil
import threading
from collections import Counter
from contextlib import ExitStack
from pathlib import Path
from socketserver import BaseRequestHandler, UDPServer

import dns.message
import dns.rcode
import dns.rdatatype
import dns.rrset
import pytest

from tests.deploy.fake_nodes import BROWSER, FakeNode
from tests.deploy.generated_config import generated
from tests.end_to_end.support import balancers
from tests.programs import require
from tests.support.own_network import own_network
from tests.support.polling import until

NAME_SERVER = "127.0.0.53"
REQUESTS = [
    ("GET", "/repo/names", None),
    ("GET", "/api/packages", None),
    ("GET", "/admin", BROWSER),
    ("POST", "/api/publish", None),
]


class DnsHandler(BaseRequestHandler):
    def handle(self):
        data, connection = self.request
        query = dns.message.from_wire(data)
        (question,) = query.question
        name = question.name.to_text(omit_final_dot=True)
        self.server.queries[name] += 1
        response = dns.message.make_response(query, recursion_available=True)
        address = self.server.records.get(name)
        if self.server.failing:
            response.set_rcode(dns.rcode.SERVFAIL)
        elif address is None:
            response.set_rcode(dns.rcode.NXDOMAIN)
        elif question.rdtype == dns.rdatatype.A:
            # Docker's TTL. A proxy that waited for it would outlast the test's patience.
            response.answer.append(dns.rrset.from_text(question.name, 600, "IN", "A", address))
        connection.sendto(response.to_wire(), self.client_address)


class Network:
    """Nodes, a name server and a proxy that has its own /etc/resolv.conf and /etc/hosts."""

    def __init__(self, stack, folder):
        self.stack, self.folder = stack, folder
        self.dns = UDPServer((NAME_SERVER, 53), DnsHandler)
        self.dns.records, self.dns.queries, self.dns.failing = {}, Counter(), False
        threading.Thread(target=self.dns.serve_forever, args=(0.02,)).start()
        stack.callback(stop, self.dns)

    def start_node(self, name, address):
        node = FakeNode(name, (address, 4000))
        self.stack.callback(stop, node)
        return node

    def start_proxy(self, program, text, resolv_conf=f"nameserver {NAME_SERVER}\n", hosts=""):
        (self.folder / "resolv.conf").write_text(resolv_conf)
        (self.folder / "hosts").write_text(f"127.0.0.1 localhost\n{hosts}")
        script = 'for f in resolv.conf hosts; do mount --bind "$0/$f" "/etc/$f"; done; exec "$@"'
        wrapper = ["unshare", "--mount", "sh", "-ec", script, str(self.folder)]
        proxy = balancers.running(program, text, self.folder / "proxy", 8080, wrapper)
        return self.stack.enter_context(proxy)


def stop(server):
    server.shutdown()
    server.server_close()


@pytest.fixture
def network(tmp_path):
    with own_network(), ExitStack() as stack:
        yield Network(stack, tmp_path)


def responders(proxy):
    """For each kind of request, the names of the nodes that respond, and any error statuses."""
    found = []
    for method, path, headers in REQUESTS:
        responses = [proxy.request(method, path, headers=headers) for _ in range(8)]
        found.append(
            {r.body.split()[0].decode() if r.status == 200 else r.status for r in responses}
        )
    return found


def wait_for_nodes(proxy, *names):
    until(
        lambda: responders(proxy) == [set(names)] * len(REQUESTS),
        lambda: f"requests reach {names} instead of {responders(proxy)}",
    )


def without_hold_periods(text):
    """Make HAProxy act on a failed query immediately, as it does after any `hold` period."""
    text = re.sub(r"(?m)^ +hold .*\n", "", text)
    holds = "".join(f"    hold {each} 1ms\n" for each in ("nx", "other", "refused", "timeout"))
    assert "\nresolvers dns\n" in text
    return text.replace("\nresolvers dns\n", f"\nresolvers dns\n{holds}")


def wait_for_queries(network, name):
    """Wait until HAProxy has given up on a resolution, which takes up to four queries."""
    before = network.dns.queries[name]
    until(lambda: network.dns.queries[name] > before + 4, f"more queries for {name}")


def use_newest_nginx(monkeypatch):
    """Debian 12's nginx is too old for `resolve`."""
    require("newest-nginx")
    link = shutil.which("newest-nginx")
    monkeypatch.setenv("PATH", str(Path(link).resolve().parent), prepend=os.pathsep)


@pytest.mark.parametrize("program", ["haproxy", "caddy", "nginx"])
def test_a_proxy_starts_without_a_name_and_follows_its_address(network, program, monkeypatch):
    options = ["--node=hub1", "--node=hub2"]
    if program == "nginx":
        use_newest_nginx(monkeypatch)
        options.append(f"--resolver={NAME_SERVER}")
    network.start_node("one", "127.0.1.1")
    network.dns.records["hub1"] = "127.0.1.1"
    proxy = network.start_proxy(program, generated(program, *options))
    wait_for_nodes(proxy, "one")

    two = network.start_node("two", "127.0.1.2")
    network.dns.records["hub2"] = "127.0.1.2"
    wait_for_nodes(proxy, "one", "two")

    stop(two)
    network.start_node("moved", "127.0.1.3")
    network.dns.records["hub2"] = "127.0.1.3"
    wait_for_nodes(proxy, "one", "moved")


def test_haproxy_follows_a_name_that_it_resolved_at_startup_and_survives_a_dns_outage(network):
    one = network.start_node("one", "127.0.1.1")
    network.start_node("fixed", "127.0.1.9")
    network.dns.records["hub1"] = "127.0.1.1"
    proxy = network.start_proxy("haproxy", generated("haproxy", "--node=hub1", "--node=127.0.1.9"))
    wait_for_nodes(proxy, "one", "fixed")

    stop(one)
    network.start_node("moved", "127.0.1.2")
    network.dns.records["hub1"] = "127.0.1.2"
    wait_for_nodes(proxy, "moved", "fixed")

    network.dns.failing = True
    wait_for_queries(network, "hub1")
    assert responders(proxy) == [{"moved", "fixed"}] * len(REQUESTS)


def test_haproxy_keeps_names_that_only_libc_resolves(network):
    nodes = {
        "localhost": "127.0.0.1",
        "listed": "127.0.1.1",
        "short": "127.0.1.2",
        "hub": "127.0.1.3",
    }
    for name, address in nodes.items():
        network.start_node(name, address)
    network.dns.records = {"short.example.org": nodes["short"], "hub": nodes["hub"]}
    proxy = network.start_proxy(
        "haproxy",
        without_hold_periods(generated("haproxy", *(f"--node={name}" for name in nodes))),
        resolv_conf=f"nameserver {NAME_SERVER}\nsearch example.org\n",
        hosts=f"{nodes['listed']} listed\n",
    )
    wait_for_queries(network, "listed")
    assert responders(proxy) == [set(nodes)] * len(REQUESTS)


@pytest.mark.parametrize("program", ["haproxy", "caddy", "nginx"])
def test_a_proxy_needs_no_name_server(network, program):
    network.start_node("listed", "127.0.1.1")
    text = generated(program, "--node=listed")
    proxy = network.start_proxy(program, text, resolv_conf="", hosts="127.0.1.1 listed\n")
    assert responders(proxy) == [{"listed"}] * len(REQUESTS)
