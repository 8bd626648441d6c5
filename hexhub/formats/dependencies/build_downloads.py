"""Finds the precompiled NIFs and tools that a build downloads, without evaluating package code."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import islice

from hexhub.errors import Malformed
from hexhub.formats.network import outbound_url
from hexhub.formats.network.outbound_url import OutboundUrl
from hexhub.formats.packages import tarball
from hexhub.formats.packages.version import Version

PLATFORMS = {
    "linux-x64": ("x86_64", "linux-gnu"),
    "linux-arm64": ("aarch64", "linux-gnu"),
    "linux-x64-musl": ("x86_64", "linux-musl"),
    "linux-arm64-musl": ("aarch64", "linux-musl"),
    "darwin-x64": ("x86_64", "apple-darwin"),
    "darwin-arm64": ("aarch64", "apple-darwin"),
}
"""The architecture and system in the target triples of each platform."""
TOOLS = ("esbuild", "tailwind", "dart_sass", "bun")
_OTHER_DOWNLOADS = {
    "appsignal": "it downloads its agent",
    "ex_cldr": "it downloads the locales that the project configures",
    "pythonx": "it downloads uv and Python",
    "torchx": "it downloads LibTorch",
    "xla": "it downloads XLA",
}
_NERVES_TOOLS = ("nerves_system_br", "nerves_system_linter", "nerves_toolchain_ctng")
"""These only build or check systems and toolchains, and have no archive."""
PLUGIN_ADVICE = "no lock file records this rebar3 plugin. If it is on Hex: hexhub mirror add {}"
_SASS_WITH_MUSL = (1, 74, 1)
"""The first release of Dart Sass whose musl archives have the current names."""

NIFS_MAX = 1000
URLS_MAX = 16
SOURCE_SIZE_MAX = 1024 * 1024

_CHECKSUM_FILE = re.compile(r"checksum(-[\w.]{1,200})?\.exs")
_CHECKSUM = re.compile(rb'"([A-Za-z0-9][\w.+-]{0,199})"\s{0,20}=>\s{0,20}"sha256:([0-9a-f]{64})"')
_BASE_URL = re.compile(rb'(?:base_url|make_precompiler_url):\s{0,40}"([^"\s]{1,300})"')
_INTERPOLATION = re.compile(r"#\{[^}]{0,100}\}")
_RELEASES = b"/releases/download/"
_FILE_NAME = re.compile(r"/(?:@\{artefact_filename\}|#\{\w{0,20}(?:file|name)\w{0,20}\})?\Z")
_RUSTLER_VERSION = re.compile(r"-v(\d[\w.+-]{0,60}?)-nif-")
_MAKE_VERSION = re.compile(r"-(\d{1,9}\.\d{1,9}\.\d[\w.+-]{0,60})\.tar\.gz\Z")
_PLUGINS = re.compile(rb"^\{\s{0,20}plugins\s{0,20},\s{0,40}\[", re.MULTILINE)
_ANY_PLUGINS = re.compile(rb"\{\s{0,20}(?:project_)?plugins\s{0,20},\s{0,40}\[")
_ERLANG_TOKEN = re.compile(rb'%[^\n]*+|"[^"]{0,300}+"|[a-z]\w{0,99}|[\[\]{},]')


@dataclass(frozen=True, slots=True)
class Nif:
    """An archive in a checksum file. `library` is `rustler_precompiled` or `elixir_make`."""

    file: str
    checksum: bytes
    library: str


@dataclass(frozen=True, slots=True)
class Plugin:
    """A rebar3 plugin. `package` is `NAME`, `NAME@REQUIREMENT` or a Git URL, or else empty."""

    name: str
    package: str


@dataclass(frozen=True, slots=True)
class DownloadPlan:
    """A dependency's NIFs, their possible base URLs with `{version}`, and its other downloads.

    Prefetch and the install script both read it, so they cannot disagree about a build's files.
    """

    version: str
    nifs: Mapping[str, Nif]
    base_urls: tuple[str, ...]
    uses_cargo: bool
    plugins: tuple[Plugin, ...]

    def for_platform(self, platform: str) -> list[Nif]:
        """Return a platform's archives. The library chooses among NIF versions and variants."""
        architecture, system = PLATFORMS[platform]
        target = re.compile(rf"-{architecture}-(?:\w{{1,20}}-)?{system}[.-]")
        return [each for each in self.nifs.values() if target.search(each.file)]

    def urls_of(self, nif: Nif) -> list[OutboundUrl]:
        """Return the likely URLs of an archive. Its checksum makes a wrong guess harmless."""
        found = _RUSTLER_VERSION.search(nif.file)
        if found is None and not self.version:  # a Git dependency
            found = _MAKE_VERSION.search(nif.file)
        urls: dict[OutboundUrl, None] = {}
        for base in self.base_urls:
            with suppress(Malformed):
                base = base.replace("{version}", found[1] if found else self.version)
                urls[outbound_url.parse(f"{base}/{nif.file}")] = None
        return list(urls)[:URLS_MAX]


def describe_other_download(name: str) -> str | None:
    """Return what a package is known to download, beyond its checksum file."""
    if name.startswith(("nerves_system_", "nerves_toolchain_")) and name not in _NERVES_TOOLS:
        return "it downloads a Nerves archive; copy that to NERVES_DL_DIR"
    return _OTHER_DOWNLOADS.get(name)


def scan_tarball(data: bytes) -> DownloadPlan:
    """Scan a Hex tarball. Raises Malformed."""
    package = tarball.read_metadata(data)
    files = ((entry.path, content) for entry, content in tarball.read_files(data))
    return scan(files, package.version or "", list(_repositories(package.metadata.get("links"))))


def is_scanned(path: str, size: int) -> bool:
    """Whether `scan` uses a file."""
    is_source = f"/{path}".endswith((".ex", ".exs", "/Cargo.toml")) or path == "rebar.config"
    return is_source and size <= SOURCE_SIZE_MAX


def scan(files: Iterable[tuple[str, bytes]], version: str, repositories: list[str]) -> DownloadPlan:
    """Find the downloads in a dependency's files, from Hex or Git. Raises Malformed."""
    nifs, plugins, uses_cargo = dict[str, Nif](), list[Plugin](), False
    declared, mentioned = dict[bytes, None](), dict[bytes, None]()
    for path, content in files:
        if not is_scanned(path, len(content)):
            continue
        if path.endswith("Cargo.toml"):
            uses_cargo = True
        elif path == "rebar.config":
            plugins = rebar3_plugins(content)
        elif name := _CHECKSUM_FILE.fullmatch(path):
            library = "rustler_precompiled" if name[1] else "elixir_make"
            for file, checksum in _CHECKSUM.findall(content):
                nifs[file.decode()] = Nif(file.decode(), bytes.fromhex(checksum.decode()), library)
            if len(nifs) > NIFS_MAX:
                raise Malformed(f"its checksum files list more than {NIFS_MAX} archives")
        else:
            if len(declared) < URLS_MAX:
                declared |= dict.fromkeys(_BASE_URL.findall(content)[:URLS_MAX])
            if len(mentioned) < URLS_MAX and _RELEASES in content:
                strings = (each for each in content.split(b'"') if len(each) <= 300)
                mentioned |= dict.fromkeys([s for s in strings if _RELEASES in s][:URLS_MAX])
    # The conventional URL precedes strings that may have another purpose.
    templates = [*declared, b"#{url}/releases/download/v#{version}", *mentioned]
    base_urls = _base_urls((each.decode(errors="replace") for each in templates), repositories)
    return DownloadPlan(version, nifs, tuple(dict.fromkeys(base_urls)), uses_cargo, tuple(plugins))


def rebar3_plugins(config: bytes, *, is_project: bool = False) -> list[Plugin]:
    """Return the literal `plugins` of a rebar.config.

    For the project itself, this includes `project_plugins` and the plugins of every profile.
    """
    code = b"\n".join(line for line in config.splitlines() if not line.lstrip().startswith(b"%"))
    lists = islice((_ANY_PLUGINS if is_project else _PLUGINS).finditer(code), 20)
    plugins = (each for found in lists for each in _plugins(code[found.end() :][:10_000]))
    return list(dict.fromkeys(plugins))


def _plugins(rest_of_list: bytes) -> list[Plugin]:
    entries: list[list[str]] = [[]]
    depth = 0
    for token in _ERLANG_TOKEN.findall(rest_of_list):
        depth += (token in (b"{", b"[")) - (token in (b"}", b"]"))
        if depth < 0:
            break
        if token == b"," and depth == 0:
            entries.append([])
        elif token[:1].islower() or token.startswith(b'"'):
            entries[-1].append(token.decode(errors="replace"))
    return [_plugin(*each) for each in entries if each and each[0][0] != '"']


def _plugin(name: str, *rest: str) -> Plugin:
    requirement = ""
    if rest and rest[0].startswith('"'):
        requirement, rest = "@" + rest[0].strip('"'), rest[1:]
    match rest:
        case ():
            return Plugin(name, name + requirement)
        case ("pkg", package):
            return Plugin(name, package + requirement)
        case ("git" | "git_subdir", url, *_) if url.startswith(('"https://', '"http://')):
            return Plugin(name, url.strip('"'))
    return Plugin(name, "")


def repositories_in(code: bytes) -> list[str]:
    """Return the repositories that a mix.exs links to, for a dependency without Hex metadata."""
    links = [each for each in code.decode(errors="replace").split('"') if each.startswith("http")]
    return list(dict.fromkeys(_repositories(dict(zip(links, links, strict=True)))))[:4]


def _repositories(links: object) -> Iterator[str]:
    """Yield the links that can be repositories on a forge, the likeliest first."""
    labeled = list(links.items())[:20] if isinstance(links, dict) else []
    is_forge = re.compile("git|source|repo|code", re.IGNORECASE).search
    for _, link in sorted(labeled, key=lambda each: not is_forge(str(each[0]))):
        with suppress(Malformed):
            url = outbound_url.parse(str(link).partition("#")[0])
            if len(url.segments) >= 2 and url.host != "hexdocs.pm":
                yield replace(url, segments=url.segments[:2]).without_git().url


def _base_urls(templates: Iterable[str], repositories: list[str]) -> Iterator[str]:
    """A leading interpolation is taken for the repository's URL, and any other for the version."""
    for template in templates:
        template = _FILE_NAME.sub("", template)
        leading = _INTERPOLATION.match(template)
        rest = _INTERPOLATION.sub("{version}", template[leading.end() if leading else 0 :])
        yield from (each + rest for each in (repositories if leading else [""]))


def tool_url(tool: str, version: str, platform: str) -> OutboundUrl:
    """Return the URL from which a tool's Hex package downloads it. Raises Malformed."""
    if tool not in TOOLS or platform not in PLATFORMS:
        raise Malformed(f"the tools are {', '.join(TOOLS)}; the platforms {', '.join(PLATFORMS)}")
    parsed = Version.parse(version)
    without_abi = platform.removesuffix("-musl")
    if tool == "esbuild" and (parsed.major, parsed.minor) < (0, 16):
        name = f"esbuild-{without_abi.replace('x64', '64')}"
        url = f"https://registry.npmjs.org/{name}/-/{name}-{version}.tgz"
    elif tool == "esbuild":
        url = f"https://registry.npmjs.org/@esbuild/{without_abi}/-/{without_abi}-{version}.tgz"
    elif tool == "tailwind":
        target = (platform if parsed.major >= 4 else without_abi).replace("darwin", "macos")
        url = _release("tailwindlabs/tailwindcss", f"v{version}", f"tailwindcss-{target}")
    elif tool == "dart_sass":
        has_musl = (parsed.major, parsed.minor, parsed.patch) >= _SASS_WITH_MUSL
        target = (platform if has_musl else without_abi).replace("darwin", "macos")
        url = _release("sass/dart-sass", version, f"dart-sass-{version}-{target}.tar.gz")
    else:
        target = platform.replace("arm64", "aarch64")
        url = _release("oven-sh/bun", f"bun-v{version}", f"bun-{target}.zip")
    return outbound_url.parse(url)


def _release(repository: str, tag: str, file: str) -> str:
    return f"https://github.com/{repository}/releases/download/{tag}/{file}"


def _tool_statements(config: str) -> Iterator[tuple[str, str]]:
    code = re.sub(r"^[ \t]*+#.*", "", config, flags=re.MULTILINE)
    for statement in re.split(r"^[ \t]*+config[ (]:", code, flags=re.MULTILINE)[1:]:
        if (tool := statement.partition(",")[0].strip()) in TOOLS:
            yield tool, statement


def configured_versions(config: str) -> dict[str, list[str]]:
    """Return the literal tool versions in the text of a project's config.exs."""
    found: dict[str, list[str]] = {}
    for tool, statement in _tool_statements(config):
        versions = re.findall(r'version(?::|,)\s{0,20}"([\w.+-]{1,40})"', statement)
        found.setdefault(tool, []).extend(versions)
    return found


def tailwind_platforms(config: str) -> tuple[str, ...]:
    """Return the platforms that tailwind's literal `:target` selects, regardless of the machine."""
    statements = "".join(text for tool, text in _tool_statements(config) if tool == "tailwind")
    targets = re.findall(r'target(?::|,)\s{0,20}"([\w-]{1,40})"', statements)
    return tuple(each for each in PLATFORMS if each.replace("darwin", "macos") in targets)
