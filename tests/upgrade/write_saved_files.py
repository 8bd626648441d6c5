"""Writes the files that users save from a release: `python -m tests.upgrade.write_saved_files COMMIT`.

Run it once for each release. `data` is the hub that they came from.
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
from tests.upgrade import releases
from tests.upgrade.write import HERE, SECRET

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
    "rules licence deny AGPL-*",
    "retention set acme --keep 20 --only prerelease",
    "publisher only acme/core",
    "package publishing acme/core --approvals 1",
)


def archive_of(commit):
    return HERE / f"saved-{commit[:8]}.tar.gz"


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


def main(commit):
    with tempfile.TemporaryDirectory() as temporary, ExitStack() as stack:
        root = Path(temporary)
        source = releases.check_out(commit)
        saved, hub = root / "saved", root / "hub"
        for folder in (saved, hub, root / "upstream"):
            folder.mkdir()
        upstream = RunningNode(root / "upstream", {}, source)
        stack.callback(upstream.stop)
        upstream.create_user("author")
        upstream.must_publish(package("decimal"), upstream.create_key("author", "api"))
        (saved / "upstream.pem").write_text(upstream.public_key())
        settings = SETTINGS | mirror_settings(upstream.url, saved / "upstream.pem")
        node = RunningNode(hub, settings, source)
        stack.callback(node.stop)
        node.create_user("mara")
        node.create_organization("acme", "mara")
        for path in ("/packages/decimal", "/tarballs/decimal-1.0.0.tar"):
            assert node.request("GET", path).status == 200
        node.command("mirror", "export", str(saved / "mirror.tar"))
        if commit != releases.FIRST:  # which has no attestations and no hub.yaml
            attestation = publish_from_ci(node, node.create_key("mara", "api"))
            (saved / "attestation.json").write_bytes(attestation)
            for command in CONFIGURATION:
                node.command(*command.split())
            (saved / "hub.yaml").write_text(node.command("export") + "\n")
        (saved / "audit.jsonl").write_text(node.command("audit", "export") + "\n")
        stack.close()
        with tarfile.open(archive_of(commit), "w:gz", compresslevel=9) as archive:
            for file in sorted(saved.iterdir()):
                archive.add(file, file.name)
            for part in ("cluster", "storage"):
                archive.add(hub / "data" / part, f"data/{part}")


if __name__ == "__main__":
    main(sys.argv[1])
