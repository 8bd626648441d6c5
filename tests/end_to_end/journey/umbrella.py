"""The company's main repository. Each recipe is read from the manual."""

import shlex

import yaml
from playwright.sync_api import expect

from hexhub.snippets import profile_name
from tests.deploy.manual import blocks
from tests.end_to_end.journey import projects
from tests.support import setup_page
from tests.support.packages import mix_project, tarball
from tests.support.polling import until

CLIENTS, GUIDE = "reference/clients.md", "application-docs.md"
CHILD = (
    'build_path: "../../_build", config_path: "../../config/config.exs", deps_path: "../../deps", '
    'lockfile: "../../mix.lock", package: [organization: "acme"]'
)
CORE = """defmodule Core do
  require Macros
  @doc "Mentions WORD."
  def answer, do: Macros.twice(21)
end
"""
TOOL = """defmodule Mix.Tasks.Greet do
  use Mix.Task
  def run(_), do: main([])
  def main(_), do: IO.puts("Greetings")
end
"""


def recipe(hub, *section):
    name = f".hexhub/{profile_name(hub.url)}"
    return [
        each.replace("https://hub.example.com", hub.url).replace(".hexhub/hub.example.com", name)
        for each in blocks(*section)
    ]


def project(name, options):
    body = f'def project, do: [version: "1.0.0", prune_code_paths: false, {options}]'
    return f"defmodule {name}.MixProject do\nuse Mix.Project\n{body}\nend\n"


def set_up(hub, machine):
    machine.run(f"curl -fsS {hub.url}/hexhub-setup -o ~/setup && escript ~/setup acme --yes")


def publish(hub, key):
    macro = b"defmodule Macros do\ndefmacro twice(x), do: quote(do: 2 * unquote(x))\nend\n"
    tool = project("Tool", "app: :my_package, escript: [main_module: Mix.Tasks.Greet]")
    for name, files in {
        "macros": mix_project("macros", "1.0.0") | {"lib/macros.ex": macro},
        "my_package": {"mix.exs": tool.encode(), "lib/greet.ex": TOOL.encode()},
    }.items():
        hub.node.must_publish(tarball(name, "1.0.0", files), key, "acme")
    (sibling,) = recipe(hub, CLIENTS, "Umbrella projects", "elixir")
    laptop = hub.machine("laptop", HUB_KEY=key, **projects.require_ex_doc())
    deps = '[{:macros, "~> 1.0", repo: "acme"}]'
    files = {
        "mix.exs": project("Shop", 'apps_path: "apps", name: "Shop"'),
        "config/config.exs": "import Config\n",
        "apps/core/mix.exs": project("Core", f"app: :core, deps: {deps}, {CHILD}"),
        "apps/core/lib/core.ex": CORE,
        "apps/web/mix.exs": project("Web", f"app: :web, deps: [{sibling}], {CHILD}"),
        "apps/web/lib/web.ex": "defmodule Web do\ndef answer, do: Core.answer()\nend\n",
    }
    projects.write(laptop.directory, files)
    set_up(hub, laptop)
    laptop.run("mix deps.get")
    for app in ("core", "web"):
        api = f"HEX_API_URL={hub.url}/api HEX_API_KEY={key}"
        laptop.run(f"rm -rf _build && cd apps/{app} && {api} mix hex.publish --yes")
    return laptop


def upload_docs_twice(hub, page, laptop, key):
    (placeholder,) = recipe(hub, GUIDE, "Create the placeholder release")
    laptop.run("mkdir ~/empty && cd ~/empty\n" + placeholder.replace("=KEY", f"={key}"))
    (create_key,) = recipe(hub, GUIDE, "Upload on every merge")
    secret = hub.node.command(*shlex.split(create_key)[1:])
    (workflow,) = recipe(hub, GUIDE, "Upload on every merge", "yaml")
    runner = hub.machine("runner", HUB_KEY=key, HUB_DOCS_KEY=secret, **projects.require_ex_doc())
    runner.run(f"cp -r {laptop.directory}/{{mix.*,config,apps}} .")
    for word in ("walnuts", "tangerines"):
        projects.write(runner.directory, {"apps/core/lib/core.ex": CORE.replace("WORD", word)})
        for step in yaml.safe_load(workflow)["jobs"]["docs"]["steps"][-2:]:
            runner.run(step["run"])
        search = f"/search?q={word}"
        until(lambda search=search: "Core.html#answer/0" in page.goto(search).text(), word)
    assert "Core.html" not in page.goto("/search?q=walnuts").text()
    page.goto("/repos/acme/docs/acme_shop/Core.html")
    expect(page.locator("#content")).to_contain_text("tangerines")
    page.goto("/packages/acme/acme_shop")
    expect(page.locator(".strip")).to_contain_text("Documentation, updated")


def deploy_with_a_buildpack(hub, key):
    """The buildpack has its own HEX_HOME, and the running application lacks the build's home."""
    section = CLIENTS, "Dev containers and buildpacks"
    (script, config), (procfile,) = recipe(hub, *section), recipe(hub, *section, "yaml")
    dyno = hub.machine("dyno", HUB_KEY=key, MIX_ENV="prod")
    files = mix_project("store", "1.0.0", '[{:web, "~> 1.0", repo: "acme"}]')
    projects.write(dyno.directory, files | {"hub-setup.sh": script})
    setup_page.commit_block(dyno.directory, recipe(hub, CLIENTS, "Selector lines", "elixir")[0])
    dyno.environment["HEX_HOME"] = str(dyno.directory / ".hex")
    dyno.run(f"HEX_MIRROR={hub.url} mix local.hex --force")
    dyno.run(f"{config}$hook_pre_fetch_dependencies\nmix deps.get --only prod")
    # Both Elixir buildpacks copy these files after the fetch, and stop if that fails.
    dyno.run('mkdir -p ~/.hex && cp -R "$HEX_HOME"/* ~/.hex')
    dyno.run("mix compile")
    start = yaml.safe_load(procfile)["web"].replace("phx.server", "run -e 'IO.puts(Web.answer())'")
    assert dyno.run(f"rm -r ~/.hexhub && {start}").split()[-1] == "42"


def install_tools(hub, laptop):
    (commands,) = recipe(hub, CLIENTS, "Private archives and escripts")
    laptop.run("cd\n" + commands.replace("\n", " --force\n"))
    assert laptop.run("cd && mix greet && ~/.mix/escripts/my_package").count("Greetings") == 2
