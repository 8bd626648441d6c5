"""Documentation that real ExDoc generates, once per test run, and steps for reading it."""

import fcntl
import re
from functools import cache
from random import Random

from playwright.sync_api import expect

from tests.end_to_end.journey.projects import require_ex_doc, write
from tests.end_to_end.support import hex_clients
from tests.end_to_end.support.mix import Mix
from tests.support import run_directory
from tests.support.packages import tarball

VERSIONS = ("1.0.0", "1.1.0")
PARTS = [f"Part{number}" for number in range(1, 10)]
"""The modules below the package's main module. Only 1.1.0 has them."""
PROJECT = """\
defmodule Docs.MixProject do
  use Mix.Project

  def project do
    engines = [
      %{name: "This package", help: "Local"},
      %{name: "Related packages", help: "HexDocs", packages: [:NAME]}
    ]

    [
      app: :NAME,
      version: "VERSION",
      package: [],
      prune_code_paths: false,
      docs: [main: "MODULE", extras: ["tour.livemd"], search: engines, formatters: ~w(html markdown)]
    ]
  end
end
"""
MAIN_MODULE = """\
defmodule MODULE do
  @moduledoc "Builds on `Enum.map/2`. Take the [guided tour](tour.livemd)."

  @doc "Kindles a flame under a key."
  def kindle(key, flame), do: {key, flame}
end
"""
NOTEBOOK = "# Tour\n\nStart here.\n"
ELIXIR = """elixir -e '
Application.ensure_all_started(:ex_doc)
options = [filter_modules: ~r/^Elixir.Enum$/, main: "Enum", formatters: ["html"], output: "doc"]
ExDoc.generate("Elixir", System.version(), [Application.app_dir(:elixir, "ebin")], options)'
"""


def _part(module):
    """A module with ten documented functions."""
    random = Random(module)
    words = ["".join(random.choices("etaoinshrdlu", k=random.randint(2, 9))) for _ in range(300)]
    functions = (
        f'@doc "{" ".join(random.choices(words, k=60))}"\n'
        f"@spec step{number}(String.t()) :: String.t()\ndef step{number}(text), do: text\n"
        for number in range(10)
    )
    return f'defmodule {module} do\n@moduledoc "A part."\n{"".join(functions)}end\n'


def _build(label, sources, command):
    environment = hex_clients.require("current").environment | require_ex_doc()
    folder = run_directory.path() / f"ex-doc-{label}"
    folder.mkdir(exist_ok=True)
    with (folder / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (folder / "done").exists():
            write(folder, sources)
            Mix(folder / "home", environment).shell(folder, f"{command}\ntouch done")
    files = (path for path in (folder / "doc").rglob("[!.]*") if path.is_file())
    return {str(path.relative_to(folder / "doc")): path.read_bytes() for path in files}


@cache
def of_package(name, version):
    """The files by path."""
    module = name.capitalize()
    project = PROJECT.replace("NAME", name).replace("VERSION", version)
    parts = [_part(f"{module}.{each}") for each in PARTS if version == VERSIONS[-1]]
    sources = {
        "mix.exs": project.replace("MODULE", module),
        "lib/all.ex": MAIN_MODULE.replace("MODULE", module) + "".join(parts),
        "tour.livemd": NOTEBOOK,
    }
    return _build(f"{name}-{version}", sources, "mix docs")


def of_elixir():
    """Elixir's own documentation, reduced to `Enum`."""
    return _build("elixir", {}, ELIXIR)


def publish(hub, name, organization=None, more=None):
    """Publish each of VERSIONS with its documentation, and `more` files in it."""
    for version in VERSIONS:
        hub.node.must_publish(tarball(name, version, {"a": b"a"}), hub.mara, organization)
        hub.publish_docs(name, version, of_package(name, version) | (more or {}), organization)


def expect_page(page, title, version=VERSIONS[-1]):
    """ExDoc's style sheet replaces the serif font, and its script builds the version menu."""
    expect(page).to_have_title(re.compile(rf"^{re.escape(title)} — \w+ v{re.escape(version)}$"))
    expect(page.locator("body")).to_have_css("font-family", re.compile("sans-serif"))
    expect(page.locator(".sidebar-projectVersion option:checked")).to_contain_text(version)


def open_from_sidebar(page, module):
    page.locator(f'#sidebar .full-list a[href="{module}.html"]').click()
    expect_page(page, module)


def select_version(page, version):
    page.select_option(".sidebar-projectVersion select", index=VERSIONS[::-1].index(version))


def choose_dark_theme(page):
    page.click(".display-settings")
    page.select_option("select[name=theme]", "dark")
    page.keyboard.press("Escape")
    expect_dark_theme(page)


def expect_dark_theme(page):
    expect(page.locator("body")).to_have_class(re.compile(r"\bdark\b"))


def search(page, text):
    page.fill(".search-input", text)
    page.press(".search-input", "Enter")


def block_livebook(page):
    """A notebook's page loads its badge from livebook.dev. Returns the blocked requests."""
    blocked = []

    def block(route):
        blocked.append(route.request)
        route.abort()

    page.context.route("https://livebook.dev/**", block)
    return blocked
