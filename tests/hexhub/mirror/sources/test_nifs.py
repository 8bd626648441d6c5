"""NIFs and tools: their URLs, verification, and `mirror add --lock`."""

import asyncio
import hashlib

import pytest

from hexhub.formats.dependencies import build_downloads
from tests.end_to_end.support.mix import Mix, write_project
from tests.hexhub.mirror.sources.nif_packages import LINUX, RELEASES, nif_package
from tests.hexhub.mirror.sources.world import with_source
from tests.support.locks import mix_lock
from tests.support.packages import tarball
from tests.support.source_registry import PEM, Registry


@pytest.mark.parametrize(
    ("source", "base"),
    [
        ("", "https://github.com/a/b/releases/download/v1.0.0"),
        (
            'base_url: "#{url}/releases/download/fast-#{v}"',
            "https://github.com/a/b/releases/download/fast-1.0.0",
        ),
        (
            'make_precompiler_url:\n  "https://cdn.example/#{@v}/@{artefact_filename}"',
            "https://cdn.example/1.0.0",
        ),
        ("base_url: {Fast.Url, :url}", "https://github.com/a/b/releases/download/v1.0.0"),
    ],
)
def test_base_url_is_read_without_evaluation(source, base):
    package = build_downloads.scan_tarball(
        nif_package("https://github.com/a/b.git", source.encode())
    )
    (nif,) = package.for_platform("linux-x64")
    assert package.urls_of(nif)[0].url == f"{base}/{LINUX}"


@pytest.mark.parametrize("file", ["", "/", "/#{file_name}", "/@{artefact_filename}"])
def test_every_release_url_in_the_code_is_a_candidate(file):
    source = f'@hosts %{{github: "#{{@home}}/releases/download/hex-b/v#{{version}}{file}"}}'
    package = build_downloads.scan_tarball(nif_package("https://github.com/a/b", source.encode()))
    urls = package.urls_of(package.nifs[LINUX])
    assert [each.url for each in urls if each.host == "github.com"] == [
        f"https://github.com/a/b/releases/download/{tag}/{LINUX}"
        for tag in ("v1.0.0", "hex-b/v1.0.0")
    ]


def test_platforms_select_their_archives():
    names = [
        f"fast-nif-2.16-{each}-1.0.0.tar.gz"
        for each in ("x86_64-linux-gnu", "x86_64-linux-musl", "aarch64-apple-darwin")
    ]
    package = build_downloads.scan_tarball(nif_package("", names=names, file="checksum.exs"))
    platforms = ("linux-x64", "linux-x64-musl", "darwin-arm64", "linux-arm64")
    found = [[(nif.library, nif.file) for nif in package.for_platform(each)] for each in platforms]
    assert found == [*([("elixir_make", name)] for name in names), []]


@pytest.mark.parametrize(
    ("given", "ending"),
    [
        ("esbuild 0.25.4 linux-x64-musl", "npmjs.org/@esbuild/linux-x64/-/linux-x64-0.25.4.tgz"),
        ("esbuild 0.14.41 darwin-x64", "/esbuild-darwin-64/-/esbuild-darwin-64-0.14.41.tgz"),
        ("tailwind 3.4.3 linux-arm64-musl", "/download/v3.4.3/tailwindcss-linux-arm64"),
        ("tailwind 4.1.7 linux-x64-musl", "/download/v4.1.7/tailwindcss-linux-x64-musl"),
        ("dart_sass 1.77.8 darwin-arm64", "/download/1.77.8/dart-sass-1.77.8-macos-arm64.tar.gz"),
        ("dart_sass 1.77.8 linux-x64-musl", "/dart-sass-1.77.8-linux-x64-musl.tar.gz"),
        ("dart_sass 1.61.0 linux-x64-musl", "/dart-sass-1.61.0-linux-x64.tar.gz"),
        ("bun 1.2.2 linux-arm64-musl", "/download/bun-v1.2.2/bun-linux-aarch64-musl.zip"),
    ],
)
def test_tool_urls_match_their_libraries(given, ending):
    assert build_downloads.tool_url(*given.split()).url.endswith(ending)


def test_tool_versions_are_read_from_the_configuration():
    config = (
        'config :shop, version: "9"\r\n# config :bun, version: "0"\nconfig :esbuild,\n  version: "0.25.4",\n'
        '  shop: []\nconfig :tailwind, :version, "4.1.7"\n'
    )
    assert build_downloads.configured_versions(config) == {
        "esbuild": ["0.25.4"],
        "tailwind": ["4.1.7"],
    }


async def test_signed_checksum_decides_even_against_an_earlier_pin(world):
    mara = await world.hub.user("mara")
    assert (await mara.publish(nif_package(f"{world.origin.url}/acme/fast"))).status == 201
    world.origin.files[f"{RELEASES}/{LINUX}"] = b"tampered"
    assert (await world.get(f"{RELEASES[1:]}/{LINUX}")).body == b"tampered"
    path = f"/sources/-/nifs/fast/1.0.0/{LINUX}"
    assert (await world.hub.nobody.get(path)).status == 502
    world.origin.files[f"{RELEASES}/{LINUX}"] = LINUX.encode()
    world.wait()
    assert (await world.hub.nobody.get(path)).body == LINUX.encode()
    assert (await world.get(f"{RELEASES[1:]}/{LINUX}")).body == LINUX.encode()


@pytest.mark.release
@pytest.mark.mix
async def test_installer_uses_the_cache_directory_of_an_old_elixir_make(world):
    package = nif_package(f"{world.origin.url}/acme/fast", file="checksum.exs")
    assert (await (await world.hub.user("mara")).publish(package)).status == 201
    project = write_project(world.folder, "shop", "1.0.0", "[]")
    (project / "mix.lock").write_bytes(mix_lock({"fast": "1.0.0", "elixir_make": "0.8.4"}))
    (project / "deps/fast").mkdir(parents=True)
    checksum = f'"{LINUX}" => "sha256:{hashlib.sha256(LINUX.encode()).hexdigest()}"'
    (project / "deps/fast/checksum.exs").write_text(f"%{{{checksum}}}")
    world.origin.files[f"{RELEASES}/{LINUX}"] = LINUX.encode()
    script = (await world.hub.nobody.get("/sources/-/install.exs")).body
    (project / "install.exs").write_bytes(script.replace(b"#{platform()}", b"linux-x64"))
    mix = Mix(world.folder / "home", {"MIX_XDG": "1"})
    await asyncio.to_thread(mix.shell, project, "elixir install.exs")
    assert (world.folder / "home/.cache" / LINUX).read_bytes() == LINUX.encode()


async def test_prefetch_lists_what_the_build_would_download_elsewhere(tmp_path):
    public = Registry("hexpm")
    (tmp_path / "public.pem").write_bytes(PEM)
    with public.serve() as url:
        settings = {"upstream_url": url, "upstream_public_key_file": str(tmp_path / "public.pem")}
        async with with_source(tmp_path, upstream_enabled="true", **settings) as world:
            public.add(nif_package(f"{world.origin.url}/acme/fast"))
            for name in ("esbuild", "tailwind"):
                public.add(tarball(name, "1.0.0", {"mix.exs": b""}))
            public.build()
            world.origin.files[f"{RELEASES}/{LINUX}"] = LINUX.encode()
            lock = mix_lock(dict.fromkeys(("fast", "esbuild", "tailwind"), "1.0.0")).decode()
            ssh = f'%{{"own": {{:git, "git@example.org:a/own.git", "{"1" * 40}", []}},'
            (tmp_path / "mix.lock").write_text(lock.replace("%{", ssh, 1))
            (tmp_path / "config").mkdir()
            (tmp_path / "config/config.exs").write_text('config :esbuild, version: "0.25.4"')
            command = ("mirror", "add", "--lock", str(tmp_path / "mix.lock"))
            result = await world.run(*command, "--platform=linux-x64", "--platform=linux-arm64")
            found = {each["path"]: each for each in result["files"]}
            assert found[LINUX]["status"] == "fetched"
            external = [each["reason"] for each in found.values() if each["status"] == "external"]
            assert len(external) == 5
            for part in (
                "NIF for linux-arm64",
                "not a public",
                "--tool tailwind@",
                "add https://registry.npmjs.org/@esbuild",
            ):
                assert any(part in each for each in external)
            assert (await world.node(*command, "--platform=darwin-arm64")).code == 1
