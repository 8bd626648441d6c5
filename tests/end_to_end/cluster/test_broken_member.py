"""A broken member is never worse than a stopped one.

Three nodes run behind HAProxy. All cases share them, because each must recover without a restart.
"""

import http.client
import json
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from itertools import count
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from hexhub.clock import utc_now
from hexhub.runtime.local import control_socket
from tests.end_to_end.cluster.breakable import FORBIDDEN, FULL_DISK, BreakableNode, Link, event_loop
from tests.end_to_end.support import balancers
from tests.end_to_end.support.minio import BUCKET, Minio
from tests.end_to_end.support.person import Person
from tests.hexhub.services.mail.servers import mail_server
from tests.ports import free_ports
from tests.support import hex_upstream, provider as providers
from tests.support.issuer import issuing_beside as on_thread
from tests.support.members import Members
from tests.support.node import PASSWORD
from tests.support.packages import tarball
from tests.support.polling import until
from tests.support.receiver import receiver

pytestmark = pytest.mark.subject("cluster", "mirror", "operations")

NAMES = ("hub1", "hub2", "hub3")
MINUTE_S = 60
BALANCER_S = 3
"""HAProxy needs two failed checks, a second apart."""
DAMPING_S = 9
"""Longer than the nodes' own, so that a wrong verdict would appear."""
FAULTS = [
    ("write", "refuse"),
    *(
        (work, mode)
        for work in ("storage", "upstream", "backup", "email", "sso", "cluster_port")
        for mode in ("refuse", "hang")
    ),
]
ROUTINE_ROLES = {"refuse": "follower", "hang": "leader"}
"""The routine run has every fault once, and the complete run has it in both roles."""


class ReusableTokens(list):
    """A link that breaks during a refresh loses the response, and with it a single-use token."""

    uses = 0

    def remove(self, token):
        self.uses += 1


class Deployment:
    def __init__(self, folder, stack):
        self._stack, self._numbers = stack, count()
        self._loop, self.upstream, self.provider, self.mailbox, self.inbox = (
            stack.enter_context(on_thread(each))
            for each in (
                event_loop,
                hex_upstream.serving,
                providers.providing,
                mail_server,
                receiver,
            )
        )
        self.provider.now, self.provider.tokens = utc_now, ReusableTokens()
        self.minio = Minio(folder / "minio")
        self.minio.start()
        stack.callback(self.minio.stop)
        self.pool = stack.enter_context(ThreadPoolExecutor(32))
        self._ports, self.links = dict(zip(NAMES, free_ports(3), strict=True)), {}
        settings = [self._settings(folder, name) for name in NAMES]
        self.nodes = []
        self.members = Members(self.nodes)
        stack.callback(self.members.stop)
        self.nodes += self.pool.map(
            lambda n, own: BreakableNode(folder / n, n, own), NAMES, settings
        )
        self.members.wait_until_healthy()
        self.balancer = stack.enter_context(
            balancers.in_front_of("haproxy", self.nodes, folder / "haproxy")
        )
        self._populate(self.nodes[0])

    def _settings(self, folder, name):
        def link(label, port, refusal=b""):
            self.links[name, label] = Link(self._loop, port, refusal)
            self._stack.callback(self.links[name, label].close)
            return self.links[name, label].port

        routes = [(port, link(other, port)) for other, port in self._ports.items()]
        for work, server in (("upstream", self.upstream), ("sso", self.provider)):
            port = urlsplit(server.url).port
            routes.append((port, link(work, port, FORBIDDEN)))
        shared = self.upstream.settings(folder) | providers.settings(self.provider)
        return {
            **{setting.upper(): value for setting, value in shared.items()},
            **self.minio.settings,
            "HEXHUB_README_PICTURES": "false",
            "HEXHUB_UPSTREAM_WAIT": "2000",
            "HEXHUB_URL": "http://127.0.0.1:4000",
            "BEHIND_PROXY": "127.0.0.1",
            "CLUSTERING_ENABLED": "true",
            "CLUSTER_NODES": ",".join(f"{n}@127.0.0.1:{port}" for n, port in self._ports.items()),
            "CLUSTER_PORT": str(self._ports[name]),
            "TEST_LINKS": json.dumps(routes),
            "AWS_S3_PORT": str(link("storage", self.minio.port)),
            "HEXHUB_BACKUP_DIR": f"s3://{BUCKET}/backups",
            "HEXHUB_BACKUP_S3_ENDPOINT": f"http://127.0.0.1:{link('backup', self.minio.port)}",
            "HEXHUB_BACKUP_S3_PATH_STYLE": "true",
            "SMTP_URL": f"smtp://127.0.0.1:{link('email', self.mailbox.port)}",
            "HEXHUB_OIDC_RECHECK": "1",
            "HEXHUB_HOOK_HOSTS": "127.0.0.1",
        }

    def _populate(self, node):
        node.operator(
            "POST", "/users", name="ada", email="ada@example.org", admin=True, password=PASSWORD
        )
        node.create_organization("acme", "ada")
        self.key = node.create_key("ada", "api", "repositories")
        hook = json.dumps({"url": self.inbox.url, "events": ["release.*"]}).encode()
        headers = {"content-type": "application/json"}
        response = node.request(
            "POST", "/api/orgs/acme/hooks", key=self.key, body=hook, headers=headers
        )
        assert response.status == 201, response
        self.admin = Person(node)
        self.admin.sign_in("ada", PASSWORD)
        # The lists have every package from the start, as they do for nearly all real requests.
        names = [f"lib{number}" for number in range(700)]
        build_lists, self.upstream.build_lists = self.upstream.build_lists, lambda: None
        for name in names:
            self.upstream.publish(name, "1.0.0")
        build_lists()
        self._uncached = iter(names)
        until(lambda: node.request("GET", "/names").status == 200, "the hub has fetched the lists")
        self.wait_until_recovered()
        self.cached = self.install(self.balancer)
        self.assert_everything_works(self.nodes)
        self.assert_cached_reads()

    @contextmanager
    def broken(self, nodes, work, mode):
        names = [node.name for node in nodes]
        files = [Path(each.environment["HOME"], FULL_DISK) for each in nodes if work == "write"]
        links = [
            link
            for (name, label), link in self.links.items()
            if (name in names and label == work)
            or (work in ("cluster_port", "partition") and label in names)
            or (work == "partition" and name in names and label in NAMES)
        ]
        for file in files:
            file.touch()
        for link in links:
            link.set(mode)
        try:
            yield
        finally:
            for file in files:
                file.unlink()
            for link in links:
                link.set("pass")

    def wait_until_recovered(self, check=lambda: None):
        def is_recovered():
            check()
            return not any(map(problems, self.nodes)) and all(
                health(node, "ready") == 200 and node.healthy_among(3) for node in self.nodes
            )

        until(is_recovered, lambda: [state(node)["problems"] for node in self.nodes], MINUTE_S)

    def publish(self, server):
        name = f"own{next(self._numbers)}x"
        body = tarball(name, "1.0.0", {"src/a.erl": b"-module(a).\n"})
        headers = {"content-type": "application/octet-stream"}
        response = server.request(
            "POST", "/api/repos/acme/publish", key=self.key, body=body, headers=headers
        )
        assert response.status == 201, response
        for _ in NAMES:
            path = f"/repo/repos/acme/tarballs/{name}-1.0.0.tar"
            assert server.request("GET", path, key=self.key).body == body
        return name

    def install(self, server):
        name = next(self._uncached)
        for path in (f"/packages/{name}", f"/tarballs/{name}-1.0.0.tar"):
            response = server.request("GET", path)
            assert (response.status, response.body) == (200, self.upstream.files[path]), path
        return path

    def read_api(self, server):
        """Members do not normally share these requests."""
        path = f"/api/packages/{(name := next(self._uncached))}"
        self.upstream.files[path] = json.dumps({"name": name, "releases": []}).encode()
        response = server.request("GET", path)
        assert response.status == 200, response

    def sign_in(self, server):
        cookies = {}

        def visit(path):
            with closing(
                http.client.HTTPConnection("127.0.0.1", server.port, timeout=30)
            ) as client:
                cookie = "; ".join(map("=".join, cookies.items()))
                client.request("GET", path, headers={"accept": "text/html", "cookie": cookie})
                with client.getresponse() as response:
                    for each in response.headers.get_all("set-cookie", ()):
                        cookies.update([each.partition(";")[0].split("=", 1)])
                    assert response.status == 303, path
                    return response.headers["location"]

        callback = urlsplit(self.provider.visit(visit("/login/sso")))
        visit(f"{callback.path}?{callback.query}")
        assert cookies["hexhub"]

    def assert_cached_reads(self):
        for server in (self.balancer, *self.nodes):
            assert server.request("GET", self.cached).body == self.upstream.files[self.cached]

    def assert_everything_works(self, serving):
        """The direct requests stand for a Kubernetes Service, which does not retry."""
        published, backups, rechecks = [], self._count_backups(), self.provider.tokens.uses
        for server in (self.balancer, *serving):
            published.append(self.publish(server))
            self.install(server)
            self.read_api(server)
            self.sign_in(server)

        def deliveries():
            texts = [each["Subject"] for each in self.mailbox.messages]
            events = [each.body.decode() for each in self.inbox.messages]
            return Counter(
                sum(name in text for text in kind) for name in published for kind in (texts, events)
            )

        until(lambda: 0 not in deliveries(), "email and webhooks", MINUTE_S)
        until(lambda: self.provider.tokens.uses > rechecks, "an SSO re-check", MINUTE_S)
        until(lambda: self._count_backups() > backups, "a backup", MINUTE_S)
        assert set(deliveries()) == {1}

    def _count_backups(self):
        return sum(node.log_text().count("backup created") for node in self.nodes)

    def use(self, node, work):
        """Send requests that meet a fault, without waiting for their results."""
        if action := {"upstream": self.install, "sso": self.sign_in, "email": self.publish}.get(
            work
        ):
            for _ in range(12 if work == "upstream" else 1):  # some are this node's to fetch
                self.pool.submit(action, node)


def state(node, query=""):
    folder = Path(node.environment["DATA_DIR"])
    return control_socket.request(folder, "GET", f"/cluster{query}", timeout_s=MINUTE_S)[1]


def problems(node):
    return {(each["member"], each["work"]): each["avoided"] for each in state(node)["problems"]}


def health(node, check):
    return node.request("GET", f"/health/{check}").status


def failed_members(node, text=""):
    """The members that `doctor` blames, in a message with this text."""
    findings = json.loads(node.try_command("doctor", "--json").stdout)["findings"]
    print(node.name, [each for each in findings if each["level"] == "bad"])  # shown after a failure
    bad = (each["check"] for each in findings if each["level"] == "bad" and text in each["message"])
    return {about.removeprefix("member ") for about in bad if about.startswith("member ")}


@pytest.fixture(scope="module")
def deployment(tmp_path_factory):
    balancers.require("haproxy")
    folder = tmp_path_factory.mktemp("broken")
    with ExitStack() as stack:
        yield Deployment(folder, stack)
    for log in folder.glob("*/node.log"):
        assert "Traceback" not in log.read_text(), log.read_text().partition("Traceback")[2][:8000]


@pytest.fixture
def hub(deployment):
    yield deployment
    deployment.wait_until_recovered()


def select(hub, role):
    leader = hub.members.leader
    return leader if role == "leader" else hub.members.others(leader)[0]


@pytest.mark.parametrize(
    ("work", "mode", "role"),
    [
        pytest.param(
            work, mode, role, marks=() if role == ROUTINE_ROLES[mode] else pytest.mark.matrix
        )
        for work, mode in FAULTS
        for role in ("leader", "follower")
    ],
)
def test_one_broken_member_is_avoided_and_reported(hub, work, mode, role):
    node, leader = select(hub, role), hub.members.leader
    others, is_essential = hub.members.others(node), work in ("write", "storage")
    expected = {(node.name, work): work != "cluster_port"}

    def is_known():
        # Nothing uses these dependencies now, so only an operator's check finds the fault.
        is_idle = work == "cluster_port" or (role == "follower" and work in ("email", "backup"))
        if is_idle and not (problems(node) or state(node)["unchecked_members"]):
            state(node, "?probe=true")
        return all(problems(each) == expected for each in hub.nodes)

    with hub.broken([node], work, mode):
        hub.use(node, work)
        until(is_known, lambda: [state(each)["problems"] for each in hub.nodes], MINUTE_S)
        doctors = hub.pool.map(partial(failed_members, text=f"{work} check"), hub.nodes)
        if is_essential:
            until(lambda: hub.members.leader is not node, "another leader", MINUTE_S)
            safety = others[0].operator("GET", "/cluster/safety")
            assert (safety["safe"], node.name in safety["waiting_for"]) == (False, True)
        if is_essential or work == "cluster_port":
            time.sleep(BALANCER_S)
        else:
            assert hub.members.leader is leader
        status = 503 if is_essential else 200
        assert [health(node, each) for each in ("live", "read", "ready")] == [200, status, status]
        hub.assert_everything_works(others if is_essential else hub.nodes)

        assert list(doctors) == [{node.name}] * 3
        message, page = f"{work} check fails on {node.name}", hub.admin.get("/admin/cluster")
        assert message in others[0].command("cluster", "status")
        assert message in page.body.decode()
        assert f"tolerates {'no' if is_essential else 1} more" in page.body.decode()
        metric = f'hexhub_member_broken{{member="{node.name}",work="{work}"}} 1.0'
        assert metric in others[1].request("GET", "/metrics").body.decode()


@pytest.mark.parametrize("role", ["leader", "follower"])
def test_a_partitioned_member_is_avoided_and_reported(hub, role):
    node = select(hub, role)
    others = hub.members.others(node)
    with hub.broken([node], "partition", "hang"):
        until(lambda: health(node, "read?max_stale=15") == 503, "a stale member", MINUTE_S)
        doctors = hub.pool.map(failed_members, others)
        time.sleep(BALANCER_S)
        hub.assert_everything_works(others)
        assert list(doctors) == [{node.name}] * 2


@pytest.mark.parametrize(("work", "mode"), FAULTS)
def test_cached_reads_continue_when_all_members_are_broken(hub, work, mode):
    term, has_quorum = state(hub.nodes[0])["term"], work != "cluster_port"

    def assert_nothing_moves():
        hub.assert_cached_reads()
        for node in hub.nodes:
            assert (health(node, "live"), health(node, "read")) == (200, 200)
            assert not any(problems(node).values())
            assert not has_quorum or state(node)["term"] == term

    def is_known():
        assert_nothing_moves()
        failing = work if has_quorum else "replication"
        return all((node.name, failing) in problems(node) for node in hub.nodes)

    with hub.broken(hub.nodes, work, mode):
        state(hub.nodes[0], "?probe=true")
        until(is_known, "every member fails", MINUTE_S)
        for _ in range(DAMPING_S):
            time.sleep(1)
            assert_nothing_moves()
        if not has_quorum:
            page = hub.admin.get("/admin/cluster")
            assert (page.status, b"has no quorum" in page.body) == (200, True)
        elif work not in ("write", "storage"):
            hub.publish(hub.balancer)
    hub.wait_until_recovered(assert_nothing_moves)


def test_a_member_that_starts_without_its_bucket_is_never_ready(hub):
    hub.assert_everything_works(hub.nodes)
    node = select(hub, "follower")
    assert node.stop() == 0
    with hub.broken([node], "storage", "refuse"):
        node.start()

        def is_confirmed():
            assert health(node, "read") == 503
            return problems(node).get((node.name, "storage"))

        until(is_confirmed, "the other voters reach the bucket", MINUTE_S)
