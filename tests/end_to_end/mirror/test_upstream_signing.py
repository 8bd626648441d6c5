"""Three nodes behind HAProxy follow an upstream through its cutoff, its new keys and an outage."""

import json
import time
from contextlib import ExitStack
from datetime import timedelta
from itertools import count, product

import pytest

from hexhub.formats.repository.registry_values import Severity
from scripts.signing_chain import HEADER
from tests.end_to_end.support import balancers
from tests.end_to_end.support.mix import Mix, write_project
from tests.end_to_end.support.rebar3 import Rebar3Project, Repository
from tests.support import members
from tests.support.chained_upstream import KEY_LISTS, Phase, serving_on_thread
from tests.support.hex_upstream import LISTS
from tests.support.locks import mix_lock
from tests.support.node import RunningNode
from tests.support.packages import mix_project, rebar3_project, tarball
from tests.support.polling import until
from tests.support.shared_clock import WAKE_INTERVAL_S, SharedClock
from tests.support.verifying_client import Rejected, VerifyingClient

pytestmark = [pytest.mark.rebar3, pytest.mark.subject("mirror")]

CAUSE = "untrusted_signature"
LIFETIME = timedelta(minutes=15)
"""Shorter than the time for which the lists confirm an entry without a header."""
PAST_KEY_LIST_AGE = timedelta(seconds=6)
PAST_CACHE_AGE = timedelta(seconds=121)
PAST_GRACE_PERIOD = timedelta(seconds=301)
PAST_LIFETIME = LIFETIME + timedelta(minutes=1)
NAMES = [f"lib{number}" for number in range(40)]
REPEATS = 3
"""Later responses come from the response cache, of the main process or of the reader."""


class Deployment:
    """The upstream, the cluster and its load balancer, on one clock."""

    def __init__(self, folder, stack):
        self.folder, self._stack = folder, stack
        self.upstream = stack.enter_context(serving_on_thread(phase=Phase.BOTH))
        self.upstream.keys.header_s = int(LIFETIME.total_seconds())
        for name in NAMES:
            files = mix_project(name, "1.0.0") | rebar3_project(name, "1.0.0")
            body = tarball(name, "1.0.0", files, build_tools=["mix", "rebar3"])
            self.upstream.publish(name, "1.0.0", body=body)
        self.uncached = iter(NAMES)
        self._clock = SharedClock(folder / "clock")
        self._settings = self.upstream.environment(folder) | self._clock.settings
        # The longest wait that is within the timeout of HAProxy.
        self._settings |= {"HEXHUB_UPSTREAM_WAIT": "9000", "WORKERS": "2"}
        self.members = members.start(
            folder, 3, BEHIND_PROXY="127.0.0.1", **self._settings_with_file("cluster")
        )
        stack.callback(self.members.stop)
        self.members.wait_until_healthy()
        self.nodes = self.members.nodes
        self.balancer = stack.enter_context(
            balancers.in_front_of("haproxy", self.nodes, folder / "haproxy")
        )
        # The direct requests ensure that every node sees every case.
        self.servers = [self.balancer, *self.nodes]
        self.clients = [self.new_client(server) for server in self.servers]

    def _settings_with_file(self, name):
        (self.folder / f"{name}.toml").touch()
        return self._settings | {"HEXHUB_CONFIG": str(self.folder / f"{name}.toml")}

    def new_client(self, server):
        return VerifyingClient(server.request, self.upstream.roots, self.upstream.now)

    def start_offline_hub(self):
        (self.folder / "offline").mkdir()
        settings = self._settings_with_file("offline") | {"OFFLINE": "true"}
        node = RunningNode(self.folder / "offline", settings)
        self._stack.callback(node.stop)
        return node

    def wait_until_idle(self):
        """A response that is in flight during a jump would arrive with an old header."""

        def is_idle():
            requests = self.upstream.requests.copy()
            time.sleep(2 * WAKE_INTERVAL_S)  # the tasks that the previous jump made due
            stats = [node.operator("GET", "/mirror/stats") for node in self.nodes if node.runs]
            is_fetching = any(each["upstream"]["in_flight"] for each in stats)
            return not is_fetching and requests == self.upstream.requests.copy()

        until(is_idle, "no node is fetching")

    def advance(self, duration):
        self.wait_until_idle()
        self.upstream.ahead = self._clock.advance(duration)

    def restart(self, *nodes):
        assert not any(members.Members(nodes).stop())
        for node in nodes:
            node.launch()
        self.members.wait_until_healthy()
        # Reads and writes have separate health checks.
        until(lambda: self.balancer.request("GET", "/public_key").status == 200, "HAProxy reads")
        until(lambda: self.balancer.request("POST", "/api/check").status != 503, "HAProxy writes")

    def verify_misses(self):
        """Fetch two uncached entries through each server, and return their paths."""
        paths = []
        for client in self.clients * 2:
            paths.append(path := f"/packages/{next(self.uncached)}")
            assert self.upstream.requests[path] == 0
            assert client.fetch(path).header in self.upstream.issued[path]
        return paths

    def verify(self, paths, *, last_header=False):
        """Every server's 200 and 304 must have the upstream's current file and a valid header."""
        for client, path, _ in product(self.clients, paths, range(REPEATS)):
            first = client.fetch(path)
            del client.cache[path]
            full, conditional = client.fetch(path), client.fetch(path)
            assert (full.status, conditional.status, client.retried) == (200, 304, [])
            for each in (first, full, conditional):
                assert each.body == self.upstream.files[path], path
                assert each.header in self.upstream.issued[path][-1 if last_header else 0 :], path


@pytest.fixture
def hub(tmp_path):
    balancers.require("haproxy")
    with ExitStack() as stack:
        yield Deployment(tmp_path, stack)
    for log in tmp_path.glob("*/node.log"):
        assert "Traceback" not in log.read_text(), log.read_text()[-8000:]


def set_verification(mode, *nodes):
    for node in nodes:
        with open(node.environment["HEXHUB_CONFIG"], "w") as file:
            file.write(f'upstream_verify = "{mode}"\n')
        output = node.try_command("config", "reload", "--json")
        assert json.loads(output.stdout)["changed"] == ["HEXHUB_UPSTREAM_VERIFY"], output


def assert_refused(server, path):
    response = server.request("GET", path)
    assert response.status == 502, (path, response)
    assert CAUSE in response.body.decode()
    assert CAUSE in response.headers["x-hex-message"]


def test_a_verifying_client_follows_the_cutoff_and_each_new_key(hub):
    upstream = hub.upstream
    paths = hub.verify_misses()
    hub.verify(paths)
    assert [upstream.requests[path] for path in paths] == [1] * len(paths)
    paths += LISTS
    hub.verify(LISTS)
    for server, path in product(hub.servers, paths):
        resigned = server.request("GET", f"/repo{path}")
        assert (resigned.status, resigned.headers.get(HEADER)) == (200, None)

    upstream.enter(Phase.NO_RSA)
    hub.advance(PAST_LIFETIME)
    hub.verify(paths)

    for tier, step in product(("signing", "freshness", "intermediate"), (1, 2, 3)):
        upstream.replace_key(tier, [step])
        hub.advance(PAST_KEY_LIST_AGE)
        miss = f"/packages/{next(hub.uncached)}"
        # A client with earlier lists, and one as in CI, whose first request can reach any node.
        for client in (*hub.clients, *map(hub.new_client, hub.servers)):
            for path in (*paths, miss):
                client.fetch(path)
    for client in hub.clients:
        client.retried.clear()

    hub.advance(PAST_LIFETIME)
    hub.verify(paths)
    upstream.enter(Phase.OUTAGE)
    hub.advance(PAST_CACHE_AGE)
    hub.verify(paths)


def test_an_entry_that_was_cached_before_the_chain_receives_a_header(hub):
    set_verification("rsa", *hub.nodes)
    hub.upstream.enter(Phase.RSA_ONLY)
    hub.advance(PAST_CACHE_AGE)  # a new hub has fetched the names at its start
    paths = [*LISTS, "/packages/lib0"]
    for server, path in product(hub.servers, paths):
        response = server.request("GET", path)
        assert (response.body, response.headers.get(HEADER)) == (hub.upstream.files[path], None)
    for server, path in product(hub.servers, KEY_LISTS):
        assert server.request("GET", path).status == 404
    hub.upstream.enter(Phase.BOTH)
    set_verification("signature", *hub.nodes)
    hub.verify(paths)  # the new lists still match the entry


def test_an_expired_header_is_renewed_also_after_a_restart(hub):
    paths = [*hub.verify_misses(), *LISTS]
    hub.verify(paths)
    hub.advance(PAST_LIFETIME)
    hub.verify(paths)

    hub.restart(hub.members.leader)
    hub.verify(paths)

    crashed = hub.members.leader
    crashed.kill()
    hub.advance(PAST_LIFETIME)
    hub.restart(crashed)
    hub.verify(paths)


def test_every_member_serves_the_last_header_in_an_outage(hub):
    upstream, only = hub.upstream, hub.new_client(hub.nodes[0])
    paths = [f"/packages/{name}" for name in NAMES[:9]]
    for _ in range(2):  # the second header arrives with a 304
        hub.advance(PAST_LIFETIME)
        for path in paths:
            only.fetch(path)
    upstream.enter(Phase.OUTAGE)
    hub.advance(PAST_CACHE_AGE)
    hub.verify(paths[:5], last_header=True)

    hub.restart(*hub.nodes)
    for client in hub.clients:
        client.fetch_key_lists()
    hub.verify(paths, last_header=True)

    # The hub cannot renew a header, so only clients that ignore it continue.
    hub.advance(PAST_LIFETIME)
    for client, path in product(hub.clients, paths):
        response = client.request("GET", path)
        assert response.body == upstream.files[path]
        assert response.headers[HEADER] == upstream.issued[path][-1]
        with pytest.raises(Rejected, match="has expired"):
            client.fetch(path)


class Builds:
    """Installs a package through `/repo`, each time with an empty client cache."""

    def __init__(self, folder, server, public_key):
        self._folders = (folder / str(number) for number in count())
        self._url, self._public_key = f"http://127.0.0.1:{server.port}/repo", public_key

    def mix(self, name):
        folder = next(self._folders)
        project = write_project(folder, "shop", "1.0.0", f'[{{:{name}, "~> 1.0"}}]')
        mix, key = Mix(folder / "home"), folder / "hub.pem"
        key.write_text(self._public_key)
        mix.run(project, "hex.repo", "set", "hexpm", "--url", self._url, "--public-key", str(key))
        return mix.try_run(project, "deps.get"), (project / "deps" / name / "mix.exs").exists()

    def rebar3(self, name, **environment):
        repository = Repository("hexpm", self._url, self._public_key)
        project = Rebar3Project(next(self._folders), f'[{{{name}, "1.0.0"}}]', [repository])
        return project.run("get-deps", **environment), name in project.fetched()

    def install(self, with_mix, with_rebar3):
        for output, is_installed in (self.mix(with_mix), self.rebar3(with_rebar3)):
            assert (output.code, is_installed) == (0, True), output.text


@pytest.mark.mix
def test_builds_pass_after_the_cutoff_and_only_rsa_is_refused(hub, tmp_path):
    builds = Builds(tmp_path / "builds", hub.balancer, hub.nodes[0].public_key())
    hub.upstream.enter(Phase.NO_RSA)
    builds.install("lib0", "lib1")
    hub.upstream.enter(Phase.RSA_ONLY)
    for server, route in product(hub.servers, ("/repo", "")):
        assert_refused(server, f"{route}/packages/lib2")
    output, is_installed = builds.mix("lib2")
    assert (output.code, is_installed, CAUSE in output.text) == (1, False, True), output.text
    output, is_installed = builds.rebar3("lib3")  # it prints neither the body nor the message
    assert (output.code, is_installed, "lib3" in output.text) == (1, False, True), output.text
    output, _ = builds.rebar3("lib3", DEBUG="1")
    assert CAUSE in output.text, output.text

    hub.advance(timedelta(hours=1))  # every cached entry needs a revalidation
    builds.install("lib0", "lib1")

    for server, name in product(hub.servers, ("lib2", "lib3")):
        assert_refused(server, f"/repo/packages/{name}")
    hub.upstream.enter(Phase.NO_RSA)
    hub.upstream.replace_key("signing")
    hub.advance(PAST_KEY_LIST_AGE)
    builds.install("lib2", "lib3")


def findings_about_signatures(node):
    output = node.try_command("doctor", "--json")
    findings = json.loads(output.stdout)["findings"]
    return output.code, {each["level"] for each in findings if each["check"] == "signatures"}


def test_without_a_valid_signature_a_new_advisory_never_passes_the_gate(hub):
    first = hub.nodes[0]
    first.create_user("mara")
    key = first.create_key("mara", "api")

    def check(server, name):
        lock, headers = mix_lock({name: "1.0.0"}), {"accept": "application/json"}
        return server.request("POST", "/api/check?fail=high", key=key, body=lock, headers=headers)

    def assert_outcome(name, outcome, text=""):
        for server in reversed(hub.servers):
            response = check(server, name)
            assert response.headers.get("x-check-outcome") == outcome, response
            assert (response.status == 200) == (outcome == "passed")
            assert text in response.body.decode()

    for name in ("lib0", "lib1", "lib2"):
        assert_outcome(name, "passed")
    hub.upstream.enter(Phase.RSA_ONLY)
    for name in ("lib0", "lib1"):
        hub.upstream.set_advisories(name, "1.0.0", Severity.CRITICAL)
    hub.advance(timedelta(seconds=61))
    check(first, "lib0")  # only one node receives a request, for one package

    hub.advance(PAST_GRACE_PERIOD)
    assert_outcome("lib1", "incomplete")
    assert_outcome("lib0", "incomplete")
    for node in hub.nodes:
        code, levels = findings_about_signatures(node)
        assert code != 0
        assert "bad" in levels

    # Neither a restart nor an outage starts another five minutes.
    hub.restart(*hub.nodes)
    assert_outcome("lib0", "incomplete")
    hub.upstream.enter(Phase.OUTAGE)
    hub.advance(PAST_LIFETIME)
    assert_outcome("lib0", "incomplete")
    hub.upstream.enter(Phase.RSA_ONLY)
    hub.advance(PAST_LIFETIME)
    assert_outcome("lib0", "incomplete")

    hub.upstream.enter(Phase.NO_RSA)
    hub.advance(PAST_CACHE_AGE)
    assert_outcome("lib0", "failed", "GHSA-lib0-1.0.0-CRITICAL")
    assert_outcome("lib2", "passed")


@pytest.mark.mix
def test_after_the_cutoff_an_air_gap_needs_no_setting(hub, tmp_path):
    hub.upstream.enter(Phase.NO_RSA)
    file = str(tmp_path / "mirror.tar")
    hub.nodes[0].command("mirror", "add", "lib0", "lib1")
    hub.nodes[1].command("mirror", "export", file)
    hub.upstream.enter(Phase.OUTAGE)
    hub.advance(timedelta(days=40))
    offline = hub.start_offline_hub()
    offline.command("mirror", "import", file)
    Builds(tmp_path / "builds", offline, offline.public_key()).install("lib0", "lib1")
