"""The chart and the manifests with the real helm and kubectl, which read YAML their own way."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
from typing import get_args, get_type_hints

import pytest
import yaml

from hexhub.config import Config, load
from hexhub.formats.configuration import hub_config_file
from hexhub.formats.network import time_budgets
from tests.deploy import kube_api
from tests.deploy.chart import CHART, ROOT, SETS, egress
from tests.programs import require
from tests.upgrade import releases


@pytest.fixture
def installed(tmp_path):
    with kube_api.serving(tmp_path / "kubeconfig") as objects:
        yield objects


@pytest.fixture
def run(tmp_path, installed):
    def run(program, *arguments, stdin="", code=0):
        require(program)
        env = {"PATH": os.environ["PATH"], "HOME": tmp_path, "KUBECONFIG": tmp_path / "kubeconfig"}
        done = subprocess.run(
            [program, *arguments],
            input=stdin,
            env=env,
            cwd=ROOT,
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == code, done.stderr
        return done.stderr if code else done.stdout

    return run


@pytest.fixture
def render(run):
    def render(values, *options):
        text = run("helm", "template", "hexhub", CHART, "-f", "-", *options, stdin=values)
        return {(o["kind"], o["metadata"]["name"]): o for o in yaml.safe_load_all(text) if o}

    return render


LIVE = ("--dry-run=server", "--disable-openapi-validation", "--take-ownership")


def pod(objects):
    return objects["StatefulSet", "hexhub"]["spec"]["template"]


def test_the_chart_passes_strict_helm_lint(run):
    assert "0 chart(s) failed" in run("helm", "lint", "--strict", CHART)


@pytest.mark.parametrize("option", ["-f", "-k"])
def test_kubectl_applies_the_manifests(run, installed, option):
    run("kubectl", "apply", option, "k8s/", "--validate=false")
    assert len(installed) == 7


def test_pods_roll_exactly_when_their_environment_changes(render):
    changes = (
        "{}",
        "url: https://other.example.org",
        "behindProxy: 10.1.0.0/16",
        "s3: {bucket: hub}",
        "settings: {ANONYMOUS_READ: false}",
        "secrets: {settings: {HEXHUB_OIDC_CLIENT_SECRET: old}}",
        "secrets: {settings: {HEXHUB_OIDC_CLIENT_SECRET: new}}",
    )
    assert len({json.dumps(pod(render(values))) for values in changes}) == len(changes)
    assert pod(render("secrets: {secretKeyBase: given}")) == pod(render("{}"))
    assert pod(render("hub: {rules: [deny oak]}")) == pod(render("hub: {rules: [deny elm]}"))


def test_pods_roll_when_an_existing_secret_changes(render, installed):
    secret = {"apiVersion": "v1", "kind": "Secret", "data": {"SMTP_URL": "b2xk"}}
    installed["/api/v1/namespaces/default/secrets/vault"] = secret
    before = pod(render("secrets: {existing: vault}", *LIVE))
    secret["data"]["SMTP_URL"] = "bmV3"
    assert pod(render("secrets: {existing: vault}", *LIVE)) != before


def test_numbers_and_off_survive_in_settings(render, tmp_path):
    names = [name for name, kind in get_type_hints(Config).items() if "off" in get_args(kind)]
    values = "settings:\n  HEXHUB_MIRROR_QUOTA: 10737418240\n  BASIC_AUTH: off\n"
    values += "".join(f"  HEXHUB_{name.upper()}: off\n" for name in names)
    data = render(values)["ConfigMap", "hexhub"]["data"]
    config = load(data | {"SECRET_KEY_BASE": "a" * 64}, checkout=tmp_path)
    assert (config.mirror_quota, config.basic_auth) == (10737418240, False)
    assert {getattr(config, name) for name in names} == {"off"}


def test_numbers_and_off_survive_in_the_hub_file(render):
    hub = "{organizations: {acme: {publishing: {secret_scan: off}, seats: 10000000}}}"
    text = render(f"hub: {hub}")["ConfigMap", "hexhub-set-up"]["data"]["hub.yaml"]
    assert hub_config_file.read(text) == hub_config_file.read(hub)


def test_egress_covers_urls_in_the_hub_file(render):
    values = """hub:
      hooks: {chat: {url: "https://user:1234@chat.example.org:8065/in"}}
      issuers: {ci: {url: "https://[2001:db8::1]:8443"}}
    """
    assert egress(render(values)) - egress(render("{}")) == {8065, 8443}


def test_the_pod_uses_the_configured_service_account_and_extra_volumes(render):
    values = SETS["a service account and volumes"]
    objects = render(json.dumps(values))
    spec = pod(objects)["spec"]
    assert ("ServiceAccount", spec["serviceAccountName"]) in objects
    assert spec["volumes"][-1:] == values["extraVolumes"]
    assert spec["containers"][0]["volumeMounts"][-1:] == values["extraVolumeMounts"]


def test_the_ingress_admits_the_largest_package_and_slowest_route_unless_overridden(render):
    key = "nginx.ingress.kubernetes.io/proxy-body-size"
    timeout = "nginx.ingress.kubernetes.io/proxy-read-timeout"
    defaults = {key: "129m", timeout: str(max(time_budgets.paths_by_timeout()))}
    for given, expected in (({}, defaults), ({key: 0, timeout: 9}, {key: "0", timeout: "9"})):
        objects = render(json.dumps({"ingress": {"enabled": True, "annotations": given}}))
        assert objects["Ingress", "hexhub"]["metadata"]["annotations"] == expected


def test_scaling_below_the_quorum_is_refused(run, render, installed):
    assert render("replicas: 1", *LIVE)
    run("kubectl", "apply", "-f", "k8s/", "--validate=false")
    existing = ("--set", "secrets.existing=hexhub", *LIVE)
    for running in (3, 0):
        installed["/apis/apps/v1/namespaces/default/statefulsets/hexhub"]["spec"]["replicas"] = (
            running
        )
        error = run("helm", "template", "hexhub", CHART, "--set", "replicas=1", *existing, code=1)
        assert "would lose the quorum" in error
    assert render("replicas: 3", *existing)
    assert render("{replicas: 1, confirmScaleDown: true}", *existing)

    installed["/apis/apps/v1/namespaces/default/statefulsets/hexhub"]["spec"]["replicas"] = 5
    assert "would delete voters" in run("helm", "template", "hexhub", CHART, *existing, code=1)
    assert render("confirmScaleDown: true", *existing)

    # Enlarging the volumes deletes the StatefulSet, but not its pods.
    del installed["/apis/apps/v1/namespaces/default/statefulsets/hexhub"]
    pods = [f"/api/v1/namespaces/default/pods/hexhub-{number}" for number in range(5)]
    installed |= {path: {"apiVersion": "v1", "kind": "Pod"} for path in pods[:3]}
    assert render("replicas: 3", *existing)
    installed |= {path: {"apiVersion": "v1", "kind": "Pod"} for path in pods}
    assert "from 5 replicas to 3" in run("helm", "template", "hexhub", CHART, *existing, code=1)
    assert render("replicas: 5", *existing)


PAST, FUTURE = "2020-01-01T00:00:00Z", "2100-01-01T00:00:00Z"
"""Old and recent times. A future one stays recent on a slow machine."""
READY = {"status": {"conditions": [{"type": "Ready", "status": "True"}]}}
RESTART = "url: http://changed"


def unready(phase="Running", created=PAST, waiting=None, exited=None):
    container = {"state": {"waiting": {"reason": waiting}} if waiting else {"running": {}}}
    if exited:
        container["lastState"] = {"terminated": {"finishedAt": exited}}
    status = {"phase": phase, "conditions": [{"type": "Ready", "status": "False"}]}
    return {
        "metadata": {"creationTimestamp": created},
        "status": status | {"containerStatuses": [container]},
    }


ROLLOUTS = {
    "unready": (1, unready(), "a", RESTART, True),
    "deleted": (0, None, "a", RESTART, True),
    "restarting": (0, unready("Pending", FUTURE, "ContainerCreating"), "a", RESTART, True),
    "crashed long ago": (1, unready(exited=PAST), "a", RESTART, True),
    "confirmed earlier": (1, None, "a", f"{RESTART}\nconfirmRestart: 7", True),
    "confirmed": (1, None, "a", f"{RESTART}\nconfirmRestart: 1", False),
    "no restart": (1, None, "a", "readReplicas: {count: 1}", False),
    "restarted first": (2, None, "a", RESTART, False),
    "unfinished rollout": (1, None, "b", RESTART, False),
    "no image": (1, unready("Pending", FUTURE, "ErrImagePull"), "a", RESTART, False),
    "failed mount": (1, unready("Pending", PAST, "ContainerCreating"), "a", RESTART, False),
    "unschedulable": (1, unready() | {"status": {"phase": "Pending"}}, "a", RESTART, False),
    "crash loop": (1, unready(exited=FUTURE), "a", RESTART, False),
}


@pytest.mark.parametrize("case", ROLLOUTS)
def test_a_restart_beside_an_unready_voter_is_refused_unless_it_may_be_the_repair(
    run, render, installed, case
):
    voter, its_pod, revision, values, is_refused = ROLLOUTS[case]
    existing = ("--set", "secrets.existing=vault", *LIVE)
    installed["/api/v1/namespaces/default/secrets/vault"] = {"apiVersion": "v1", "kind": "Secret"}
    voters = render("{}", *existing)["StatefulSet", "hexhub"]
    voters["status"] = {"readyReplicas": 2, "currentRevision": "a", "updateRevision": revision}
    installed["/apis/apps/v1/namespaces/default/statefulsets/hexhub"] = voters
    for number in range(3):
        if found := its_pod if number == voter else READY:
            path = f"/api/v1/namespaces/default/pods/hexhub-{number}"
            installed[path] = {"apiVersion": "v1", "kind": "Pod"} | found
    template = ("helm", "template", "hexhub", CHART, "--values=-", *existing)
    output = run(*template, stdin=values, code=int(is_refused))
    assert (f"hexhub-{voter} is not ready" in output) == is_refused
    assert ("--set confirmRestart=1" in output) == is_refused


@pytest.mark.parametrize("version", list(releases.SCHEMAS))
def test_new_defaults_apply_with_the_values_of_a_release(run, tmp_path, released_charts, version):
    """`helm upgrade --reuse-values` replaces the chart's defaults with the installed values."""
    chart = shutil.copytree(CHART, tmp_path / "chart")
    shutil.copy(released_charts[version] / "values.yaml", chart)
    for values in SETS.values():
        given = ("--set", "secrets.secretKeyBase=given,image.tag=1.0.0", "-f", "-")
        command, text = ("helm", "template", *given, "hexhub"), json.dumps(values)
        assert run(*command, chart, stdin=text) == run(*command, CHART, stdin=text)


def test_wrong_values_for_read_replicas_are_refused(run):
    for invalid in ("count=-1", "storage.sise=1Gi"):
        error = run("helm", "template", CHART, "--set", f"readReplicas.{invalid}", code=1)
        assert "readReplicas" in error


def test_the_documented_values_render(render):
    pages = ("docs/operations/kubernetes.md", "docs/reference/kubernetes.md")
    text = "".join((ROOT / page).read_text("utf-8") for page in pages)
    examples = re.findall(r"```yaml\n(.+?)```", text, re.DOTALL)
    assert examples
    for values in examples:
        assert pod(render(values))


def test_subcharts_generate_different_root_secrets(run, tmp_path):
    names = ("staging", "production")
    hubs = [{"name": "hexhub", "version": "*", "alias": name} for name in names]
    parent = {"apiVersion": "v2", "name": "hubs", "version": "1.0.0", "dependencies": hubs}
    shutil.copytree(CHART, tmp_path / "hubs/charts/hexhub")
    (tmp_path / "hubs/Chart.yaml").write_text(json.dumps(parent))
    values = [f"--set={name}.name={name}" for name in names]
    manifests = run("helm", "template", tmp_path / "hubs", *values)
    assert len(set(re.findall(r'secret_key_base: "([0-9a-f]{64})"', manifests))) == len(names)
