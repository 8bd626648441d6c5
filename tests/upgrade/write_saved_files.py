"""Writes the files that users save from a release: `python -m tests.upgrade.write_saved_files COMMIT`.

Run it once for each release. `data` is the hub that they came from. Since 0.4.0, `backup.tar.gz` is
its backup, and `mirror-2.tar` an export in format 2. Since 0.7.0, `packages` is a package export.
"""

import json
import sys
import tarfile
import tempfile
from contextlib import ExitStack
from pathlib import Path

from tests.hexhub.packages import package
from tests.support.issuer import issuing_beside
from tests.support.node import RunningNode
from tests.support.origins import Origin
from tests.support.polling import until
from tests.support.source_registry import Registry
from tests.upgrade import releases
from tests.upgrade.write import ARCHIVES, PASSPHRASE, SECRET

SETTINGS = {"SECRET_KEY_BASE": SECRET, "HEXHUB_URL": "https://hub.example.com"}
JOB = {
    "repository": "acme/core",
    "repository_id": "74",
    "repository_owner_id": "65",
    "sha": "5e" * 20,
    "ref": "refs/tags/v1.0.0",
    "workflow_ref": "acme/core/.github/workflows/publish.yml@refs/tags/v1.0.0",
    "run_id": "1827",
    "event_name": "push",
    "environment": "release",
}
CONFIGURATION = (
    "rules deny left_pad",
    "rules license deny AGPL-*",
    "retention set acme --keep 20 --only prerelease",
    "publisher only acme/core",
    "package publishing acme/core --approvals 1",
)
BEFORE_0_4 = (releases.V0_1_0_INITIAL, releases.V0_1_0, releases.V0_2_0, releases.V0_3_0)
TOOL = b"a precompiled tool"
LIBRARY = b"defmodule Library do\nend\n"


def archive_of(commit):
    return ARCHIVES / f"saved-{commit[:8]}.tar.gz"


def mirror_settings(url, public_key):
    """The settings of a hub that mirrors `url`."""
    names = ("UPSTREAM_URL", "UPSTREAM_REPO_URL", "UPSTREAM_API_URL", "UPSTREAM_BUILDS_URL")
    return dict.fromkeys(names, url) | {
        "UPSTREAM_ENABLED": "true",
        "UPSTREAM_PUBLIC_KEY_FILE": str(public_key),
        "HEXHUB_README_PICTURES": "false",
    }


def publish_from_ci(node, key):
    """Publish acme/core with trusted publishing, and return its attestation."""
    with issuing_beside() as issuer:
        node.command("issuer", "add", "ci", issuer.url, "--kind", "github")
        node.command(
            "publisher", "add", "acme/core", "--issuer", "ci", "--claim", "repository=acme/core"
        )
        body = json.dumps({"jwt": issuer.sign(SETTINGS["HEXHUB_URL"], **JOB)}).encode()
        headers = {"content-type": "application/json"}
        job = node.request("POST", "/api/trusted-publishing/token", body=body, headers=headers)
    node.must_publish(package("core"), job.json()["token"], "acme")
    path = "/api/repos/acme/packages/core/releases/1.0.0/provenance"
    return node.request("GET", path, key=key).body


def download(node, *paths, key=None):
    for path in paths:
        until(lambda path=path: node.request("GET", path, key=key).status == 200, path)


def export_until(node, folder, condition, what):
    """Repeat an export, which revalidates every cached file, until the hub detects a change."""

    def is_detected():
        node.command("mirror", "export", str(folder / "discarded.tar"), "--upstream", "vendor")
        return condition()

    until(is_detected, what)


def record_upstream_changes(node, upstream, key, folder):
    """Cache packages, then remove a package and a release upstream, and withdraw a retirement."""
    for name, version in (("evil", "1.0.0"), ("pine", "1.0.0"), ("pine", "1.1.0")):
        upstream.must_publish(package(name, version), key)
    upstream.must_publish(package("leaky"), key)
    retire = "/api/packages/leaky/releases/1.0.0/retire"
    body = json.dumps({"reason": "security", "message": "leaks keys"}).encode()
    headers = {"content-type": "application/json"}
    assert upstream.request("POST", retire, key=key, body=body, headers=headers).status == 204
    for name in ("evil", "pine", "leaky"):
        download(node, f"/packages/{name}", f"/tarballs/{name}-1.0.0.tar")
    export_until(node, folder, lambda: True, "the files are stored")

    upstream.command("package", "remove", "hexpm/evil", "--reason", "malware", "--yes")
    for path in ("/api/packages/pine/releases/1.1.0", retire):
        assert upstream.request("DELETE", path, key=key).status == 204

    def is_recorded():
        entry = node.request("GET", "/packages/leaky").body
        is_current = entry == upstream.request("GET", "/packages/leaky").body
        return is_current and len(node.operator("GET", "/mirror/removed")) == 2

    export_until(node, folder, is_recorded, "the removals and the withdrawn retirement")


def mirror_vendor(node, stack, folder):
    """Add the upstream `vendor`, and cache `pro`. The vendor then removes pro 1.0.0."""
    vendor = Registry("vendor")
    vendor.secret = "license key"
    for version in ("1.0.0", "1.1.0"):
        vendor.add(package("pro", version))
    url = stack.enter_context(vendor.build().serve())
    options = ("--org", "acme", "--fingerprint", vendor.fingerprint, "--key-file", "-")
    node.command("upstream", "add", "vendor", url, *options, stdin=vendor.secret)
    paths = ("packages/pro", "tarballs/pro-1.0.0.tar", "tarballs/pro-1.1.0.tar")
    key = node.create_key("mara", "repositories", name="vendor")
    download(node, *(f"/upstreams/vendor/{path}" for path in paths), key=key)
    export_until(node, folder, lambda: True, "the files are stored")

    del vendor.releases["pro"]["1.0.0"]
    vendor.build()
    removals = "/mirror/removed?upstream=vendor"
    export_until(node, folder, lambda: node.operator("GET", removals), "the vendor's removal")


def mirror_source(node, stack, folder):
    """Allow a source, and cache its file `tool` and its Git repository `library`."""
    origin = stack.enter_context(Origin(folder / "origin").serve())
    origin.files["/acme/tool"] = TOOL
    origin.repository("acme/library").commit({"library.ex": LIBRARY}, tag="v1.0.0")
    node.command("mirror", "source", "add", f"{origin.url}/acme")
    prefix = f"/sources/{origin.host}/acme"
    download(node, f"{prefix}/tool", f"{prefix}/library.git/info/refs?service=git-upload-pack")


def withhold_name(node):
    """Publish and remove hexpm/former, so that the hub never requests that name upstream."""
    node.must_publish(package("former"), node.create_key("mara", "api", name="former"))
    node.command("package", "remove", "hexpm/former", "--reason", "a mistake", "--yes")


def main(commit):
    with tempfile.TemporaryDirectory() as temporary, ExitStack() as stack:
        root = Path(temporary)
        source = releases.check_out(commit)
        saved, hub = root / "saved", root / "hub"
        for folder in (saved, hub, root / "upstream"):
            folder.mkdir()
        upstream = RunningNode(root / "upstream", {"HEXHUB_README_PICTURES": "false"}, source)
        stack.callback(upstream.stop)
        upstream.create_user("author")
        author = upstream.create_key("author", "api")
        upstream.must_publish(package("decimal"), author)
        (saved / "upstream.pem").write_text(upstream.public_key())
        settings = SETTINGS | mirror_settings(upstream.url, saved / "upstream.pem")
        node = RunningNode(hub, settings, source)
        stack.callback(node.stop)
        node.create_user("mara")
        node.create_organization("acme", "mara")
        for path in ("/packages/decimal", "/tarballs/decimal-1.0.0.tar"):
            assert node.request("GET", path).status == 200
        node.command("mirror", "export", str(saved / "mirror.tar"))
        if commit not in BEFORE_0_4:
            mirror_vendor(node, stack, root)
            record_upstream_changes(node, upstream, author, root)
            mirror_source(node, stack, root)
            withhold_name(node)
            node.command("mirror", "export", str(saved / "mirror-2.tar"), "--upstream", "vendor")
            (root / "passphrase").write_text(PASSPHRASE)
            passphrase = ("--passphrase-file", str(root / "passphrase"))
            node.command("backup", "create", str(saved / "backup.tar.gz"), *passphrase)
        if commit != releases.V0_1_0_INITIAL:  # which has no attestations and no hub.yaml
            attestation = publish_from_ci(node, node.create_key("mara", "api"))
            (saved / "attestation.json").write_bytes(attestation)
            for command in CONFIGURATION:
                node.command(*command.split())
            (saved / "hub.yaml").write_text(node.command("export") + "\n")
        if not releases.is_before(commit, releases.V0_7_0):
            node.command("package", "export", str(saved / "packages"))
        (saved / "audit.jsonl").write_text(node.command("audit", "export") + "\n")
        stack.close()
        with tarfile.open(archive_of(commit), "w:gz", compresslevel=9) as archive:
            for file in sorted(saved.iterdir()):
                archive.add(file, file.name)
            for part in ("cluster", "storage"):
                archive.add(hub / "data" / part, f"data/{part}")


if __name__ == "__main__":
    main(sys.argv[1])
