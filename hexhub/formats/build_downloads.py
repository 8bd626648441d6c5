"""Finds the precompiled NIFs and tools that a build downloads, without evaluating package code."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace

from hexhub.errors import Malformed
from hexhub.formats import outbound_url, tarball
from hexhub.formats.outbound_url import OutboundUrl
from hexhub.formats.version import Version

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
OTHER_DOWNLOADS = {
    "appsignal": "it downloads its agent",
    "ex_cldr": "it downloads the locales that the project configures",
    "pythonx": "it downloads uv and Python",
    "torchx": "it downloads LibTorch",
    "xla": "it downloads XLA",
}
"""Packages that are known to download more than their checksum file lists."""

NIFS_MAX = 1000
URLS_MAX = 8
SOURCE_SIZE_MAX = 1024 * 1024

_CHECKSUM_FILE = re.compile(r"checksum(-[\w.]{1,200})?\.exs")
_CHECKSUM = re.compile(rb'"([A-Za-z0-9][\w.+-]{0,199})"\s{0,20}=>\s{0,20}"sha256:([0-9a-f]{64})"')
_BASE_URL = re.compile(rb'(?:base_url|make_precompiler_url):\s{0,40}"([^"\s]{1,300})"')
_INTERPOLATION = re.compile(r"#\{[^}]{0,100}\}")
_RUSTLER_VERSION = re.compile(r"-v(\d[\w.+-]{0,60}?)-nif-")


@dataclass(frozen=True, slots=True)
class Nif:
    """An archive in a checksum file. `library` is `rustler_precompiled` or `elixir_make`."""

    file: str
    checksum: bytes
    library: str


@dataclass(frozen=True, slots=True)
class PackageNifs:
    """A release's NIFs, and the base URLs at which it may publish them, with `{version}`."""

    version: str
    nifs: Mapping[str, Nif]
    base_urls: tuple[str, ...]
    uses_cargo: bool

    def for_platform(self, platform: str) -> list[Nif]:
        """Return a platform's archives. The library chooses among NIF versions and variants."""
        architecture, system = PLATFORMS[platform]
        target = re.compile(rf"-{architecture}-(?:\w{{1,20}}-)?{system}[.-]")
        return [each for each in self.nifs.values() if target.search(each.file)]

    def urls_of(self, nif: Nif) -> list[OutboundUrl]:
        """Return the likely URLs of an archive. Its checksum makes a wrong guess harmless."""
        found = _RUSTLER_VERSION.search(nif.file)
        urls: dict[OutboundUrl, None] = {}
        for base in self.base_urls:
            with suppress(Malformed):
                base = base.replace("{version}", found[1] if found else self.version)
                urls[outbound_url.parse(f"{base}/{nif.file}")] = None
        return list(urls)[:URLS_MAX]


def read_nifs(data: bytes) -> PackageNifs:
    """Read the checksum files and download URLs in a Hex tarball. Raises Malformed."""
    nifs, templates, uses_cargo = dict[str, Nif](), dict[str, None](), False
    for entry, content in tarball.read_files(data):
        uses_cargo = uses_cargo or entry.path.endswith("/Cargo.toml")
        if len(content) > SOURCE_SIZE_MAX:
            continue
        if name := _CHECKSUM_FILE.fullmatch(entry.path):
            library = "rustler_precompiled" if name[1] else "elixir_make"
            for file, checksum in _CHECKSUM.findall(content):
                nifs[file.decode()] = Nif(file.decode(), bytes.fromhex(checksum.decode()), library)
            if len(nifs) > NIFS_MAX:
                raise Malformed(f"its checksum files list more than {NIFS_MAX} archives")
        elif entry.path.endswith((".ex", ".exs")) and len(templates) < URLS_MAX:
            found = _BASE_URL.findall(content)[:URLS_MAX]
            templates |= dict.fromkeys(each.decode(errors="replace") for each in found)
    package = tarball.read_metadata(data)
    repositories = list(_repositories(package.metadata.get("links")))
    return PackageNifs(
        package.version or "", nifs, tuple(_base_urls(templates, repositories)), uses_cargo
    )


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
    for template in (*templates, "#{url}/releases/download/v#{version}"):
        template = template.removesuffix("/@{artefact_filename}")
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
        target = without_abi.replace("darwin", "macos")
        url = _release("sass/dart-sass", version, f"dart-sass-{version}-{target}.tar.gz")
    else:
        target = platform.replace("arm64", "aarch64")
        url = _release("oven-sh/bun", f"bun-v{version}", f"bun-{target}.zip")
    return outbound_url.parse(url)


def _release(repository: str, tag: str, file: str) -> str:
    return f"https://github.com/{repository}/releases/download/{tag}/{file}"


def configured_versions(config: str) -> dict[str, list[str]]:
    """Return the literal tool versions in the text of a project's config.exs."""
    found: dict[str, list[str]] = {}
    code = re.sub(r"^[ \t]*+#.*", "", config, flags=re.MULTILINE)
    for statement in re.split(r"^[ \t]*+config[ (]:", code, flags=re.MULTILINE)[1:]:
        tool = statement.partition(",")[0].strip()
        if tool in TOOLS:
            versions = re.findall(r'version(?::|,)\s{0,20}"([\w.+-]{1,40})"', statement)
            found.setdefault(tool, []).extend(versions)
    return found
