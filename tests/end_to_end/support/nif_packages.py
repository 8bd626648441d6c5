"""Packages that download a precompiled NIF."""

import hashlib

from hexhub.formats.dependencies.build_downloads import PLATFORMS
from tests.support.packages import mix_project, tarball

NIFS = {
    "rusty": ("checksum-Elixir.Rusty.exs", "rustler_precompiled/precompiled_nifs", "librusty-v1.0.0-nif-2.15-{}-unknown-{}.so.tar.gz"),
    "made": ("checksum.exs", "elixir_make", "made-nif-2.16-{}-{}-1.0.0.tar.gz"),
}  # fmt: skip
LINUX = ("linux-x64", "linux-arm64")


def nif_package(origin, name, variants=("",)):
    """Compiling it fails unless an archive is in its library's cache."""
    checksum_file, cache, pattern = NIFS[name]
    archives = [pattern.format(*PLATFORMS[each]) for each in LINUX]
    archives = [each.replace(".so.", f"{variant}.so.") for variant in variants for each in archives]
    origin.files |= {f"/acme/{name}/releases/download/v1.0.0/{a}": a.encode() for a in archives}
    sums = ",".join(f'"{a}" => "sha256:{hashlib.sha256(a.encode()).hexdigest()}"' for a in archives)
    load = f'[_] = File.ls!(:filename.basedir(:user_cache, "{cache}"))'
    files = {checksum_file: f"%{{{sums}}}".encode(), "lib/load.ex": load.encode()}
    links = {"GitHub": f"{origin.url}/acme/{name}"}
    return tarball(name, "1.0.0", mix_project(name, "1.0.0") | files, pages=links)
