"""The setup page's snippets work in their clients."""

from __future__ import annotations

import os
from pathlib import Path

import pytest
from playwright.sync_api import Page

from tests.end_to_end.browser.content import Filled
from tests.end_to_end.support.blocking_proxy import default_proxy
from tests.end_to_end.support.mix import Mix, mix_home
from tests.end_to_end.support.rebar3 import require_rebar3
from tests.programs import FRUGAL_ERLANG
from tests.support.node import run
from tests.support.packages import mix_project, rebar3_project, tarball
from tests.support.setup_page import with_options

pytestmark = pytest.mark.subject("setup")


def _lines(page: Page, tool: str) -> dict[str, str]:
    """The snippets of a tool's laptop panel by their titles, as the copy buttons give them."""
    page.get_by_role("radio", name=tool).check()
    panel = page.locator(".setup > [data-tool]:visible")
    titles = panel.locator(":is(h2, h3):has(+ .copy)").all_text_contents()
    return dict(zip(titles, panel.locator(".copy pre").all_text_contents(), strict=True))


def test_each_choice_shows_one_block(page: Page, hub: Filled) -> None:
    page.goto("/setup")
    for tool, place in (("mix", "Laptop"), ("rebar3", "Docker"), ("Gleam", "CI")):
        for name in (tool, place):
            page.get_by_role("radio", name=name, exact=True).check()
        (shown,) = page.locator(".setup pre:visible").all()
        assert shown.get_attribute("aria-label").startswith(f"{tool}, {place}: ")


def test_selecting_a_repository_retains_the_tool_and_the_place(mara_page: Page) -> None:
    mara_page.goto("/setup")
    choices = [mara_page.get_by_role("radio", name=name, exact=True) for name in ("rebar3", "CI")]
    for choice in choices:
        choice.check()
    for repository in ("Public packages only", "acme"):
        with mara_page.expect_navigation():
            mara_page.click(f".side .choices a:has-text('{repository}')")
        assert all(choice.is_checked() for choice in choices)


def _run(script: str, folder: Path, **variables: str) -> None:
    home = folder.parent / "home"
    home.mkdir(exist_ok=True)
    environment = {
        "PATH": os.environ["PATH"],
        "HOME": str(home),
        "LANG": "C.UTF-8",
        "TERM": "dumb",
        **FRUGAL_ERLANG,
        **default_proxy().environment,
    }
    command = ["bash", "-ec", script]
    done = run(command, cwd=folder, environment=environment | variables)
    assert done.code == 0, done.text


@pytest.mark.rebar3
def test_rebar3_fetches_private_packages_with_a_key_generated_on_the_page(
    mara_page: Page, hub: Filled, tmp_path: Path
) -> None:
    require_rebar3()
    kiln = tarball("anvil", "1.0.0", rebar3_project("anvil", "1.0.0"))
    hub.node.create_organization("forge", "mara")  # releases of acme wait for approval
    hub.node.must_publish(kiln, hub.mara, "forge")
    mara_page.goto("/setup?repository=forge")
    mara_page.get_by_role("radio", name="rebar3").check()
    with mara_page.expect_navigation():
        mara_page.click("text=Generate API key")
    assert mara_page.get_by_role("radio", name="rebar3").is_checked()
    lines = _lines(mara_page, "rebar3")
    config = lines["Add a dependency in rebar.config"]
    project = tmp_path / "project"
    (project / "src").mkdir(parents=True)
    (project / "src" / "consumer.app.src").write_text(
        '{application,consumer,[{vsn,"0.1.0"},{applications,[kernel,stdlib]}]}.\n'
    )
    (project / "rebar.config").write_text(config.replace("my_package", "anvil"))
    setup = with_options(lines["Run once in each project"], "--yes --no-install")
    _run(f"{setup}\nrebar3 compile", project)
    assert (project / "_build/default/lib/anvil/ebin/anvil.beam").exists()


LIBRARY = """
defmodule Hearth.MixProject do
  use Mix.Project
  def project, do: [app: :hearth, version: "1.0.0", description: "Warm", package: package()]
  def application, do: []
  defp package, do: [licenses: ["MIT"], links: %{}, files: ["mix.exs", "lib"]]
end
"""


def test_mix_publishes_and_fetches_with_its_setup_snippet(
    page: Page, hub: Filled, tmp_path: Path
) -> None:
    Mix(tmp_path / "look")  # skips where mix does not work
    page.goto("/setup")
    lines = _lines(page, "mix")
    variables = {"MIX_HOME": mix_home(), "HEX_HOME": str(tmp_path / "hex")}
    library = tmp_path / "library"
    for path, text in (mix_project("hearth", "1.0.0") | {"mix.exs": LIBRARY.encode()}).items():
        (library / path).parent.mkdir(parents=True, exist_ok=True)
        (library / path).write_bytes(text)
    publish = lines["Publish publicly"].replace("HEX_API_KEY=KEY", f"HEX_API_KEY={hub.mara}")
    _run(publish.replace("hex.publish", "hex.publish package"), library, **variables)
    consumer = tmp_path / "consumer"
    deps = f"[{lines['Add a dependency in mix.exs'].replace('my_package', 'hearth')}]"
    for path, text in mix_project("consumer", "0.1.0", deps).items():
        (consumer / path).parent.mkdir(parents=True, exist_ok=True)
        (consumer / path).write_bytes(text)
    setup = with_options(lines["Run once in each project"], "--public --yes --no-install")
    _run(f"{setup}\nmix deps.get", consumer, **variables)
    assert (consumer / "deps/hearth/mix.exs").exists()
