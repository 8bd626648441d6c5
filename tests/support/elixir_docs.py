"""Elixir's own documentation on a mock upstream, which has no registry entries for it."""

from tests.support.packages import docs_archive

APPLICATIONS = ("elixir", "eex", "ex_unit", "iex", "logger", "mix")
BUILD_LIST = "/builds/elixir/builds.txt"


def add_elixir(registry, *versions, pages=None):
    """Add the archives, and a list of builds that also names branches and a release candidate."""
    builds = ["main", "main-otp-27", "v1.99", "v1.99.0-rc.0", "v1.99.0-rc.0-otp-27"]
    for version in versions:
        builds += [f"v{version}", f"v{version}-otp-27"]
        for name in APPLICATIONS:
            archive = docs_archive(pages or {"index.html": f"<p>{name} {version}".encode()})
            registry.files[f"/docs/{name}-{version}.tar.gz"] = archive
    lines = (f"{name} {'a' * 40} 2026-01-01T00:00:00Z {'b' * 64}\n" for name in builds)
    registry.files[BUILD_LIST] = "".join(lines).encode()
