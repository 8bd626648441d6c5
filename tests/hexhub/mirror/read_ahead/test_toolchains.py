"""A refreshed list of Hex, rebar3, Elixir or OTP selects only cached builds."""

from hashlib import sha256, sha512

import pytest

from tests.hexhub.mirror.complete.fills import configure
from tests.hexhub.mirror.read_ahead.walks import (
    WALKED,
    adjust,
    follow,
    mirror_of,
    release,
    request,
    unrequested,
)

pytestmark = pytest.mark.extended

OTP = "builds/otp/amd64/ubuntu-24.04"


def publish_installer(world, program, version, elixir="1.18.0", otp=27):
    """Return the build's path."""
    files, name = world.upstream.files, {"hex": "hex.csv", "rebar3": "rebar.csv"}[program]
    path = f"installs/{elixir}/{program}-{version}-otp-{otp}{'.ez' * (program == 'hex')}"
    files[f"/{path}"] = path.encode()
    row = f"{version},{sha512(path.encode()).hexdigest()},{elixir},{otp}\n".encode()
    files[f"/installs/{name}"] = files.get(f"/installs/{name}", b"") + row
    files[f"/installs/{name}.signed"] = sha256(row).hexdigest().encode()
    return path


def publish_builds(world, folder, *names, content=""):
    files, ending = world.upstream.files, ".zip" if "elixir" in folder else ".tar.gz"
    lines = []
    for name in names:
        files[f"/{folder}/{name}{ending}"] = body = (name + content).encode()
        lines.append(f"{name} 0f3c5e8 2026-06-01T10:20:30Z {sha256(body).hexdigest()}\n")
    files[f"/{folder}/builds.txt"] = "".join(lines).encode()


async def refresh(world, node, path, **later):
    """A client receives the expired list, which is then revalidated."""
    await world.advance(**later or {"minutes": 90})
    await request(node, path)
    await follow(world, node)


def begin_outage(world, node):
    adjust(node, retry_attempts=0)
    world.upstream.statuses = dict.fromkeys(world.upstream.files, 503)


@pytest.mark.parametrize(("program", "name"), [("hex", "hex.csv"), ("rebar3", "rebar.csv")])
async def test_a_new_installer_is_served_during_an_outage(world, node, program, name):
    assert (await request(node, "/" + publish_installer(world, program, "3.0.0"))).status == 200
    new = publish_installer(world, program, "3.0.1")
    await refresh(world, node, f"/installs/{name}")
    assert unrequested(node) == {new}
    begin_outage(world, node)
    for path in (f"/installs/{name}", f"/installs/{name}.signed", f"/{new}"):
        assert (await request(node, path)).body == world.upstream.files[path]


async def test_each_build_that_a_newer_machine_selects_is_cached(world, node):
    await request(node, "/" + publish_installer(world, "hex", "3.0.0"))
    publish_installer(world, "hex", "3.0.0", "1.19.0", 29)  # the next row suits its machines too
    selected = {publish_installer(world, "hex", "3.0.0", "1.19.0", 28)}
    selected.add(publish_installer(world, "hex", "3.0.1", "1.20.0", 28))
    await configure(node, quota=1)  # which does not count installers
    await refresh(world, node, "/installs/hex.csv")
    assert unrequested(node) == selected


async def test_a_build_that_exceeds_the_quota_is_evicted_first_and_not_repeated(world, node):
    await release(world, node)
    publish_builds(world, OTP, "OTP-27.2")
    await request(node, f"/{OTP}/OTP-27.2.tar.gz")
    await configure(node, quota=2 * (used := (await mirror_of(node).totals.read()).quota_bytes))
    world.upstream.files[path := f"/{OTP}/OTP-28.0.tar.gz"] = body = bytes(used + 1)
    world.upstream.files[f"/{OTP}/builds.txt"] += (
        f"OTP-28.0 0f3c5e8 - {sha256(body).hexdigest()}".encode()
    )
    for _ in range(3):
        await refresh(world, node, f"/{OTP}/builds.txt", hours=7)
        await mirror_of(node).read_ahead.enforce_quota()
    assert (world.upstream.requests[path], unrequested(node)) == (1, WALKED)


async def test_an_installer_that_is_not_in_use_is_not_followed(world, node):
    await request(node, "/" + publish_installer(world, "hex", "3.0.0"))
    publish_installer(world, "hex", "3.0.1")
    await refresh(world, node, "/installs/hex.csv", days=91)
    assert unrequested(node) == set()


async def test_a_missing_installer_is_retried_with_a_backoff(world, node):
    await request(node, "/" + publish_installer(world, "hex", "3.0.0"))
    new = publish_installer(world, "hex", "3.0.1")
    world.upstream.statuses[f"/{new}"] = 404
    await refresh(world, node, "/installs/hex.csv")
    for _ in range(7):
        await follow(world, node, minutes=1)
    assert world.upstream.requests[f"/{new}"] == 5
    world.upstream.statuses.clear()
    await follow(world, node, minutes=2)
    assert unrequested(node) == {new}


@pytest.mark.parametrize(
    ("folder", "used", "selected", "others"),
    [
        (
            OTP,
            "OTP-27.2.tar.gz",
            ["OTP-27.2.10", "OTP-27.3.4.1", "OTP-28.0"],
            ["OTP-26.9", "OTP-27.2.9", "OTP-27.3.4", "OTP-29.0-rc1", "maint-27"],
        ),
        (
            "builds/elixir",
            "v1.18.3-otp-27.zip",
            ["v1.18.4-otp-27", "v1.19.0-otp-27", "v1.18.5-otp-28"],
            [
                "v1.18-otp-27",
                "v1.20-otp-27",
                "v1.18.5",
                "v1.18.5-otp-26",
                "v1.20.0-rc.0-otp-27",
                "main-otp-27",
            ],
        ),
    ],
)
async def test_the_highest_build_of_each_series_is_cached(
    world, node, folder, used, selected, others
):
    name = used.removesuffix(".zip").removesuffix(".tar.gz")
    publish_builds(world, folder, name)
    assert (await request(node, f"/{folder}/{used}")).status == 200
    publish_builds(world, folder, name, *selected, *others)
    await refresh(world, node, f"/{folder}/builds.txt")
    assert unrequested(node) == {f"{folder}/{used.replace(name, each)}" for each in selected}


async def test_a_branch_build_is_replaced_while_it_is_in_use(world, node):
    path, listing = f"/{OTP}/maint.tar.gz", f"/{OTP}/builds.txt"
    publish_builds(world, OTP, "maint")
    await request(node, path)
    for days, downloads in ((60, 2), (60, 2)):
        publish_builds(world, OTP, "maint", content=str(world.upstream.ahead))
        await refresh(world, node, listing, days=days)
        assert world.upstream.requests[path] == downloads
    await request(node, path)
    publish_builds(world, OTP, "maint", content="newest")
    await refresh(world, node, listing)
    begin_outage(world, node)
    assert (await request(node, path)).body == b"maintnewest"
