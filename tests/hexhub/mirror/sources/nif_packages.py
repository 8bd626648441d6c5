"""Example packages with precompiled NIFs."""

import hashlib

from tests.support.packages import tarball

LINUX = "libfast-v1.0.0-nif-2.15-x86_64-unknown-linux-gnu.so.tar.gz"
MACOS = "libfast-v1.0.0-nif-2.15-aarch64-apple-darwin.so.tar.gz"
RELEASES = "/acme/fast/releases/download/v1.0.0"


def nif_package(link, source=b"", names=(LINUX, MACOS), file="checksum-Elixir.Fast.exs"):
    lines = (f'"{each}" => "sha256:{hashlib.sha256(each.encode()).hexdigest()}",' for each in names)
    files = {file: f"%{{{''.join(lines)}}}".encode(), "mix.exs": source}
    pages = {"Sponsor": "https://example.org/sponsors/x", "GitHub": link}
    return tarball("fast", "1.0.0", files, pages=pages)
