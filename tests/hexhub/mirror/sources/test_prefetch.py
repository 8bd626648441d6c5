"""Prefetch and export cache or list every download that they detect."""

import asyncio
import dataclasses
import hashlib
import json

import pytest

from hexhub.cli.mirroring import bundle
from hexhub.formats.dependencies import build_downloads
from hexhub.storage.spool import one_chunk
from tests.end_to_end.support import hex_clients
from tests.end_to_end.support.mix import Mix, write_project
from tests.hexhub.mirror.sources.nif_packages import LINUX, nif_package
from tests.hexhub.vendors import with_vendor
from tests.support.locks import mix_lock
from tests.support.origins import Origin
from tests.support.packages import tarball

CHECKSUMS = f'%{{"{LINUX}" => "sha256:{hashlib.sha256(LINUX.encode()).hexdigest()}"}}'.encode()


async def prefetch(world, name, commit, options=""):
    lock = world.folder / "mix.lock"
    lock.write_text(f'%{{"lib": {{:git, "{world.origin.url}/{name}", "{commit}", [{options}]}}}}')
    return await prefetch_lock(world, lock)


async def prefetch_lock(world, lock):
    output = await world.node("mirror", "add", "--lock", str(lock), "--json")
    rows = json.loads(output.out[output.out.index("{\n") :])["files"]  # after the hub's log
    return output.code, {each["path"].rpartition("/")[2]: each["status"] for each in rows}


@pytest.mark.extended
async def test_prefetched_submodules_are_cloned_without_their_origin(world):
    origin = world.origin
    commit = origin.repository("acme/inner").commit({"x.c": b"int x;"})
    commit = origin.repository("acme/middle").add_submodule("../inner.git", commit)
    commit = origin.repository("acme/outer").add_submodule(f"{origin.url}/acme/middle", commit)
    assert await prefetch(world, "acme/outer.git", commit) == (0, {"outer.git": "fetched"})
    assert await prefetch(world, "acme/outer.git", commit, "submodules: true") == (
        0,
        {"outer.git": "had", "middle": "fetched", "inner.git": "fetched"},
    )
    origin.statuses["/"] = 404
    settings = await world.hub.nobody.get("/sources/-/gitconfig")
    (world.folder / ".gitconfig").write_bytes(settings.body)
    await world.git("clone", "--recurse-submodules", f"{origin.url}/acme/outer.git", "clone")
    assert (world.folder / "clone/vendor/a b/vendor/a b/x.c").read_text() == "int x;"


async def test_a_submodule_url_with_credentials_is_external(world):
    commit = world.origin.repository("acme/inner").commit({"x.c": b""})
    url = f"http://user:secret@{world.origin.host}/acme/inner"
    commit = world.origin.repository("acme/outer").add_submodule(url, commit)
    result = await prefetch(world, "acme/outer", commit, "submodules: true")
    assert result == (0, {"outer": "fetched", "inner": "external"})


@pytest.mark.extended
@pytest.mark.parametrize(("release", "status"), [("v1.0.0", "fetched"), ("v2.0.0", "external")])
async def test_a_fork_uses_the_nif_of_the_repository_in_its_mix_exs(world, release, status):
    mix_exs = f'@source_url "{world.origin.url}/acme/fast"'.encode()
    files = {"e/checksum-Elixir.Fast.exs": CHECKSUMS, "e/mix.exs": mix_exs}
    commit = world.origin.repository("acme/fork").commit(files)
    world.origin.files[f"/acme/fast/releases/download/{release}/{LINUX}"] = LINUX.encode()
    result = await prefetch(world, "acme/fork", commit, 'subdir: "./e"')
    assert result == (0, {"fork": "fetched", LINUX: status})


async def test_downloads_that_are_not_mirrored_are_listed(world):
    repository = world.origin.repository("acme/lib")
    repository.commit({"rebar.config": b"{plugins, [pc]}.", "native/a/Cargo.toml": b""})
    commit = repository.add_submodule("git@example.org:a/private.git", "1" * 40)
    (world.folder / "assets").mkdir()
    (world.folder / "assets/package.json").write_text("{}")
    external = dict.fromkeys(("lib", "lib (pc)", "private.git", "package.json"), "external")
    result = await prefetch(world, "acme/lib.git", commit, "submodules: true")
    assert result == (0, {"lib.git": "fetched", **external})


@pytest.mark.extended
@pytest.mark.parametrize(("status", "result"), [(404, (0, "external")), (403, (1, "failed"))])
async def test_a_blocked_hub_is_not_taken_for_a_private_repository(world, status, result):
    world.origin.statuses["/"] = status
    code, found = await prefetch(world, "acme/lib", "1" * 40)
    assert (code, found["lib"]) == result


@pytest.mark.parametrize(
    ("config", "names"),
    [
        (b"{plugins, []}.", []),
        (b"{deps, [a]}.\r\n{plugins,\r\n [pc, % old, ]\r\n rebar3_hex]}.", ["pc", "rebar3_hex"]),
        (
            b'{plugins, [{pc, "~> 1.0"}, {own, {git, "u,]", {tag, "1"}}}]}.\n{a, b}.',
            ["pc@~> 1.0", ""],
        ),
        (b'{plugins, [{a, {pkg, b}}, {c, "1.0.0", {pkg, d}}]}.', ["b", "d@1.0.0"]),
        (b"{project_plugins, [a]}.\n{profiles, [{test, [\n  {plugins, [b]}]}]}.", []),
    ],
)
def test_rebar3_plugins_are_read_without_evaluation(config, names):
    assert [each.package for each in build_downloads.rebar3_plugins(config)] == names


async def test_rebar3_plugins_on_hex_are_prefetched_with_their_own(tmp_path, upstream_keys):
    async with with_vendor(tmp_path, upstream_keys[0]) as world:
        await world.node("mirror", "source", "add", "https://example.org/acme")
        for name, plugins in (("zip", '{pc, "~> 1.0"}, absent'), ("pc", "tool"), ("tool", "pc")):
            config = f"{{plugins, [{plugins}]}}.".encode()
            world.public.add(tarball(name, "1.0.0", {"rebar.config": config}))
        world.public.build()
        (tmp_path / "mix.lock").write_bytes(mix_lock({"zip": "1.0.0"}))
        code, found = await prefetch_lock(world, tmp_path / "mix.lock")
        assert (code, found["pc-1.0.0.tar"], found["tool-1.0.0.tar"]) == (0, "fetched", "fetched")
        assert [name for name in found if found[name] == "external"] == ["zip (absent)"]


async def test_the_plugins_of_a_rebar3_project_never_abort_its_prefetch(tmp_path, upstream_keys):
    async with with_vendor(tmp_path, upstream_keys[0]) as world:
        await world.node("mirror", "source", "add", "https://example.org/acme")
        own = tarball("own", "1.0.0", {"rebar.config": b"{plugins, [pd]}."})
        assert (await world.mara.publish(own, repository="acme")).status == 201
        (tmp_path / "rebar.lock").write_text(
            '{"1.2.0",[{<<"own">>,{pkg,<<"own">>,<<"1.0.0">>},0}]}.\n'
            f'[{{pkg_hash_ext,[{{<<"own">>,<<"{hashlib.sha256(own).hexdigest()}">>}}]}}].\n'
        )
        (tmp_path / "rebar.config").write_text(
            "% {plugins, [old]}.\n{project_plugins, [a]}.\n{profiles, [{prod, [{plugins, [b]}]}]}."
        )
        await prefetch_lock(world, tmp_path / "rebar.lock")
        upstream = world.hub.hub.mirror.upstream
        upstream.adjust(dataclasses.replace(upstream.settings, offline=True))
        world.hub.clock.advance(31)  # the 404s expire
        code, found = await prefetch_lock(world, tmp_path / "rebar.lock")
        external = {name for name in found if found[name] == "external"}
        assert (code, external) == (0, {"own (pd)", "rebar.config (a)", "rebar.config (b)"})


@pytest.mark.extended
@pytest.mark.parametrize("repository", ["acme", "oban"])
async def test_private_packages_are_scanned_only_for_their_readers(
    tmp_path, upstream_keys, repository
):
    with Origin(tmp_path / "origin").serve() as origin:
        async with with_vendor(tmp_path, upstream_keys[0]) as world:
            hub, package = world.hub, nif_package(f"{origin.url}/acme/fast")
            origin.files[f"/acme/fast/releases/download/v1.0.0/{LINUX}"] = LINUX.encode()
            await world.node("mirror", "source", "add", f"{origin.url}/acme")
            world.vendor.add(package)
            world.vendor.build()
            await world.add()
            assert (await world.mara.publish(package, repository="acme")).status == 201
            (tmp_path / "mix.lock").write_bytes(mix_lock({f"{repository}/fast": "1.0.0"}))
            code, found = await prefetch_lock(world, tmp_path / "mix.lock")
            assert (code, found[LINUX]) == (0, "fetched")

            outsiders = [hub.nobody, await hub.user("lena"), await hub.key("mara", "api")]
            for pattern in (
                "platforms/linux-x64/nifs/{}:fast/1.0.0",
                "nifs/{}:fast/1.0.0/" + LINUX,
            ):
                path, unknown = (f"/sources/-/{pattern.format(each)}" for each in (repository, "x"))
                assert LINUX.encode() in (await world.mara.get(path)).body
                for each in outsiders:
                    refusal = await each.get(path)
                    assert (refusal.status, refusal.body) == (404, (await each.get(unknown)).body)
            assert not any("fast" in path for path in world.public.requests)


async def test_export_lists_evicted_files_and_import_states_its_limit(world, monkeypatch):
    world.origin.files |= {"/acme/small": b"12", "/acme/large": b"123456"}
    for name in ("small", "large"):
        await world.get(f"acme/{name}")
    world.hub.hub.registry.settings_override.quota = 5
    await world.hub.hub.sources.task().step()
    file = str(world.folder / "mirror.tar")
    omitted = (await world.run("mirror", "export", file))["omitted"]
    assert [each["path"] for each in omitted] == [f"{world.origin.url}/acme/large"]
    monkeypatch.setattr(bundle, "FILE_SIZE_MAX", 1)
    assert "exceeds the limit" in (await world.node("mirror", "import", file)).out


async def install(world, version, project):
    script = (await world.hub.nobody.get("/sources/-/install.exs")).body
    (project / "install.exs").write_bytes(script.replace(b"#{platform()}", b"linux-x64"))
    cache = {"RUSTLER_PRECOMPILED_GLOBAL_CACHE_PATH": str(world.folder / "cache")}
    mix = Mix(world.folder / "home", {**hex_clients.require(version).environment, **cache})
    await asyncio.to_thread(mix.shell, project, "elixir install.exs")


@pytest.mark.release
@pytest.mark.mix
@pytest.mark.parametrize("version", hex_clients.VERSIONS)
async def test_the_nif_of_a_git_dependency_is_installed_without_its_origin(world, version):
    files = {"elixir/checksum-Elixir.Fast.exs": CHECKSUMS, "elixir/lib/fast.ex": b"# code\n"}
    commit = world.origin.repository("acme/fast").commit(files)
    world.origin.files[f"/acme/fast/releases/download/v1.0.0/{LINUX}"] = LINUX.encode()
    result = await prefetch(world, "acme/fast.git", commit, 'subdir: "elixir"')
    assert result == (0, {"fast.git": "fetched", LINUX: "fetched"})
    world.origin.statuses["/"] = 404
    project = write_project(world.folder, "shop", "1.0.0", "[]")
    private = f'%{{"own": {{:git, "git@example.org:a/own.git", "{commit}", []}}, '
    lock = (world.folder / "mix.lock").read_text().replace("%{", private)
    (project / "mix.lock").write_text(lock)
    for folder in ("lib/elixir", "own"):
        (project / "deps" / folder).mkdir(parents=True)
        (project / "deps" / folder / "checksum-Elixir.Fast.exs").write_bytes(CHECKSUMS)
    await install(world, version, project)
    assert (world.folder / "cache" / LINUX).read_bytes() == LINUX.encode()


@pytest.mark.release
@pytest.mark.mix
async def test_the_installer_follows_the_force_build_and_target_settings(world):
    package = nif_package(f"{world.origin.url}/acme/fast")
    assert (await (await world.hub.user("mara")).publish(package)).status == 201
    project = write_project(world.folder, "shop", "1.0.0", "[]")
    files = {
        "mix.lock": mix_lock({"fast": "1.0.0", "tailwind": "0.4.0"}),
        "deps/fast/checksum-Elixir.Fast.exs": CHECKSUMS,
        "deps/tailwind/lib/tailwind.ex": b'defmodule Tailwind do\ndef configured_version, do: "4.1.7"\n'
        b'def bin_path, do: "_build/tailwind"\nend',
        "config/config.exs": b"import Config\nconfig :rustler_precompiled, :force_build, fast: true\n"
        b'config :tailwind, target: "linux-arm64-musl"',
    }
    for name, content in files.items():
        (project / name).parent.mkdir(parents=True, exist_ok=True)
        (project / name).write_bytes(content)
    await store_tool(world, "tailwind", "4.1.7", "linux-arm64-musl")
    await install(world, "current", project)
    assert (project / "_build/tailwind").read_text() == "linux-arm64-musl"

    # An image that copies config/ later must not receive the library's default version.
    for name in ("_build/tailwind", "config/config.exs", "deps/fast/checksum-Elixir.Fast.exs"):
        (project / name).unlink()
    await store_tool(world, "tailwind", "4.1.7", "linux-x64")
    await install(world, "current", project)
    assert not (project / "_build/tailwind").exists()


async def store_tool(world, tool, version, platform):
    """The tools' hosts are fixed, so the hub receives the file directly."""
    url, hub = build_downloads.tool_url(tool, version, platform), world.hub.hub
    await hub.sources.files.add(url, one_chunk(platform.encode()))
    (world.folder / "hub.yaml").write_text(f"sources: [{url.url}]")
    await world.run("apply", "-f", str(world.folder / "hub.yaml"))


async def test_prefetch_includes_the_configured_target_of_tailwind(world):
    (world.folder / "config").mkdir()
    config = 'config :tailwind, version: "4.1.7", target: "macos-arm64"'
    (world.folder / "config/config.exs").write_text(config)
    _, found = await prefetch(world, "acme/lib", "1" * 40)
    assert "tailwindcss-macos-arm64" in found


async def test_a_rebar3_plugin_from_git_is_prefetched(world):
    origin = world.origin
    origin.repository("acme/plugin").commit({"x.erl": b"-module(x)."})
    source = f'{{git, "{origin.url}/acme/plugin.git", {{branch, "main"}}}}'
    config = f"{{plugins, [{{plugin, {source}}}]}}.".encode()
    commit = origin.repository("acme/lib").commit({"rebar.config": config})
    result = await prefetch(world, "acme/lib.git", commit)
    assert result == (0, {"lib.git": "fetched", "plugin.git": "fetched"})
    origin.statuses["/"] = 404
    settings = await world.hub.nobody.get("/sources/-/gitconfig")
    (world.folder / ".gitconfig").write_bytes(settings.body)
    await world.git("clone", f"{origin.url}/acme/plugin.git", "clone")
    assert (world.folder / "clone/x.erl").read_text() == "-module(x)."
