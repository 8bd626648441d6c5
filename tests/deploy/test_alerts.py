"""The alert rules in real Prometheus, with the labels that the chart's ServiceMonitor assigns."""

from __future__ import annotations

import contextlib
import json
import re
import textwrap
import threading
import time
from http.server import BaseHTTPRequestHandler, HTTPServer
from urllib.parse import quote

import yaml

from hexhub import __version__
from tests.deploy.chart import objects
from tests.deploy.control_plane import daemon
from tests.ports import free_port
from tests.programs import require
from tests.support import members
from tests.support.node import ROOT, request
from tests.support.polling import until

RULES = ROOT / "docs/monitoring/alerts.yaml"
NAMES = {rule["alert"] for rule in yaml.safe_load(RULES.read_text())["groups"][0]["rules"]}
UNPREDICTABLE = {"HexHubDiskNearlyFull", "HexHubDiskSlow", "HexHubSlow"}
"""These depend on the machine."""
AFTER_STARTUP = {"HexHubErrors", "HexHubTablesUnchecked"}
"""These may be pending for the first minutes, which is shorter than their `for`."""


def scrape_config(ports):
    """What the Prometheus operator generates for a hub named `hex`, given each Service's port."""
    values = {"name": "hex", "serviceMonitor": {"enabled": True}, "readReplicas": {"count": 1}}
    (endpoint,) = objects(values)["ServiceMonitor", "hex"]["spec"]["endpoints"]

    def converted(steps):
        return [{re.sub("([A-Z])", r"_\1", k).lower(): v for k, v in s.items()} for s in steps]

    return {
        "job_name": "serviceMonitor/hubs/hex/0",
        "metrics_path": endpoint["path"],
        "static_configs": [
            {
                "targets": [f"127.0.0.1:{port}"],
                "labels": {"job": name, "service": name, "pod": f"{name}-0", "namespace": "hubs"},
            }
            for name, port in ports.items()
        ],
        "relabel_configs": converted(endpoint["relabelings"]),
        "metric_relabel_configs": converted(endpoint["metricRelabelings"]),
    }


class Prometheus:
    def __init__(self, port, wait):
        self.port, self.wait = port, wait

    def api(self, path):
        with contextlib.suppress(OSError):
            response = request(self.port, "GET", f"/api/v1/{path}")
            return response.json()["data"] if response.status != 503 else None

    def series(self, query):
        return [each["metric"] for each in self.api(f"query?query={quote(query)}")["result"]]

    def rules(self):
        groups = (self.api("rules") or {}).get("groups", ())
        return {rule["name"]: rule for group in groups for rule in group["rules"]}

    def alerts(self, label):
        """The name and one label of each pending or firing alert."""
        return {
            (name, alert["labels"].get(label))
            for name, rule in self.rules().items()
            for alert in rule["alerts"]
        }

    def wait_for_alerts(self, label, check):
        try:
            self.wait(lambda: check(self.alerts(label)), "the expected alerts")
        except AssertionError as error:
            raise AssertionError(f"active: {self.alerts(label)}") from error


@contextlib.contextmanager
def prometheus(folder, job):
    port = free_port()
    intervals = {"scrape_interval": "2s", "evaluation_interval": "1s"}
    config = {"global": intervals, "rule_files": [str(RULES)], "scrape_configs": [job]}
    (folder / "prometheus.yml").write_text(json.dumps(config))
    options = f"--config.file=prometheus.yml --web.listen-address=127.0.0.1:{port}"
    with daemon(folder, "prometheus", options) as wait:
        server = Prometheus(port, wait)

        def evaluated():
            return {name for name, rule in server.rules().items() if rule["health"] == "ok"}

        wait(lambda: evaluated() == NAMES, "every rule is evaluated")
        yield server


def test_alerts_cover_a_voter_and_its_replica(tmp_path):
    require("prometheus")
    with contextlib.ExitStack() as stack:
        settings = {"CLUSTERING_ENABLED": "true", "CLUSTER_EXPECT": "1"}
        cluster_port = str(free_port())
        settings["CLUSTER_NODES"] = f"voter@127.0.0.1:{cluster_port}"
        voter = members.MemberNode(
            tmp_path / "voter", "voter", settings | {"CLUSTER_PORT": cluster_port}
        )
        stack.callback(voter.kill)
        replica = members.MemberNode(
            tmp_path / "replica", "replica", settings | {"CLUSTER_ROLE": "replica"}
        )
        stack.callback(replica.kill)
        until(lambda: replica.request("GET", "/health/ready").status == 200, "the replica")
        job = scrape_config({"hex": voter.port, "hex-replica": replica.port})
        server = stack.enter_context(prometheus(tmp_path, job))
        versions = f'hexhub_build_info{{job="hexhub",hub="hex",chart_version="{__version__}"}}'
        server.wait(lambda: len(server.series(versions)) == 2, "both nodes are scraped")
        rules = server.rules()
        for name in NAMES - UNPREDICTABLE - AFTER_STARTUP:
            query = rules[name]["query"]
            server.wait(lambda query=query: not server.series(query), f"{name} is inactive")

        voter.kill()
        expected = {("HexHubDown", "hex"), ("HexHubNoLeader", None)}
        server.wait_for_alerts("service", expected.issubset)
        stale = rules["HexHubReplicaStale"]["query"].replace("> 60", "> 1")
        found = server.wait(lambda: server.series(stale), stale)
        assert [each["service"] for each in found] == ["hex-replica"]
        replica.kill()
        server.wait_for_alerts("service", {("HexHubDown", "hex-replica")}.issubset)


def test_alerts_distinguish_hubs_and_roles(tmp_path):
    voter = 'job="hexhub",hub="a",service="a",instance="a-0"'
    replica = 'job="hexhub",hub="a",service="a-replica",instance="a-replica-0"'
    other = 'job="hexhub",hub="b",service="b",instance="b-0"'
    samples = f"""\
        hexhub_raft_stale_seconds{{{replica}}} 197
        hexhub_raft_role{{{replica},role="replica"}} 1
        hexhub_raft_has_quorum{{{replica}}} 0
        hexhub_can_download{{{voter}}} 0
        hexhub_can_download{{{replica}}} 1
        hexhub_can_publish{{{voter}}} 0
        hexhub_can_publish{{job="hexhub",hub="a",instance="a-1"}} 1
        hexhub_can_publish{{{replica}}} 0
        hexhub_can_download{{{other}}} NaN
        hexhub_can_publish{{{other}}} 0
        hexhub_mirror_complete_stopped{{{voter}}} 0
        hexhub_mirror_complete_stopped{{{other}}} 1
        hexhub_disk_free_bytes{{{voter}}} 9e8
        hexhub_findings{{{other},check="disk",level="bad",member="b-0"}} 1
        hexhub_raft_is_leader{{{voter}}} 1
        hexhub_raft_is_leader{{{other}}} 0
        hexhub_backup_last_success_timestamp_seconds{{{voter}}} {time.time()}
        hexhub_backup_last_success_timestamp_seconds{{{replica}}} 0
        hexhub_backup_last_success_timestamp_seconds{{{other}}} 0
        hexhub_mails_waiting{{{replica}}} 51
        hexhub_mails_waiting{{{other}}} 51
        hexhub_mails_waiting{{job="hexhub",hub="older"}} 51
        hexhub_smtp_configured{{{voter}}} 1
        hexhub_smtp_configured{{{replica}}} 0
        hexhub_smtp_configured{{{other}}} 0
        hexhub_settings_conflicts{{{voter}}} 2
        hexhub_settings_conflicts{{{other}}} 0
        hexhub_node_started_stale{{{voter}}} 0
        hexhub_node_started_stale{{{other}}} 1
        hexhub_backup_suspended{{{voter}}} 0
        hexhub_backup_suspended{{{other}}} 1
        hexhub_node_state{{{voter},state="active"}} 1
        hexhub_node_state{{{replica},state="unjoined"}} 1
        hexhub_node_former_member{{{replica}}} 1
        hexhub_node_state{{{other},state="superseded"}} 1
        hexhub_upstream_signature_failures{{{voter},upstream="hexpm"}} 0
        hexhub_upstream_signature_failures{{{other},upstream="hexpm"}} 3
        hexhub_mirror_circuit{{{voter},state="open"}} 0
        hexhub_mirror_circuit{{{voter},state="half-open"}} 1
        hexhub_mirror_circuit{{{other},state="half-open"}} 0
        hexhub_mirror_circuit{{{other},state="closed"}} 1
        hexhub_build_info{{{voter},version="0.4.0",chart_version="0.4.0"}} 1
        hexhub_build_info{{{replica},version="0.3.0"}} 1
        hexhub_build_info{{{other},version="0.3.0",chart_version="0.4.0"}} 1
    """
    expected = {
        ("HexHubCannotDownload", "a"),
        ("HexHubCannotPublish", "b"),
        ("HexHubDiskNearlyFull", "b"),
        ("HexHubReplicaCannotPublish", "a"),
        ("HexHubMirrorFillStopped", "b"),
        ("HexHubReplicaStale", "a"),
        ("HexHubMailsWait", "a"),
        ("HexHubMailsWait", "older"),
        ("HexHubUpstreamAway", "a"),
        ("HexHubUpstreamSignatureFailure", "b"),
        ("HexHubNoLeader", "b"),
        ("HexHubBackupOld", "b"),
        ("HexHubBackupsSuspended", "b"),
        ("HexHubSettingsDiffer", "a"),
        ("HexHubStartedStale", "b"),
        ("HexHubNodeInactive", "b"),
        ("HexHubVersionDiffersFromChart", "b"),
        ("HexHubNotScraped", None),  # `up` has the job's own name
    }

    class Exporter(BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(200)
            self.send_header("Content-Type", "text/plain; version=0.0.4")
            self.end_headers()
            self.wfile.write(textwrap.dedent(samples).encode())

        def log_message(self, *_):
            pass

    with HTTPServer(("127.0.0.1", 0), Exporter) as exporter:
        targets = [{"targets": [f"127.0.0.1:{exporter.server_port}"]}]
        job = {"job_name": "samples", "honor_labels": True, "static_configs": targets}
        threading.Thread(target=exporter.serve_forever, args=(0.01,), daemon=True).start()
        try:
            with prometheus(tmp_path, job) as server:
                server.wait_for_alerts("hub", lambda active: active == expected)
        finally:
            exporter.shutdown()
