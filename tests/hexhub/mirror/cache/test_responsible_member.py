"""The hub selects the load balancer's member for a package, while that one is available."""

from types import SimpleNamespace

from hexhub.formats.network import package_affinity
from hexhub.mirror.cache.responsible_member import select

PATHS = [f"packages/oak{number}" for number in range(300)]


def members(*, lost=""):
    return [
        SimpleNamespace(name=name, reachable=name != lost, replica=name == "a")
        for name in ("d", "a", "c", "b")
    ]


def test_the_load_balancers_choice_is_preferred():
    for path in PATHS:
        expected = package_affinity.preferred(path.removeprefix("packages/"), "bcd")
        tarball = path.replace("packages", "tarballs") + "-1.0.0-rc.1.tar"
        assert {select(members(), members(), each) for each in (path, tarball)} == {expected}


def test_a_lost_member_moves_only_its_own_packages():
    before = {path: select(members(), members(), path) for path in PATHS}
    after = {path: select(members(lost="c"), members(lost="c"), path) for path in PATHS}
    moves = {(before[path], after[path]) for path in PATHS}
    assert moves == {("b", "b"), ("d", "d"), ("c", "b"), ("c", "d")}
