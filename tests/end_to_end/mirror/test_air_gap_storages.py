"""Eight weekly transfers to a cluster and to a bucket, with a large tarball, a vendor and losses."""

import os
import shlex
import shutil
import tarfile
from contextlib import ExitStack
from datetime import timedelta

import pytest

from tests.end_to_end.mirror import vendor_setup
from tests.end_to_end.mirror.generated_projects import MixProject, RebarProject
from tests.end_to_end.support.minio import Minio
from tests.end_to_end.support.rebar3 import Repository
from tests.support import generated_upstream, members
from tests.support.generated_registry import LARGEST_DATA
from tests.support.node import RunningNode
from tests.support.polling import until
from tests.support.shared_clock import SharedClock

pytestmark = [pytest.mark.subject("mirror"), pytest.mark.mix, pytest.mark.rebar3]

REQUIREMENTS = dict.fromkeys(("lib9", "libassets", "libpro"), "~> 1.0")
# The oldest clients refuse a tarball above 8 MiB.
ASSETS_SIZE = LARGEST_DATA - (0 if os.environ.get("TEST_CLIENTS") == "current" else 8 << 20)


class Gap:
    """A connected hub and an air-gapped one, whose nodes take turns."""

    def __init__(self, folder, stack, storage):
        self._folder, self._clock = folder, SharedClock(folder / "clock")
        self.upstream = stack.enter_context(generated_upstream.serving(folder / "upstream", 10))
        self._vendor = stack.enter_context(
            generated_upstream.serving(folder / "vendor", 0, plain=True, repository="oban")
        )
        self.versions = {"libpro": self._vendor.publish("libpro")}
        settings = self.upstream.settings | self._clock.settings
        for name in ("outside", "inside"):
            (folder / name).mkdir()
        self.outside = RunningNode(folder / "outside", settings)
        stack.callback(self.outside.stop)
        settings |= {"OFFLINE": "true"}
        if storage == "s3":
            (minio := Minio(folder / "minio")).start()
            stack.callback(minio.stop)
            settings |= minio.settings
        cluster = members.start(folder / "inside", 3, **settings)
        stack.callback(cluster.stop)
        cluster.wait_until_healthy()
        self.inside = cluster.nodes
        for node in (self.outside, self.inside[0]):
            self.key = vendor_setup.prepare(node)
            options = f"--org acme --public-key {folder}/vendor/public.pem"
            self.run(node, f"vendor add oban {self._vendor.url} {options}")
        self.run(self.outside, "mirror complete on")

    def run(self, node, command, code=0):
        words = shlex.split(command)
        files = (str(self._folder / e) if e.startswith(("week", "resend")) else e for e in words)
        done = node.try_command(*files)
        assert done.code == code, done.text
        return done.text

    def export(self, week):
        """Publish a release on each upstream, and export the changes."""
        self.versions["lib9"] = self.upstream.publish("lib9")
        self.versions["libpro"] = self._vendor.publish("libpro")
        self.upstream.set_clock(self._clock.advance(timedelta(days=7)))
        self.run(self.outside, f"mirror add libpro@{self.versions['libpro']} --upstream oban")
        until(self._has_new_release, "the connected hub has followed the upstream")
        since = f"--since week-{week - 1}.tar.index" if week > 1 else "--format 4"
        self.run(self.outside, f"mirror export week-{week}.tar {since} --upstream oban")

    def _has_new_release(self):
        status, stats = self.outside.operator("GET", "/mirror/complete"), self.upstream.stats()
        files = stats["files"] + stats["installers"]
        return (status["state"], status["stored"] + status["excluded"]) == ("complete", files)

    def load(self, name, code=0):
        self.inside.append(node := self.inside.pop(0))
        return self.run(node, f"mirror import {name}", code)

    def withhold(self, week, package):
        """Do what the guide describes after a scanner's hit in a package's newest release."""
        path = f"tarballs/{package}-1.0.0.tar"
        with tarfile.open(self._folder / f"week-{week}.tar") as archive:
            for member in archive:
                (file := self._folder / f"week-{week}" / member.name).parent.mkdir(
                    parents=True, exist_ok=True
                )
                with file.open("wb") as output:
                    shutil.copyfileobj(archive.extractfile(member), output)
        for batch in (self._folder / f"week-{week}/batches").iterdir():
            with tarfile.open(batch) as archive:
                if path in archive.getnames():
                    batch.unlink()
        assert "missing from the export" in self.load(f"week-{week}", 1)
        self.run(self.outside, f"rules deny {package}")
        self.run(self.outside, f"mirror evict --path {path}")

    def close_gap(self):
        """Run the printed command, which must not be a full export."""
        until(lambda: self._transfer()["command"] and not self._transfer()["is_comparing"], "a gap")
        command = self._transfer()["command"]
        assert command in self.inside[0].try_command("doctor").text
        assert "--since" in command
        self.run(self.outside, command.removeprefix("hexhub "))
        self.load(command.split()[3])

    def _transfer(self):
        return self.inside[0].operator("GET", "/mirror/transfer")


@pytest.mark.parametrize("storage", ["local", "s3"])
def test_clients_build_after_eight_weeks_with_a_lost_transfer_and_withheld_batches(
    tmp_path, storage
):
    def publish_assets():
        gap.versions["libassets"] = gap.upstream.publish("libassets", size=ASSETS_SIZE)

    def build():
        for project in projects:
            installed = project.install(REQUIREMENTS, update=project.lock.exists())
            assert {name: installed[name] for name in REQUIREMENTS} == gap.versions
        for node in gap.inside:
            assert "The imported mirror" not in node.try_command("status").text

    with ExitStack() as stack:
        gap, projects = Gap(tmp_path, stack, storage), []
        for kind, node in zip((MixProject, RebarProject), gap.inside, strict=False):
            url, public_key = f"{node.url}/repo", node.public_key()
            projects.append(project := kind(tmp_path / kind.__name__, url, public_key))
            vendor = Repository("oban", f"{url}/repos/oban", public_key, gap.key)
            project.add_vendor(vendor, "libpro")
        publish_assets()
        gap.upstream.publish("libflagged")
        gap.export(1)
        gap.withhold(1, "libflagged")
        gap.close_gap()
        build()

        gap.export(2)
        gap.load("week-2.tar")
        publish_assets()
        gap.export(3)  # lost
        lost = dict(gap.versions)
        gap.export(4)
        assert "week-3.tar" in gap.load("week-4.tar", 10)
        gap.close_gap()
        build()
        for project in projects:
            project.lock.unlink()
            assert project.install(lost).items() >= lost.items()

        gap.export(5)
        gap.load("week-5.tar")
        gap.upstream.publish("libsuspect")
        gap.export(6)
        gap.withhold(6, "libsuspect")
        gap.close_gap()
        publish_assets()
        for week in (7, 8):
            gap.export(week)
            gap.load(f"week-{week}.tar")
        build()
        for node in gap.inside:
            assert node.request("GET", "/repo/tarballs/libflagged-1.0.0.tar").status != 200
        assert "Traceback" not in "".join(each.log_text() for each in (gap.outside, *gap.inside))
