"""Image tags in the Helm chart: pull policy, restarts and version warnings."""

from __future__ import annotations

import json
import subprocess

import pytest

from hexhub import __version__
from tests.deploy.chart import objects, rendered


def pod(values):
    return objects(values)["StatefulSet", "hexhub"]["spec"]["template"]


def container(values):
    return pod(values)["spec"]["containers"][0]


@pytest.mark.parametrize("repository", ["hexhub", "registry.example.com/hexhub"])
def test_latest_is_pulled_again_only_on_request(repository):
    """A preloaded image cannot be pulled, and a newer one migrates the data irreversibly."""
    image = {"repository": repository}
    assert container({"image": image})["imagePullPolicy"] == "IfNotPresent"
    assert container({"image": image | {"pullPolicy": "Always"}})["imagePullPolicy"] == "Always"


def test_each_release_changes_the_pod_template():
    assert pod({})["metadata"]["annotations"]["hexhub/chart-version"] == __version__


@pytest.mark.parametrize(
    ("tag", "warning"),
    [
        ("latest", "names no version"),
        ("0.3.0", "the pods run HexHub 0.3.0"),
        (__version__, None),
        (f"v{__version__}-acme", None),
    ],
)
def test_helm_warns_unless_the_tag_is_the_version_of_the_chart(tag, warning):
    notes = rendered({"image": {"tag": tag}})["NOTES.txt"]
    assert warning in notes if warning else "WARNING" not in notes


@pytest.mark.parametrize("running", ["0.3.0", __version__])
def test_a_pod_logs_a_version_that_differs(tmp_path, running):
    shell, option, script = container({})["lifecycle"]["postStart"]["exec"]["command"]
    script = f"hexhub() {{ echo hexhub {running}; }}; " + script.replace("/proc/1/fd/2", "log")
    (tmp_path / "log").touch()
    subprocess.run([shell, option, script], cwd=tmp_path, check=True)
    lines = [json.loads(line) for line in (tmp_path / "log").read_text().splitlines()]
    expected = [] if running == __version__ else [(running, __version__)]
    assert [(line["image"], line["chart"]) for line in lines] == expected


def test_the_pods_share_one_copy_of_the_configuration():
    variables = container({"hub": {"rules": ["deny oak"]}})["env"]
    assert {"name": "HEXHUB_APPLY_SHARED", "value": "true"} in variables
