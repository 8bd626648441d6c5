"""With a complete mirror, mix and rebar3 work during an outage with packages that nobody has used."""

from contextlib import ExitStack
from datetime import timedelta
from functools import partial

import pytest

from hexhub.mirror.registry.list_poller import POLL_EVERY_S
from tests.end_to_end.mirror.generated_projects import MixProject, RebarProject
from tests.end_to_end.support.minio import Minio
from tests.support import generated_upstream, listed_files, members
from tests.support.company_hub import wait_until_complete
from tests.support.members import MemberNode, Members
from tests.support.node import RunningNode
from tests.support.polling import until
from tests.support.shared_clock import SharedClock

pytestmark = [pytest.mark.subject("mirror"), pytest.mark.mix, pytest.mark.rebar3]

PACKAGES = 30
LOCKED, NEW = "lib0", f"lib{PACKAGES}"
UNUSED = ("lib28", "lib29")
"""One for each client. No package depends on them."""
CONNECTIONS_MAX = 8


@pytest.fixture
def upstream(tmp_path):
    # The packaged rebar3 verifies only RSA on the transparent mirror.
    with generated_upstream.serving(
        tmp_path / "upstream", PACKAGES, plain=True, has_rsa=True
    ) as running:
        yield running


@pytest.fixture
def clock(tmp_path):
    return SharedClock(tmp_path / "clock")


def publish_unrequested_release(nodes, upstream, clock):
    upstream.publish(NEW)
    upstream.publish(LOCKED, [NEW])
    clock.advance(timedelta(seconds=POLL_EVERY_S))
    wait_until_complete(nodes, upstream)


def newest_versions(upstream, *names):
    """Return the newest versions of these packages, and of their dependencies."""
    found = {}
    for name in names:
        found[name], needs = upstream.releases(name).popitem()
        found |= newest_versions(upstream, *needs)
    return found


def check_outage(folder, nodes, upstream, clock):
    """mix uses `/repo`, and rebar3 the transparent mirror."""
    first, last = nodes[0], nodes[-1]
    projects = [
        MixProject(folder / "mix", f"{first.url}/repo", first.public_key()),
        RebarProject(folder / "rebar3", last.url, upstream.public_key),
    ]
    upstream.configure(status=503)
    clock.advance(timedelta(days=1))
    for project, unused in zip(projects, UNUSED, strict=True):
        assert project.install({LOCKED: "1.0.0"}) == {LOCKED: "1.0.0"}
        old_lock, requirements = project.lock.read_text(), {LOCKED: "~> 1.0", unused: "~> 1.0"}

        added = project.install(requirements)
        assert (added[LOCKED], added[unused]) == ("1.0.0", list(upstream.releases(unused))[-1])

        updated = project.install(requirements, update=True)
        assert updated == newest_versions(upstream, LOCKED, unused)
        assert NEW in updated

        project.lock.write_text(old_lock)
        assert project.install({LOCKED: "~> 1.0"}) == {LOCKED: "1.0.0"}

    for node in nodes:
        for prefix, key in (("/repo", node.public_key()), ("", upstream.public_key)):
            report = listed_files.check(node.url + prefix, key)
            assert (report.faults, report.files) == ([], upstream.stats()["files"])
        assert "Traceback" not in node.log_text()


def test_one_node_serves_unused_packages_during_an_outage(tmp_path, upstream, clock):
    upstream.configure(delay_s=0.01)
    node = RunningNode(tmp_path, upstream.settings | clock.settings)
    try:
        assert "complete as of" in node.command("mirror", "complete", "on", "--wait")
        publish_unrequested_release([node], upstream, clock)
        assert 1 < sum(upstream.stats()["peak"].values()) <= CONNECTIONS_MAX
        check_outage(tmp_path, [node], upstream, clock)
    finally:
        assert node.stop() == 0


def test_an_offline_node_serves_a_full_transfer_and_two_later_ones(tmp_path, upstream, clock):
    with ExitStack() as stack:
        nodes = []
        for name, own in (("connected", {}), ("offline", {"OFFLINE": "true"})):
            (tmp_path / name).mkdir()
            nodes.append(RunningNode(tmp_path / name, upstream.settings | clock.settings | own))
            stack.callback(nodes[-1].stop)
        connected, offline = nodes

        def transfer(week):
            since = ("--since", str(tmp_path / f"{week - 1}.tar.index")) if week else ()
            connected.command("mirror", "export", file := str(tmp_path / f"{week}.tar"), *since)
            offline.command("mirror", "import", file)

        connected.command("mirror", "complete", "on", "--wait")
        transfer(0)
        for week, name in enumerate(UNUSED, 1):
            upstream.publish(name)
            if week == 1:
                upstream.publish(NEW)
                upstream.publish(LOCKED, [NEW])
            clock.advance(timedelta(days=7))
            wait_until_complete([connected], upstream)
            transfer(week)
        check_outage(tmp_path, [offline], upstream, clock)


def test_an_import_survives_the_immediate_loss_of_its_node(tmp_path, upstream):
    with ExitStack() as stack:
        connected = RunningNode(tmp_path, upstream.settings)
        stack.callback(connected.stop)
        connected.command("mirror", "complete", "on", "--wait")
        connected.command("mirror", "export", file := str(tmp_path / "full.tar"))
        cluster = members.start(tmp_path, 3, OFFLINE="true", **upstream.settings)
        stack.callback(cluster.stop)
        cluster.wait_until_healthy()
        importer = cluster.others(leader := cluster.leader)[0]

        importer.command("mirror", "import", file)
        importer.kill()

        report = listed_files.check(leader.url, upstream.public_key)
        assert (report.faults, report.files) == ([], upstream.stats()["files"])


def pause_fill(upstream, nodes, tarballs):
    """Let the fill reach this many tarballs, and return the member that waits for the next."""
    upstream.configure(tarballs_max=tarballs)

    def find_waiting_member():
        stats = upstream.stats()
        held = stats["held"] if stats["tarballs"] >= tarballs else {}
        return next((node for node in nodes if node.runs and node.name in held), None)

    return until(find_waiting_member, upstream.stats)


@pytest.mark.parametrize("storage", ["local", "s3"])
def test_a_cluster_completes_the_fill_after_kills_and_a_replacement(
    tmp_path, upstream, clock, storage
):
    upstream.configure(delay_s=0.01, tarballs_max=0)
    fifth = (upstream.stats()["files"] - PACKAGES) // 5
    with ExitStack() as stack:
        settings = upstream.settings | clock.settings | {"ANONYMOUS_READ": "true"}
        if storage == "s3":
            (minio := Minio(tmp_path / "minio")).start()
            stack.callback(minio.stop)
            settings |= minio.settings
        # The upstream distinguishes the members by their credentials.
        own = {f"hub{number}": {"UPSTREAM_AUTH_KEY": f"hub{number}"} for number in range(1, 5)}
        cluster = members.start(tmp_path, 3, own=own, **settings)
        stack.callback(cluster.stop)
        cluster.wait_until_healthy()
        cluster.leader.command("mirror", "complete", "on")
        pause_at = partial(pause_fill, upstream, cluster)

        pause_at(fifth)
        (leader := cluster.leader).kill()
        pause_at(2 * fifth)
        leader.start()
        cluster.wait_until_healthy()

        (filler := pause_at(3 * fifth)).kill()
        pause_at(4 * fifth)
        survivor, _ = survivors = cluster.others(filler)
        Members(survivors).leader.command("cluster", "remove", filler.name)
        seed = f"{survivor.name}@127.0.0.1:{survivor.environment['CLUSTER_PORT']}"
        joining = {"CLUSTERING_ENABLED": "true", "CLUSTER_NODES": seed} | own["hub4"]
        cluster.nodes = [MemberNode(tmp_path / "hub4", "hub4", settings | joining), *survivors]
        cluster.wait_until_healthy()

        upstream.configure(tarballs_max=None)
        wait_until_complete(cluster.nodes, upstream)
        publish_unrequested_release(cluster.nodes, upstream, clock)
        peak = upstream.stats()["peak"]
        check_outage(tmp_path, cluster.nodes, upstream, clock)
    assert 1 < sum(peak.values()) <= CONNECTIONS_MAX, peak
