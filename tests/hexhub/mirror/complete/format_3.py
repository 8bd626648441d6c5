"""Gives in-process tests a transfer in format 3. `tests/upgrade` has those of real releases."""

import io
import json
import tarfile
from hashlib import sha256
from pathlib import Path

from hexhub.cli.mirroring import bundle
from hexhub.formats.repository import transfer_batch


def convert_to_format_3(file):
    """Rewrite an export and its index, with MessagePack batches and without exceptions."""
    with tarfile.open(file) as archive:
        members = {each.name: archive.extractfile(each).read() for each in archive}
    manifest = json.loads(members.pop(bundle.MANIFEST)) | {"format": 3}
    manifest["transfer"] |= {"format": 3, "exceptions": []}
    for batch in manifest["transfer"]["batches"]:
        data = transfer_batch.encode(transfer_batch.from_tar(members.pop(batch["path"])))
        batch |= {"path": batch["path"].removesuffix(".tar"), "sha256": sha256(data).hexdigest()}
        members[batch["path"]] = data
    members[bundle.MANIFEST] = json.dumps(manifest).encode()
    with tarfile.open(file, "w") as archive:
        for name, data in members.items():
            member = tarfile.TarInfo(name)
            member.size = len(data)
            archive.addfile(member, io.BytesIO(data))
    index = Path(f"{file}.index")
    index.write_text(json.dumps(json.loads(index.read_text()) | {"export_format": 3}))
