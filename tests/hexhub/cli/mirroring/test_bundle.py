"""Which exports of a mirror are read."""

from __future__ import annotations

import json
import tarfile
from pathlib import Path

import pytest
from click.testing import CliRunner

from hexhub.cli import hexhub
from hexhub.cli.framework.node import Failed
from hexhub.cli.mirroring import bundle, bundle_export


@pytest.mark.parametrize(
    ("number", "message"),
    [
        (1, "not a mirror export: a manifest entry is incomplete"),
        (2, "not a mirror export: a manifest entry is incomplete"),
        (3, "unsupported export format 3 (supported: 2)"),
        (0, "unsupported export format 0"),
        ("1", "unsupported export format 1"),
        ([1], "unsupported export format [1]"),
    ],
)
def test_exports_of_every_format_up_to_todays_are_read(
    number: object, message: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The list names a file without a path, which is seen only where the format is known."""
    monkeypatch.setattr(bundle, "FORMAT", 2)
    manifest = {"format": number, "files": [{"path": 1, "fetched_at": "2026-01-01T00:00:00Z"}]}
    with tarfile.open(tmp_path / "export", "w") as archive:
        bundle_export._write(archive, bundle.MANIFEST, [json.dumps(manifest).encode()], tmp_path)
    refused = CliRunner().invoke(hexhub, ["mirror", "import", str(tmp_path / "export")]).exception
    assert isinstance(refused, Failed)
    assert refused.exit_code == 2
    assert message in str(refused)


@pytest.mark.parametrize(("mode", "prefix"), [("w:gz", ""), ("w", "./")])
def test_manifest_of_a_compressed_or_repacked_export_is_read(mode, prefix, tmp_path):
    manifest = json.dumps({"format": 99, "files": []}).encode()
    with tarfile.open(tmp_path / "export", mode) as archive:
        bundle_export._write(archive, prefix + bundle.MANIFEST, [manifest], tmp_path)
    refused = CliRunner().invoke(hexhub, ["mirror", "import", str(tmp_path / "export")]).exception
    assert "unsupported export format 99" in str(refused)


def test_an_oversized_manifest_is_refused_with_its_limit(tmp_path, monkeypatch):
    monkeypatch.setattr(bundle, "MANIFEST_SIZE_MAX", 1 << 20)
    manifest = json.dumps({"format": 1, "files": []}).ljust((1 << 20) + 1).encode()
    with tarfile.open(tmp_path / "export", "w") as archive:
        bundle_export._write(archive, bundle.MANIFEST, [manifest], tmp_path)
    refused = CliRunner().invoke(hexhub, ["mirror", "import", str(tmp_path / "export")]).exception
    assert (refused.exit_code, "exceeds the limit of 1 MiB" in str(refused)) == (2, True)
