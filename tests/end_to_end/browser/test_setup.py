"""The lines of the set-up page, pasted into the clients that they are for."""

from __future__ import annotations

import os
from pathlib import Path

from playwright.sync_api import Page

from tests.end_to_end.blocking_proxy import default_proxy
from tests.end_to_end.browser.content import Filled
from tests.end_to_end.mix import Mix, mix_home
from tests.end_to_end.rebar3 import require_rebar3
from tests.support.node import run
from tests.support.packages import mix_project, rebar3_project, tarball


def _lines(page: Page, tool: str) -> dict[str, str]:
    """The texts of a tab by their titles, as the copy buttons give them."""
    page.click(f".pick.wide label:text-is('{tool}')")
    panel = page.locator(".pick.wide > div:visible")
    titles = panel.locator("h2").all_inner_texts()
    return dict(zip(titles, panel.locator(".copy pre").all_text_contents(), strict=True))


def _rebar_config(lines: dict[str, str]) -> str:
    steps = ("Add the repository", "Add a dependency")
    return "".join(lines[f"{step} in rebar.config"] + "\n" for step in steps)


def _run(script: str, folder: Path, **variables: str) -> None:
    home = folder.parent / "home"
    home.mkdir(exist_ok=True)
    environment = {
        "PATH": os.environ["PATH"],
        "HOME": str(home),
        "LANG": "C.UTF-8",
        "TERM": "dumb",
        **default_proxy().environment,
    }
    command = ["bash", "-ec", script]
    done = run(command, cwd=folder, environment=environment | variables, timeout_s=60)
    assert done.code == 0, done.text


def test_rebar3_fetches_with_its_setup_snippet(page: Page, hub: Filled, tmp_path: Path) -> None:
    require_rebar3()
    hub.node.must_publish(tarball("kiln", "1.0.0", rebar3_project("kiln", "1.0.0")), hub.mara)
    page.goto("/setup")
    lines = _lines(page, "rebar3")
    project = tmp_path / "project"
    (project / "src").mkdir(parents=True)
    (project / "src" / "consumer.app.src").write_text(
        '{application,consumer,[{vsn,"0.1.0"},{applications,[kernel,stdlib]}]}.\n'
    )
    config = _rebar_config(lines).replace("my_package", "kiln")
    (project / "rebar.config").write_text(config)
    _run(f"{lines['Set the repository URL']}\nrebar3 compile", project)
    assert (project / "_build/default/lib/kiln/ebin/kiln.beam").exists()


def test_rebar3_fetches_private_packages_with_a_key_generated_on_the_page(
    mara_page: Page, hub: Filled, tmp_path: Path
) -> None:
    require_rebar3()
    kiln = tarball("anvil", "1.0.0", rebar3_project("anvil", "1.0.0"))
    hub.node.create_organization("forge", "mara")  # releases of acme wait for approval
    hub.node.must_publish(kiln, hub.mara, "forge")
    mara_page.goto("/setup?repository=forge")
    with mara_page.expect_navigation():
        mara_page.click("text=Generate API key")
    lines = _lines(mara_page, "rebar3")
    config = _rebar_config(lines)
    credentials = tmp_path / "home/.config/rebar3/hex.config"
    credentials.parent.mkdir(parents=True)
    credentials.write_text(lines["Store the API key in ~/.config/rebar3/hex.config"])
    project = tmp_path / "project"
    (project / "src").mkdir(parents=True)
    (project / "src" / "consumer.app.src").write_text(
        '{application,consumer,[{vsn,"0.1.0"},{applications,[kernel,stdlib]}]}.\n'
    )
    (project / "rebar.config").write_text(config.replace("my_package", "anvil"))
    _run(f"{lines['Set the repository URL']}\nrebar3 compile", project)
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
    _run(f"{lines['Add the repository']}\nmix deps.get", consumer, **variables)
    assert (consumer / "deps/hearth/mix.exs").exists()
