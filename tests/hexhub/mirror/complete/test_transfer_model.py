"""A seeded model of an air gap: the offline hub reports a gap exactly if a client would meet one."""

import random
import shlex
import shutil
import tarfile
from hashlib import sha512

import pytest

from hexhub.formats.repository import registry as wire, transfer_batch
from hexhub.mirror.complete.gaps import PackageGaps
from hexhub.mirror.complete.imported_gaps import ImportedGapFinder
from tests.hexhub.backup.command_support import SECRET
from tests.hexhub.mirror.complete.fills import RELEASES, configure, follow
from tests.hexhub.mirror.read_ahead.walks import mirror_of, output
from tests.hexhub.mirror.release_checks import add_rules, settle
from tests.support.hex_upstream import payload_of

pytestmark = pytest.mark.extended

WEEKS = 8
FATES = ("imported", "imported", "skipped", "repeated", "late", "damaged")
CHORES = ("evict package", "evict file", "evict removed", "back up", "restore", "reserve", "rest")


class Model:
    """The expected gaps come from the upstream's history and from client requests alone."""

    def __init__(self, world, seed):
        self.world, self.upstream, self.random = world, world.upstream, random.Random(seed)
        self.releases = {name: list(versions) for name, versions in RELEASES.items()}
        self.rows, self.lacking = "", set()
        self.late, self.reserved, self.base, self.backup = [], set(), None, None
        self.count = self.restores = 0

    async def start(self):
        self.add_installer()
        self.outside = await self.world.start(
            "outside", upstream_retry_attempts="0", upstream_builds_url=self.upstream.url
        )
        await configure(self.outside, complete=True)
        await self.start_inside()

    async def start_inside(self):
        data = self.world.folder / f"inside-{self.restores}"
        self.inside = await self.world.start(
            "inside", offline="true", data_dir=str(data), secret_key_base=SECRET
        )
        self.data = data

    def add_installer(self):
        self.count += 1
        path = f"/installs/1.18.0/hex-3.{self.count}.0-otp-27.ez"
        self.upstream.files[path] = path.encode()
        self.rows += f"3.{self.count}.0,{sha512(path.encode()).hexdigest()},1.18.0,27\n"
        self.upstream.files["/installs/hex.csv"] = self.rows.encode()
        self.upstream.files["/installs/hex.csv.signed"] = b"%08d" % self.count

    async def change_upstream(self):
        for _ in range(2):
            self.count += 1
            name = self.random.choice([*self.releases, f"new{self.count}"])
            self.releases.setdefault(name, []).append(version := f"3.{self.count}.0")
            if self.random.random() < 0.2:
                self.lacking.add(f"tarballs/{name}-{version}.tar")
                await add_rules(self.outside, f"deny {name} == {version}")
            self.upstream.publish(name, version)
        name = self.random.choice(list(self.releases))
        if self.random.random() < 0.5 and len(self.releases[name]) > 1:
            self.upstream.remove(name, self.releases[name].pop(0))
        if self.random.random() < 0.5:
            self.add_installer()
        await follow(self.world, self.outside, days=7)
        await follow(self.world, self.outside)

    async def export(self, name, *options):
        await follow(self.world, self.outside)
        await output(self.outside, "export", str(self.world.folder / name), *options)
        return self.world.folder / name

    async def week(self, number):
        await self.change_upstream()
        options = ("--since", f"{self.base}.index") if self.base else ()
        fate = self.random.choice(FATES) if self.base else "imported"
        self.base = file = await self.export(f"week-{number}.tar", *options)
        late, self.late = self.late, [file] if fate == "late" else []
        if fate == "damaged":
            await self.load(self.damaged(file), may_fail=True)
        elif fate in ("imported", "repeated"):
            await self.load(file)
        if fate == "repeated":
            await self.load(file)
            await self.export(file.name, *options)
        for each in late:
            await self.load(each)
        await self.do_chore(self.random.choice(CHORES))
        await self.check()
        if self.random.random() < 0.5 or number == WEEKS - 1:
            await self.apply_remedy()

    def damaged(self, file):
        data = bytearray(file.read_bytes())
        with tarfile.open(file) as archive:
            members = [each for each in archive if each.name.startswith(("batches", "files/inst"))]
        member = self.random.choice(members)
        data[member.offset_data + member.size // 2] ^= 1
        (copy := file.with_suffix(".copy")).write_bytes(data)
        return copy

    async def load(self, file, *, may_fail=False):
        done = await self.inside("mirror", "import", str(file))
        state = await self.check()
        expected = 1 if may_fail else 10 if state["gaps"] or state["missing"] else 0
        assert done.code == expected, done
        assert done.code != 10 or state["command"] in done.err

    async def do_chore(self, chore):
        inside, rows = self.inside, list(mirror_of(self.inside).index.all())
        names = sorted(row.path[9:] for row in rows if row.path.startswith("packages/"))
        if chore == "evict package":
            await output(inside, "evict", "--yes", self.random.choice(names))
        elif chore == "evict file":
            files = [row.path for row in rows if row.path.endswith((".tar", ".ez"))]
            await output(inside, "evict", "--yes", "--path", self.random.choice(files))
        elif chore == "evict removed":
            before = await self.unavailable()
            await output(inside, "evict", "--yes", "--removed")
            assert not [row for row in mirror_of(inside).index.all() if row.removed_at]
            assert await self.unavailable() == before
        elif chore == "reserve" and self.reserved:
            assert (await inside("package", "unreserve", self.reserved.pop())).code == 0
        elif chore == "reserve":
            self.reserved.add(name := self.random.choice(names))
            assert (await inside("package", "reserve", name)).code == 0
        elif chore == "restore" and self.backup:
            self.restores += 1
            copy, self.reserved = self.backup[0], set(self.backup[1])
            await self.world.stop("inside")
            shutil.copytree(copy, self.world.folder / f"inside-{self.restores}")
            await self.start_inside()
        elif chore in ("back up", "restore"):
            await self.world.stop("inside")
            self.count += 1
            copy = shutil.copytree(self.data, self.world.folder / f"snapshot-{self.count}")
            self.backup = copy, set(self.reserved)
            await self.start_inside()

    async def unavailable(self):
        """Return the packages with a listed file that a client cannot fetch."""
        get, found = self.inside.hub.nobody.get, set()
        mirror = mirror_of(self.inside)
        self.inside.hub.clock.advance(2)  # the response cache
        body = await mirror.verified.read(mirror.index.get("versions"))
        listed = wire.decode_versions(payload_of(body))
        for each in listed.packages:
            paths = {f"tarballs/{each.name}-{version}.tar" for version in each.versions}
            for path in {f"packages/{each.name}", *paths} - self.lacking:
                if (await get(f"/{path}")).status != 200:
                    found.add(each.name)
        version = (await get("/installs/hex.csv")).body.splitlines()[-1].decode().partition(",")[0]
        signature = (await get("/installs/hex.csv.signed")).body
        assert int(signature) == int(version.split(".")[1]), "the signature is another list's"
        if (await get(f"/installs/1.18.0/hex-{version}-otp-27.ez")).status != 200:
            found.add("installs/")
        return found - self.reserved

    async def check(self):
        await settle(self.inside)
        rows = await output(self.inside, "complete", "exceptions")
        paths = (row["path"] for row in rows if row["cause"] != "excluded")
        reported = {transfer_batch.subject_of(path) for path in paths}
        assert reported == await self.unavailable(), f"the reported gaps are wrong: {rows}"
        state = (await output(self.inside, "stats"))["transfer"]
        assert (bool(state["gaps"]), state["unconfirmed"]) == (bool(reported), 0)
        assert bool(state["command"]) == bool(reported or state["missing"])
        return state

    async def apply_remedy(self):
        if command := (await self.check())["command"]:
            _, _, _, name, *options = shlex.split(command)
            options = [str(self.world.folder / e) if e.endswith(".index") else e for e in options]
            assert "--since" in options
            done = await self.inside("mirror", "import", str(await self.export(name, *options)))
            assert done.code == 0, done
            assert not await self.unavailable()
            assert not (await self.check())["command"]


async def run(world, seed):
    model = Model(world, seed)
    await model.start()
    for number in range(WEEKS):
        await model.week(number)


@pytest.fixture(autouse=True)
def small_batches(monkeypatch):
    monkeypatch.setattr(transfer_batch, "FILES_MAX", 3)


@pytest.mark.parametrize(
    "seed", [1, 2, *(pytest.param(seed, marks=pytest.mark.release) for seed in range(3, 13))]
)
async def test_gaps_are_reported_exactly_and_the_remedy_closes_them(world, seed):
    await run(world, seed)


async def test_the_model_fails_without_the_comparison(world, monkeypatch):
    async def find_nothing(self, name, versions):
        return PackageGaps()

    monkeypatch.setattr(ImportedGapFinder, "find", find_nothing)
    with pytest.raises(AssertionError, match="the reported gaps are wrong"):
        await run(world, 1)
