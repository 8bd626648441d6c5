"""The Helm chart renders valid manifests that match the released names and the plain manifests."""

from __future__ import annotations

import runpy
from pathlib import Path
from typing import Any

import kubernetes_validate
import pytest

from hexhub.config import describe, load
from hexhub.domain.hub_config import config_items
from hexhub.formats.configuration import hub_config_file
from tests.deploy.chart import ADMIN_NETWORKS, CHART, INGRESS, ROOT, SETS, egress, objects, rendered

RELEASES = ("1.27", "1.37")


@pytest.mark.parametrize("values", SETS.values(), ids=SETS)
def test_rendered_manifests_are_valid(tmp_path: Path, values: dict[str, Any]) -> None:
    manifests = objects(values)
    for (kind, _), value in manifests.items():
        for release in RELEASES if kind != "ServiceMonitor" else ():
            kubernetes_validate.validate(value, release, strict=True)
    name = values.get("name", "hexhub")
    (container,) = manifests["StatefulSet", name]["spec"]["template"]["spec"]["containers"]
    given = {*manifests["ConfigMap", name]["data"], *(each["name"] for each in container["env"])}
    known = {setting.name for setting in describe(load({}, checkout=tmp_path))}
    assert given - known == {"POD_NAMESPACE", "SECRET_KEY_BASE_FILE"}


def test_the_plain_manifests_match_the_rendered_chart() -> None:
    rendered({})
    created = runpy.run_path(str(ROOT / "scripts/manifests.py"))["render_manifests"]()
    there = {path.name: path.read_text("utf-8") for path in (ROOT / "k8s").glob("*.yaml")}
    assert created == there, "run .venv/bin/python scripts/manifests.py"


def test_immutable_fields_match_the_released_chart() -> None:
    manifests = objects({})
    stateful = manifests["StatefulSet", "hexhub"]["spec"]
    assert stateful["selector"] == {"matchLabels": {"app.kubernetes.io/name": "hexhub"}}
    assert (stateful["serviceName"], stateful["podManagementPolicy"]) == (
        "hexhub-peers",
        "Parallel",
    )
    assert stateful["volumeClaimTemplates"] == [
        {
            "metadata": {"name": "data"},
            "spec": {
                "accessModes": ["ReadWriteOnce"],
                "resources": {"requests": {"storage": "20Gi"}},
            },
        }
    ]
    assert manifests["Service", "hexhub-peers"]["spec"]["clusterIP"] == "None"
    assert manifests["Secret", "hexhub"]["type"] == "Opaque"
    assert {name for _, name in manifests} == {
        "hexhub",
        "hexhub-peers",
        "hexhub-root-secret-fallback",
    }


def test_backup_values_become_settings_and_open_the_port():
    manifests = objects(SETS["backups"])
    data = manifests["ConfigMap", "hexhub"]["data"]
    values = [data[f"HEXHUB_BACKUP_{name}"] for name in ("DIR", "EVERY", "KEEP", "S3_REGION")]
    assert values == ["s3://copies/hub", "5m", "7", "eu"]
    assert 9901 in egress(manifests)


def test_a_secret_is_generated_and_retained() -> None:
    secrets = [objects({})["Secret", "hexhub"] for _ in range(2)]
    keys = {each["stringData"]["secret_key_base"] for each in secrets}
    assert len(keys) == 2
    assert all(len(key) == 64 and int(key, 16) for key in keys)
    assert secrets[0]["metadata"]["annotations"] == {
        "helm.sh/hook": "pre-install,pre-upgrade",
        "helm.sh/resource-policy": "keep",
    }
    brought = objects(SETS["a secret of one's own"])
    assert not [kind for kind, _ in brought if kind == "Secret"]
    volumes = brought["StatefulSet", "hex"]["spec"]["template"]["spec"]["volumes"]
    assert volumes[0]["secret"]["secretName"] == "vault"


def test_platform_values_override_the_security_context_and_monitoring() -> None:
    manifests = objects(SETS["another platform"])
    pod = manifests["StatefulSet", "hexhub"]["spec"]["template"]["spec"]
    assert not {"runAsUser", "runAsGroup"} & pod["securityContext"].keys()
    assert (pod["securityContext"]["fsGroup"], pod["securityContext"]["runAsNonRoot"]) == (
        2000,
        True,
    )
    assert egress(manifests) - egress(objects({})) == {5353}
    variables = {each["name"]: each.get("value") for each in pod["containers"][0]["env"]}
    assert variables["CLUSTER_ADVERTISE"].endswith(".svc.k8s.example")
    data = manifests["ConfigMap", "hexhub"]["data"]
    assert (data["AWS_S3_SCHEME"], data["AWS_S3_PATH_STYLE"]) == ("http", "true")
    monitor = manifests["ServiceMonitor", "hexhub"]
    assert monitor["metadata"]["labels"] == {"app.kubernetes.io/name": "hexhub", "team": "7"}
    (endpoint,) = monitor["spec"]["endpoints"]
    assert endpoint["authorization"] == {"credentials": {"name": "metrics", "key": "key"}}


def test_the_restore_job_has_the_settings_and_the_volume_of_the_first_voter() -> None:
    manifests = objects(SETS["a restore"])
    job = manifests["Job", "hexhub-restore"]["spec"]["template"]["spec"]
    voter = manifests["StatefulSet", "hexhub"]["spec"]["template"]["spec"]
    claim = {"name": "data", "persistentVolumeClaim": {"claimName": "data-hexhub-0"}}
    assert job["volumes"] == [claim, *voter["volumes"]]
    (restoring,), (serving,) = job["containers"], voter["containers"]
    differing = [each for each in restoring["env"] if each not in serving["env"]]
    assert differing == [{"name": "NODE_NAME", "value": "hexhub-0"}]
    assert "--at 2026-01-31T15:30Z" in " ".join(restoring["command"])
    assert egress(manifests, "hexhub-restore") == egress(manifests)


def test_the_job_recovers_from_the_volume_of_a_named_voter() -> None:
    values = {"recover": {"pod": "hexhub-2", "discard": ["hexhub-0", "hexhub-1"]}}
    job = objects(values)["Job", "hexhub-restore"]["spec"]["template"]["spec"]
    assert job["volumes"][0]["persistentVolumeClaim"] == {"claimName": "data-hexhub-2"}
    (container,) = job["containers"]
    assert {"name": "NODE_NAME", "value": "hexhub-2"} in container["env"]
    command = "hexhub cluster recover --discard-others hexhub-0 hexhub-1"
    assert container["command"] == command.split()


def test_egress_rules_cover_the_endpoints_in_the_values() -> None:
    usual = egress(objects({}))
    assert egress(objects(SETS["a bucket inside"])) - usual == {9900}
    assert egress(objects(SETS["a secret of one's own"]), "hex") - usual == {2525, 14318}


def test_hub_configuration_is_rendered_from_the_values(tmp_path: Path) -> None:
    hub = {"organizations": {"acme": {"members": {"no": "admin"}}}, "rules": ["deny oak < 1.0.0"]}
    values = {"hub": hub, "secrets": {"settings": {"CHAT_HOOK": "https://chat.example.org/x"}}}
    manifests = objects(values)
    for value in manifests.values():
        kubernetes_validate.validate(value, RELEASES[-1], strict=True)
    text = manifests["ConfigMap", "hexhub-set-up"]["data"]["hub.yaml"]
    assert config_items.to_builtins(hub_config_file.read(text)) == hub
    pod = manifests["StatefulSet", "hexhub"]["spec"]["template"]["spec"]
    (container,) = pod["containers"]
    (folder,) = [each["value"] for each in container["env"] if each["name"] == "HEXHUB_APPLY"]
    (mount,) = [each["name"] for each in container["volumeMounts"] if each["mountPath"] == folder]
    (volume,) = [each for each in pod["volumes"] if each["name"] == mount]
    assert volume["configMap"] == {"name": "hexhub-set-up"}


def test_network_file_systems_cause_a_warning() -> None:
    assert "network file system" in rendered({"storage": {"class": "efs-sc"}})["NOTES.txt"]
    assert "network file system" not in rendered({"storage": {"class": "gp3"}})["NOTES.txt"]


@pytest.mark.parametrize(
    "destination",
    [{"backup": {"destination": "s3://b/p"}}, {"settings": {"HEXHUB_BACKUP_DIR": "/b"}}],
)
def test_backups_of_a_generated_root_secret_require_a_passphrase(destination) -> None:
    rendered({})
    import helm_python

    with pytest.raises(helm_python.HelmError, match=r"secrets\.settings\.HEXHUB_BACKUP_PASSPHRASE"):
        rendered(destination)
    for secrets in (
        {"settings": {"HEXHUB_BACKUP_PASSPHRASE": "a passphrase for backups"}},
        {"secretKeyBase": "s" * 64},
        {"existing": "mine"},
    ):
        assert "SECRET_IS_GENERATED" not in str(rendered(destination | {"secrets": secrets}))
    # A restore is never refused, and its hub reports the problem.
    assert "SECRET_IS_GENERATED" in str(rendered(destination | {"restore": {"from": "s3://b/p"}}))


@pytest.mark.parametrize("values", [{"replicas": 2}, {"replica": 3}, {"url": "hub.example.org"}])
def test_wrong_values_are_refused(values: dict[str, Any]) -> None:
    rendered({})
    import helm_python

    with helm_python.Chart.load(str(CHART)) as chart, pytest.raises(helm_python.HelmValuesError):
        chart.validate_schema(values)


@pytest.mark.parametrize(
    "values",
    [
        {"settings": ADMIN_NETWORKS},
        {"secrets": {"settings": ADMIN_NETWORKS}},
        {"readReplicas": {"count": 1, "settings": ADMIN_NETWORKS}},
        {"settings": ADMIN_NETWORKS, "behindProxy": "10.0.0.9, fd00::/32"},
        {"settings": ADMIN_NETWORKS | {"BEHIND_PROXY": "10.1.0.0/16"}, "behindProxy": "10.0.0.9"},
        {"settings": ADMIN_NETWORKS, "networkPolicy": {"enabled": False, "httpFrom": INGRESS}},
    ],
)
def test_admin_networks_are_refused_while_a_pod_can_choose_its_ip_address(values) -> None:
    rendered({})
    import helm_python

    with pytest.raises(helm_python.HelmError, match="HEXHUB_ADMIN_NETWORKS cannot be enforced"):
        rendered(values)


@pytest.mark.parametrize(
    "values",
    [
        {"behindProxy": "10.0.0.9, 10.0.0.10/32, fd00::9/128"},
        {"confirmBehindProxy": True},
        {"networkPolicy": {"httpFrom": INGRESS}},
    ],
)
def test_admin_networks_are_accepted_when_only_proxies_are_trusted(values) -> None:
    assert "can claim" in rendered({})["NOTES.txt"]
    assert "can claim" not in rendered(values | {"settings": ADMIN_NETWORKS})["NOTES.txt"]
    http = objects(values)["NetworkPolicy", "hexhub"]["spec"]["ingress"][0]
    assert http.get("from") == values.get("networkPolicy", {}).get("httpFrom")
