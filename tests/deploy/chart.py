"""Renders the Helm chart with sets of example values."""

from __future__ import annotations

import importlib.util
from pathlib import Path
from typing import Any

import yaml

from tests.programs import skip_or_fail

ROOT = Path(__file__).resolve().parents[2]
CHART = ROOT / "k8s/chart"
INGRESS = [{"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "ingress-nginx"}}}]
ADMIN_NETWORKS = {"HEXHUB_ADMIN_NETWORKS": "192.0.2.0/24"}
SETS: dict[str, dict[str, Any]] = {
    "as it comes": {},
    "null settings": {"settings": None, "secrets": {"settings": None}},
    "admin networks": {"settings": ADMIN_NETWORKS, "networkPolicy": {"httpFrom": INGRESS}},
    "one node": {
        "replicas": 1,
        "antiAffinity": "preferred",
        "storage": {"class": "gp3", "size": "100Gi"},
        "nodeSelector": {"disk": "ssd"},
        "tolerations": [{"key": "hub", "operator": "Exists"}],
        "networkPolicy": {"enabled": False},
        "disruptionBudget": {"enabled": False},
    },
    "a bucket inside": {
        "s3": {"bucket": "hub", "host": "minio.storage", "port": 9900},
        "settings": {"AWS_S3_SCHEME": "http", "AWS_S3_PATH_STYLE": True},
        "secrets": {"settings": {"AWS_ACCESS_KEY_ID": "hub", "AWS_SECRET_ACCESS_KEY": "s: #3cret"}},
    },
    "backups": {
        "backup": {
            "destination": "s3://copies/hub",
            "endpoint": "http://vault:9901",
            "region": "eu",
        },
        "secrets": {"settings": {"HEXHUB_BACKUP_PASSPHRASE": "a passphrase for backups"}},
    },
    "behind an ingress": {
        "url": "https://hex.acme.example",
        "ingress": {
            "enabled": True,
            "class": "nginx",
            "tlsSecret": "hex-tls",
            "annotations": {"nginx.ingress.kubernetes.io/proxy-body-size": "32m"},
        },
        "serviceMonitor": {"enabled": True},
    },
    "a service account and volumes": {
        "serviceAccount": {"create": True, "annotations": {"example.org/lifetime": 3600}},
        "podAnnotations": {"example.org/enabled": True},
        "extraVolumes": [{"name": "backups", "persistentVolumeClaim": {"claimName": "backups"}}],
        "extraVolumeMounts": [{"name": "backups", "mountPath": "/backups"}],
        "hub": {"rules": ["deny oak"]},
    },
    "read replicas": {
        "readReplicas": {
            "count": 2,
            "nodeSelector": {"pool": "ci"},
            "storage": {"size": "50Gi"},
            "settings": {"HEXHUB_REPLICA_CACHE_SIZE": 42949672960, "HTTP_PROXY": "http://p:3129"},
        },
        "storage": {"class": "gp3"},
        "serviceMonitor": {"enabled": True},
    },
    "another platform": {
        "openShift": True,
        "clusterDomain": "k8s.example",
        "podSecurityContext": {"fsGroup": 2000},
        "s3": {"bucket": "hub", "host": "minio", "scheme": "http", "pathStyle": True},
        "serviceMonitor": {"enabled": True, "labels": {"team": 7}, "keySecret": "metrics"},
    },
    "a restore": {
        "restore": {"from": "s3://copies/hub", "at": "2026-01-31T15:30Z", "replace": True},
        "secrets": {"settings": {"HEXHUB_BACKUP_PASSPHRASE": "a long passphrase"}},
    },
    "a secret of one's own": {
        "name": "hex",
        "image": {"repository": "registry.acme.example/hexhub", "pullSecrets": ["pull"]},
        "secrets": {
            "existing": "vault",
            "settings": {"SMTP_URL": "smtp://u:p@mail.acme.example:2525"},
        },
        "settings": {"HEXHUB_OTEL_ENDPOINT": "http://collector:14318"},
    },
}


def rendered(values: dict[str, Any]) -> dict[str, str]:
    """The text of each file of the chart."""
    if importlib.util.find_spec("helm_python") is None:
        skip_or_fail("helm-python-sdk is not installed")
    import helm_python

    with helm_python.Chart.load(str(CHART)) as chart:
        texts: dict[str, str] = chart.render(values, name="hexhub", namespace="hubs")
    return {path.rpartition("/")[2]: text for path, text in texts.items()}


def objects(values: dict[str, Any]) -> dict[tuple[str, str], Any]:
    """Every resource that an installation creates, by kind and name."""
    found = {}
    for file, text in rendered(values).items():
        for each in yaml.safe_load_all(text) if file.endswith(".yaml") else ():
            if each is not None:
                found[each["kind"], each["metadata"]["name"]] = each
    return found


def egress(created: dict[tuple[str, str], Any], name: str = "hexhub") -> set[int]:
    rules = created["NetworkPolicy", name]["spec"]["egress"]
    return {port["port"] for rule in rules if "to" not in rule for port in rule["ports"]}
