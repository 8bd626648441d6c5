"""The guide's weekly transfers with real clients, through the RSA cutoff and a new signing key."""

import shlex
import subprocess
from contextlib import ExitStack
from datetime import timedelta

import pytest

from tests.end_to_end.mirror.generated_projects import MixProject, RebarProject
from tests.support import generated_upstream
from tests.support.company_hub import wait_until_complete
from tests.support.node import RunningNode
from tests.support.shared_clock import SharedClock

pytestmark = [pytest.mark.subject("mirror"), pytest.mark.mix, pytest.mark.rebar3]


def test_clients_work_after_each_of_eight_transfers(tmp_path):
    def run(node, command, code=0):
        words = (
            str(tmp_path / e) if "week" in e or ".tar" in e else e for e in shlex.split(command)
        )
        done = node.try_command(*words)
        assert done.code == code, done.text
        return done.text

    def pass_week():
        version = upstream.publish("lib9")
        upstream.set_clock(clock.advance(timedelta(days=7)))
        wait_until_complete([outside], upstream)
        return version

    def install(version):
        for project in projects:
            assert project.install({"lib9": "~> 1.0"}, update=True)["lib9"] == version

    with ExitStack() as stack:
        upstream = stack.enter_context(
            generated_upstream.serving(tmp_path / "upstream", 10, has_rsa=True)
        )
        clock, nodes = SharedClock(tmp_path / "clock"), []
        settings = upstream.tls_settings | clock.settings
        for name, own in (("outside", {}), ("inside", {"OFFLINE": "true"})):
            (tmp_path / name).mkdir()
            nodes.append(RunningNode(tmp_path / name, settings | own))
            stack.callback(nodes[-1].stop)
        outside, inside = nodes
        projects = [
            kind(tmp_path / kind.__name__, f"{inside.url}/repo", inside.public_key())
            for kind in (MixProject, RebarProject)
        ]

        run(outside, "mirror complete on --wait")
        version = pass_week()
        run(outside, "mirror export week-01.tar")
        subprocess.run(
            "mkdir week-01 && tar -xf week-01.tar -C week-01", shell=True, check=True, cwd=tmp_path
        )
        assert "except" not in run(inside, "mirror import week-01")
        for project in projects:
            assert project.install({"lib9": "~> 1.0"})["lib9"] == version

        run(inside, "mirror evict lib9 --yes")
        upstream.end_rsa_signature()
        version = pass_week()
        run(outside, "mirror export week-02.tar --since week-01.tar.index")
        remedy = run(inside, "mirror import week-02.tar", 10).splitlines()[-1].split()
        run(outside, shlex.join(remedy[1:]))
        run(inside, f"mirror import {remedy[3]}")
        install(version)

        for week, step in enumerate((None, 1, 2, 3, None, None), 3):
            if step:
                upstream.replace_key("signing", step)
            version = pass_week()
            run(outside, f"mirror export week-0{week}.tar --since week-0{week - 1}.tar.index")
            run(inside, f"mirror import week-0{week}.tar")
            install(version)
        (report,) = inside.operator("GET", "/mirror/trust")
        assert (report["unconfirmed_files"], report["findings"]) == (0, [])
        assert "complete as of" in (text := run(inside, "status"))
        assert "gap" not in text
        assert "Traceback" not in outside.log_text() + inside.log_text()
