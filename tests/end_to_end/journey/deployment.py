"""The journey's network: clients, a slow link, a proxy with TLS, three nodes and an upstream."""

import shlex
from contextlib import ExitStack, contextmanager

from tests.end_to_end.journey.link import Link, serving
from tests.end_to_end.support import balancers, hex_clients, rebar3
from tests.end_to_end.support.blocking_proxy import blocking_proxy
from tests.end_to_end.support.clean import Builds, Machine
from tests.end_to_end.support.mirror_settings import mirroring
from tests.ports import free_ports
from tests.programs import require
from tests.support import members
from tests.support.polling import until
from tests.support.source_registry import PEM

SYSTEM_PROXIES = ("caddy", "nginx", "haproxy")
NEWEST_PROXIES = tuple(f"newest-{each}" for each in SYSTEM_PROXIES)


class RecordedMachine(Machine):
    def __init__(self, printed, *arguments):
        super().__init__(*arguments)
        self.printed = printed

    def try_run(self, script):
        output = super().try_run(script)
        self.printed.append(output.text)
        return output


class Deployment:
    """A new hub without users. `url` leads through the link and the proxy; `node` bypasses both."""

    def __init__(self, stack, folder, proxy, upstream, settings):
        for program in (proxy, "curl", "rebar3"):
            require(program)
        self.folder, self.upstream = folder, upstream
        self.printed = []
        """The output of every command."""
        self.settings_file = folder / "hexhub.toml"
        self.settings_file.touch(0o600)
        self.mix_home = hex_clients.require("current").home
        self._path = f"{self.mix_home / 'bin'}:{rebar3.path_with('current')}"
        upstream.files |= Builds(hex_home=self.mix_home).files
        self.outside = stack.enter_context(blocking_proxy())
        self.tls = balancers.Tls.issue(folder / "tls", "localhost")
        link_port, proxy_port = free_ports(2)
        self.url = f"https://localhost:{link_port}"
        self.link = stack.enter_context(serving(Link(link_port, proxy_port)))
        self.cluster = self._start_cluster(stack, settings)
        self.node = self.cluster.nodes[0]
        stack.enter_context(
            balancers.in_front_of(proxy, self.cluster.nodes, folder / "proxy", proxy_port, self.tls)
        )

    def _start_cluster(self, stack, settings):
        key = self.upstream_key = self.folder / "upstream.pem"
        key.write_bytes(PEM)
        defaults = mirroring(stack.enter_context(self.upstream.build().serve()), key) | {
            "HEXHUB_URL": self.url,
            "HEXHUB_BEHIND_PROXY": "127.0.0.1",
            "HEXHUB_README_PICTURES": "false",
            "HEXHUB_CONFIG": str(self.settings_file),
            "HEXHUB_BACKUP_DIR": str(self.folder / "backups"),
            "HEXHUB_BACKUP_PASSPHRASE": "a passphrase that is long enough",
        }
        cluster = members.start(self.folder, 3, **defaults | settings)
        stack.callback(cluster.stop)
        cluster.wait_until_healthy()
        # A node loads the web UI for its first page. On a busy machine, that outlasts health checks.
        for node in cluster:
            assert node.request("GET", "/login", headers={"accept": "text/html"}).status == 200
        until(
            lambda: all(node.request("GET", "/health/ready").status == 200 for node in cluster),
            "every node is ready",
        )
        return cluster

    def run(self, line, node=None):
        """Run `hexhub LINE` on a node, and return its standard output."""
        output = (node or self.node).try_command(*shlex.split(line))
        self.printed.append(output.text)
        assert output.code == 0, f"hexhub {line}\n{output.text}"
        return output.stdout.strip()

    def machine(self, name, **variables):
        """A machine with Elixir, rebar3 and the hub's CA, but without Hex, in an empty project."""
        project = self.folder / name / "project"
        project.mkdir(parents=True)
        trust = dict.fromkeys(("CURL_CA_BUNDLE", "HEX_CACERTS_PATH"), str(self.tls.authority))
        environment = self.outside.environment | trust | {"PATH": self._path} | variables
        return RecordedMachine(self.printed, self.folder / name / "home", project, environment)


@contextmanager
def deployed(folder, proxy, upstream, **settings):
    """Fails if a client contacted another host, or a node logged an exception."""
    with ExitStack() as stack:
        hub = Deployment(stack, folder, proxy, upstream, settings)
        yield hub
    assert hub.outside.requests == []
    for node in hub.cluster:
        assert "Traceback" not in node.log_text()
        assert node.process.returncode == 0
