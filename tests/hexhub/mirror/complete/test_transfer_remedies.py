"""The printed command closes every gap without a full transfer."""

import os
import re
import shlex
import tarfile
from datetime import UTC, datetime, timedelta
from hashlib import sha512
from pathlib import Path
from types import SimpleNamespace

import pytest

from hexhub.domain.operations import mirror_transfers
from hexhub.formats.repository import transfer_batch
from hexhub.mirror.complete import imported_mirror
from hexhub.schema import MirrorTransfer
from hexhub.sites.web.common.formatting import finding_text
from tests.hexhub.mirror.complete.fills import RELEASES, configure, follow, offered
from tests.hexhub.mirror.complete.format_3 import convert_to_format_3
from tests.hexhub.mirror.read_ahead.walks import output, request
from tests.support.packages import tarball

pytestmark = pytest.mark.extended

GUIDE = Path(__file__).parents[4] / "docs/air-gap.md"


@pytest.fixture
async def offline(world, monkeypatch):
    monkeypatch.chdir(world.folder)
    monkeypatch.setattr(transfer_batch, "FILES_MAX", 3)
    return await world.start("offline", serving_mode="hot", hexhub_offline="true")


async def export(world, node, *words):
    await follow(world, node, hours=2)
    await follow(world, node)
    return await output(node, "export", *words)


def extract_without(file, path):
    """Extract an export, but withhold a file, or the batch that has it."""
    with tarfile.open(file) as archive:
        for member in archive:
            data = archive.extractfile(member).read()
            is_batch = member.name.startswith("batches/")
            if not (member.name.endswith(path) or (is_batch and path.encode() in data)):
                os.makedirs(os.path.dirname(target := f"media/{member.name}"), exist_ok=True)
                with open(target, "wb") as output:
                    output.write(data)
    return "media"


def scanner_hit_commands(name, version):
    """Return the guide's commands for the connected hub."""
    section = GUIDE.read_text("utf-8").split("### Withhold a file")[1].split("\n#")[0]
    text = section.replace("left_pad", name).replace("1.0.0", version)
    return [shlex.split(each) for each in re.findall(r"\$ hexhub (.+)", text)]


async def close_gap(world, node, offline):
    """Run the printed command, import its file, and return that command."""
    await offline("doctor")
    command = (await output(offline, "stats"))["transfer"]["command"]
    assert "--since" in command
    await export(world, node, *(words := shlex.split(command)[3:]))
    await output(offline, "import", words[0])
    assert "The imported mirror" not in (await offline("status")).out
    return command


@pytest.mark.parametrize("number", [3, 4])
@pytest.mark.parametrize("index", ["first", "resend"])
async def test_a_withheld_batch_of_the_first_transfer_is_resent(
    world, node, offline, number, index
):
    await export(world, node, "first.tar")
    if number == 3:
        convert_to_format_3("first.tar")
    media = extract_without("first.tar", "tarballs/elm-1.1.0.tar")
    assert (await offline("mirror", "import", media)).code == 1
    for words in scanner_hit_commands("elm", "1.1.0"):
        assert (await node(*words)).code == 0
    resend = (await close_gap(world, node, offline)).split()[3]
    assert await offered(offline) == RELEASES | {"elm": ["1.0.0"]}

    world.upstream.publish("oak", "1.1.0")
    await export(world, node, "next.tar", "--since", "first.tar" if index == "first" else resend)
    await output(offline, "import", "next.tar")
    assert "The imported mirror" not in (await offline("status")).out


async def test_the_batches_after_a_withheld_entry_are_imported(world, node, offline, monkeypatch):
    monkeypatch.setattr(transfer_batch, "FILES_MAX", 1)
    await export(world, node, "first.tar")
    media = extract_without("first.tar", "packages/ash")
    assert (await offline("mirror", "import", media)).code == 1
    assert (await request(offline, "/repo/tarballs/oak-1.0.0.tar")).status == 200
    assert (await close_gap(world, node, offline)).endswith("--resend ash")
    assert await offered(offline) == RELEASES


async def test_many_gaps_are_resent_as_ranges(world, node, offline, monkeypatch):
    monkeypatch.setattr(imported_mirror, "RESENT_MAX", 3)
    for number in range(8):
        world.upstream.publish(f"fir{number}", "1.0.0")
    await export(world, node, "first.tar")
    await output(offline, "import", "first.tar")
    for number in (0, 1, 2, 6, 7):
        await output(offline, "evict", "--yes", f"fir{number}")
    assert (await close_gap(world, node, offline)).endswith("--resend fir0..fir2,fir6..fir7")
    assert len(await offered(offline)) == len(RELEASES) + 8


def test_ranges_are_divided_at_the_largest_distances(monkeypatch):
    monkeypatch.setattr(imported_mirror, "RESENT_MAX", 4)
    found = imported_mirror.as_ranges([*"abdh", "installs/", *"pq"], list("abcdefghjklmnopq"))
    assert found == ["a..d", "h", "p..q", "installs/"]


@pytest.fixture
async def with_installer(world):
    world.upstream.files["/installs/1.18.0/hex-3.0.0-otp-27.ez"] = b"hex"
    world.upstream.files["/installs/hex.csv"] = b"3.0.0,%s,1.18.0,27\n" % (
        sha512(b"hex").hexdigest().encode()
    )
    world.upstream.files["/installs/hex.csv.signed"] = b"c2lnbmVk"
    node = await world.start("source", upstream_builds_url=world.upstream.url)
    await configure(node, complete=True)
    return node


@pytest.mark.parametrize("loss", ["withheld", "evicted"])
async def test_a_lost_list_of_installers_is_resent(world, with_installer, offline, loss):
    await export(world, with_installer, "first.tar")
    if loss == "withheld":
        media = extract_without("first.tar", "installs/hex.csv")
        assert (await offline("mirror", "import", media)).code == 1
    else:
        await output(offline, "import", "first.tar")
        await output(offline, "evict", "--yes", "--path", "installs/hex.csv")
    await close_gap(world, with_installer, offline)
    assert (await request(offline, "/installs/hex.csv")).status == 200


async def test_a_tarball_above_the_in_memory_limit_is_imported(world, node, offline):
    body = tarball("fir", "1.0.0", {"data": os.urandom(1_100_000)})
    world.upstream.publish("fir", "1.0.0", body=body)
    await export(world, node, "first.tar")
    await output(offline, "import", "first.tar")
    assert (await request(offline, "/repo/tarballs/fir-1.0.0.tar")).body == body


async def test_a_disconnected_hub_names_its_missing_files(world, node):
    node = await world.start("hub", hexhub_offline="true")
    await output(node, "evict", "--yes", "--path", "tarballs/elm-1.0.0.tar")
    await follow(world, node)
    assert "tarballs/elm-1.0.0.tar" in (await node("mirror", "complete", "exceptions")).out


async def test_a_name_that_no_hub_can_import_is_refused(node, offline):
    done = await node("mirror", "export", "week\N{SOFT HYPHEN}1.tar")
    assert (done.code, "invisible character" in done.err) == (2, True)


def test_the_command_is_marked_up_as_code():
    assert finding_text("run `a <b>`") == "run <code>a &lt;b&gt;</code>"


def test_a_remedy_starts_from_the_last_transfer_after_an_earlier_resend():
    def transfer(day, base):
        at = datetime(2026, 1, 1, tzinfo=UTC) + timedelta(days=day)
        return MirrorTransfer(
            id=f"t{day}",
            name=f"t{day}",
            created_at=at,
            base_id=None if base is None else f"t{base}",
            base_name=None,
            batches=0,
            imported=0,
        )

    rows = [transfer(0, None), transfer(2, 1), transfer(3, 0), transfer(4, 2)]
    rows += (transfer(day, day - 1) for day in range(5, 4000))
    state = mirror_transfers.state(SimpleNamespace(scan=lambda _: rows))
    assert (state.missing, state.base.name) == ([], "t3999")
