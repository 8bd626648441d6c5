"""Generates the manifests in k8s/ from the Helm chart: .venv/bin/python scripts/manifests.py"""

from __future__ import annotations

import re
from pathlib import Path

import helm_python

K8S = Path(__file__).resolve().parents[1] / "k8s"
VALUES = {"secrets": {"generate": False}}
"""Only Helm can generate a secret and preserve it across upgrades."""
HELM_ONLY = re.compile(r"^ +(checksum/|annotations: \{(checksum/|.helm\.sh/)).*\n", re.MULTILINE)
"""Annotations that only Helm reads or keeps up to date."""


def render_manifests() -> dict[str, str]:
    """Render the chart and return each manifest by file name."""
    with helm_python.Chart.load(str(K8S / "chart")) as chart:
        rendered = chart.render(VALUES, name="hexhub", namespace="default")
    found = {
        path.rpartition("/")[2]: HELM_ONLY.sub("", text).lstrip("\n")
        for path, text in rendered.items()
    }
    return {name: text for name, text in found.items() if name.endswith(".yaml") and text}


if __name__ == "__main__":
    for name, text in render_manifests().items():
        (K8S / name).write_text(text, encoding="utf-8")
