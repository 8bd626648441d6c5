"""A project that three nodes report as ready installs during an outage, with empty caches."""

from contextlib import ExitStack

import pytest

from tests.end_to_end.mirror.generated_projects import MixProject, RebarProject
from tests.end_to_end.support.person import Person
from tests.support import generated_upstream, members
from tests.support.node import PASSWORD
from tests.support.polling import until

pytestmark = [pytest.mark.subject("mirror"), pytest.mark.mix, pytest.mark.rebar3]

PACKAGES = 100
PROJECTS = "/orgs/acme/projects"


def lock(client, folder, upstream, position):
    """Lock an old release of each package without the hub. Read-ahead selects only newer ones."""
    releases = {f"lib{n}": list(upstream.releases(f"lib{n}")) for n in range(PACKAGES)}
    wanted = {name: each[min(position, len(each) - 1)] for name, each in releases.items()}
    project = client(folder, upstream.url, upstream.public_key)
    assert project.install(wanted) == wanted
    return wanted, project.lock.read_bytes()


def test_ready_projects_install_without_the_upstream(tmp_path):
    clients = {"shop": MixProject, "edge": RebarProject}
    with ExitStack() as cluster:
        with generated_upstream.serving(tmp_path / "upstream", PACKAGES, has_rsa=True) as upstream:
            locks = {
                name: lock(client, tmp_path / f"{name}-laptop", upstream, position)
                for position, (name, client) in enumerate(clients.items())
            }
            nodes = members.start(tmp_path, 3, **upstream.settings)
            cluster.callback(nodes.stop)
            nodes.wait_until_healthy()
            first, second, third = nodes
            first.create_user("mara")
            first.create_organization("acme", "mara")
            key = first.create_key("mara", "api")
            lead = Person(second)
            lead.sign_in("mara", PASSWORD)

            def page(path):
                return " ".join(lead.get(path).body.decode().split())

            for name, (_, file) in locks.items():
                path = f"/api{PROJECTS}/{name}/lock"
                assert first.request("PUT", path, key=key, body=file).status == 200
            for name in locks:
                until(lambda name=name: "Ready for an outage" in page(f"{PROJECTS}/{name}"), name)

        for (name, client), node in zip(clients.items(), (third, first), strict=True):
            wanted, file = locks[name]
            job = client(tmp_path / f"{name}-job", f"{node.url}/repo", node.public_key())
            job.lock.write_bytes(file)
            assert job.install(wanted) == wanted
        until(lambda: "Every project is ready" in page("/projects"), "the list")

        name = next(
            name for name, each in locks["shop"][0].items() if each != locks["edge"][0][name]
        )
        version = locks["shop"][0][name]
        third.command("mirror", "evict", "--path", f"tarballs/{name}-{version}.tar", "--yes")
        until(lambda: "Not ready for an outage" in page(f"{PROJECTS}/shop"), "the eviction")
        assert f'<td class="break">{name} {version}</td>' in page(f"{PROJECTS}/shop")
        until(lambda: "Not ready for an outage: 1 of 2" in page("/projects"), "the list")
        assert "Projects not ready for an outage: 1 of 2." in first.try_command("status").text
