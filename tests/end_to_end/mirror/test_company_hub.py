"""The complete mirror holds with rules, a distant bucket, large packages and the RSA cutoff."""

from datetime import timedelta

import pytest

from hexhub.mirror.registry.list_poller import POLL_EVERY_S
from tests.end_to_end.mirror.generated_projects import MixProject, RebarProject
from tests.support import company_hub, generated_upstream, listed_files
from tests.support.company_hub import wait_until_complete
from tests.support.generated_registry import LARGE
from tests.support.shared_clock import SharedClock

pytestmark = [pytest.mark.subject("mirror"), pytest.mark.mix, pytest.mark.rebar3]

FILL_S = 3600
UNUSED = ("libmix", "librebar")


@pytest.mark.parametrize("packages", [30, pytest.param(2500, marks=pytest.mark.long)])
@pytest.mark.parametrize(("count", "storage"), [(1, "s3"), (3, "local")])
def test_builds_work_during_the_fill_and_in_an_outage_after_the_cutoff(
    tmp_path, packages, count, storage
):
    clock = SharedClock(tmp_path / "clock")
    with (
        generated_upstream.serving(
            tmp_path / "upstream", packages, large=900, has_rsa=True
        ) as upstream,
        company_hub.running(
            tmp_path / "hub", upstream, count=count, storage=storage, **clock.settings
        ) as nodes,
    ):
        upstream.configure(slow_share=0.02)
        url, key = f"{nodes[-1].url}/repo", nodes[-1].public_key()
        projects = [MixProject(tmp_path / "mix", url, key), RebarProject(tmp_path / "r3", url, key)]
        newest = list(upstream.releases(LARGE))[-1]

        def build():
            for project in projects:
                assert project.install({LARGE: "~> 1.0"})[LARGE] == newest

        build()
        wait_until_complete(nodes, upstream, FILL_S)
        build()

        upstream.end_rsa_signature()
        added = [upstream.publish(name, ["lib20"]) for name in UNUSED]
        upstream.publish("lib20")
        clock.advance(timedelta(seconds=POLL_EVERY_S))
        wait_until_complete(nodes, upstream)
        for node in nodes:
            status = node.operator("GET", "/mirror/complete")
            assert (status["reason"], status["is_degraded"]) == (None, False)
            assert "Traceback" not in node.log_text()

        upstream.configure(status=503)
        clock.advance(timedelta(days=4))  # the cooldown ends
        for project, name, version in zip(projects, UNUSED, added, strict=True):
            installed = project.install({LARGE: "~> 1.0", name: "~> 1.0"})
            assert (installed[name], installed["lib20"]) == (
                version,
                list(upstream.releases("lib20"))[-1],
            )

        # The lists also name the releases that the rules block.
        for rule in ("license deny AGPL-*", "advisory *", "cooldown *"):
            nodes[0].command("rules", "remove", rule)
        for node in nodes:
            report = listed_files.check(f"{node.url}/repo", key)
            assert (report.faults, report.files) == ([], upstream.stats()["files"])
