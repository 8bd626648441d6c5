"""The setup script without a hub: static checks, crashes, project discovery and edits."""

import re
from pathlib import Path

import pytest

from hexhub.snippets import setup_script
from tests.end_to_end.support import hex_clients, rebar3
from tests.end_to_end.support.clean import Machine
from tests.support.setup_page import released_selector
from tests.upgrade import releases

pytestmark = pytest.mark.release

URL, FORMER = "https://hexhub.platform.internal.example.com", "https://old.test"
SOURCES = Path(setup_script.__file__).parent
TEST_COMMANDS = """
command(["projects"], _, _) -> [print("~ts ~ts", [F, S]) || #{file := F, selector := S} <- projects()];
command(["edit" | Names], Dir, Options) ->
    offer_selectors(projects(), [], Dir, #{key => nil, organizations => [utf8(N) || N <- Names]}, Options);
command(["added"], _, _) -> print("~ts", [describe_undo()]);
command(["nested"], Dir, _) -> describe_nested_projects(projects(), Dir);
command(["crash", Secret], _, _) -> hex_repositories(#{key => Secret});
"""
EDIT = "escript ~/script edit acme --yes"
PIN, ALIAS = f'api_url: "{URL}/api"', '"deps.get": ["hexhub", "deps.get"]'
RELEASED_STEP = 'fn _ -> Process.get(:hub_selected) || Mix.Task.run("loadconfig") end'
REPOS = '{repos, [#{name => <<"hexpm:acme">>}]}'


@pytest.fixture(params=hex_clients.VERSIONS)
def machine(request, tmp_path):
    home = hex_clients.require(request.param).home
    path = f"{home / 'bin'}:{rebar3.path_with(request.param)}"
    machine = Machine(tmp_path, tmp_path / "shop", {"MIX_HOME": str(home), "PATH": path})
    machine.directory.mkdir()
    source, first = setup_script.render(URL, "", None, [FORMER]), 'command(["help"]'
    (tmp_path / "original").write_text(source)
    (tmp_path / "script").write_text(source.replace(first, TEST_COMMANDS + first))
    return machine


def write(machine, files):
    for name, text in files.items():
        (machine.directory / name).parent.mkdir(parents=True, exist_ok=True)
        (machine.directory / name).write_bytes(text.encode(errors="surrogateescape"))


def read(machine, name):
    return (machine.directory / name).read_bytes().decode(errors="surrogateescape")


def module(body, name="Shop"):
    return f"defmodule {name} do\nuse Mix.Project\n{body}\nend\n"


def project(options="", functions=""):
    return module(f"def project, do: [app: :shop{options}]\n{functions}")


def test_the_script_compiles_without_warnings(machine):
    machine.run(
        "sed '1s/.*/-module(setup)./' ~/original > setup.erl\n"
        "erlc -Werror +warn_shadow_vars +strong_validation setup.erl"
    )


def test_the_embedded_scripts_are_formatted_and_valid(machine):
    files = [
        each
        for each in SOURCES.glob("*.exs")
        if each.name not in (setup_script.MIX_SELECTOR, setup_script.MIX_GUARD)
    ]
    machine.run(f"mix format --check-formatted {' '.join(map(str, files))}")
    for number, file in enumerate(SOURCES.glob("*.script")):
        code = setup_script.render_file(file.name, URL)
        head = f"-module(s{number}). -export([run/3]).\n"
        arguments = "SCRIPT, CONFIG, Dir"
        write(machine, {f"s{number}.erl": f"{head}run({arguments}) -> _ = [{arguments}],\n{code}"})
    machine.run("erlc -Werror +strong_validation *.erl")


def test_a_crash_names_its_location_without_arguments(machine):
    output = machine.try_run("escript ~/script crash s3cret")

    assert (output.code, "s3cret" in output.text) == (1, False)
    (line,) = re.findall(r"in hex_repositories/1, defined in line (\d+)", output.text)
    assert read(machine, "../script").splitlines()[int(line) - 1].startswith("hex_repositories(")


CHILD = module('def project do\n[app: :a, config_path: "../../config/config.exs", deps: []]\nend')
DISCOVERY = {
    "empty": ({}, []),
    "both tools": (
        {"mix.exs": project(), "rebar.config": ""},
        ["mix.exs config/config.exs", "rebar.config rebar.config.script"],
    ),
    "umbrella": (
        {"mix.exs": project(', apps_path: "s"'), "s/a/mix.exs": CHILD, "s/b/mix.exs": project()},
        [
            "mix.exs config/config.exs",
            "s/a/mix.exs config/config.exs",
            "s/b/mix.exs s/b/config/config.exs",
        ],
    ),
    "computed path": (
        {"mix.exs": project(', config_path: Path.join("etc", "a.exs")')},
        ["mix.exs etc/a.exs"],
    ),
    "commented path": (
        {"mix.exs": project("", '# config_path: "a.exs"')},
        ["mix.exs config/config.exs"],
    ),
    "rebar3 children with packages": (
        {"apps/a/rebar.config": "{deps, [jsx]}.", "apps/b/rebar.config": "{deps, []}."},
        ["rebar.config rebar.config.script", "apps/a/rebar.config apps/a/rebar.config.script"],
    ),
}


@pytest.mark.parametrize("case", DISCOVERY)
def test_the_script_discovers_the_projects_in_each_layout(machine, case):
    files, expected = DISCOVERY[case]
    write(machine, files)
    assert machine.run("escript ~/script projects").strip().splitlines() == expected


COMMENTED = "# def project, do: [app: :old]\n"
LATIN_1 = "%% -*- coding: latin-1 -*-\n"
EDITS = {
    "plain": ("mix.exs", project(), f"], hex: [{PIN}], app: :shop]"),
    "hex options": ("mix.exs", project(', hex: [cooldown: "7d"]'), f'[{PIN}, cooldown: "7d"]'),
    "comments": (
        "mix.exs",
        module(f"{COMMENTED}def project do\n[\n# Zoë\napp: :shop]\nend"),
        f"],\n# Prevents publishing to hex.pm.\nhex: [{PIN}],\n# Zoë",
    ),
    "aliases in a function": (
        "mix.exs",
        project(", aliases: aliases()", "defp aliases, do: [a: fn _ -> ~r/a/ end]"),
        '"hex.user"], a:',
    ),
    "own alias": (
        "mix.exs",
        project(', aliases: ["deps.get": ["deps.get", "a"]]'),
        '"deps.get": ["hexhub", "deps.get", "a"]',
    ),
    "alias of 0.7.0": (
        "mix.exs",
        project(', aliases: ["deps.get": ["loadconfig", "deps.get"], a: ["loadconfig"]]'),
        f'{ALIAS}, a: ["loadconfig"]]',
    ),
    "alias that the script of 0.7.0 has extended again": (
        "mix.exs",
        project(f', aliases: ["deps.get": ["loadconfig", {RELEASED_STEP}, "deps.get"]]'),
        f"{ALIAS}]",
    ),
    "library": (
        "mix.exs",
        module("@package []\ndef project, do: [app: :shop] ++ [] |> Keyword.put(:a, 1)").replace(
            ":shop", ":shop, package: @package"
        ),
        '@package [organization: "acme"]',
    ),
    "map": ("mix.exs", project(", package: %{links: %{}}"), '%{organization: "acme", links'),
    "import": (
        "config/config.exs",
        'import Config\n\n# Must be last.\nif false do\n  import_config "a.exs"\nend\n',
        "true)\n\n# Must be last.\nif false",
    ),
    "import in an unindented block": (
        "config/config.exs",
        'import Config\nif false do\nimport_config "a.exs"\nend\n',
        "end\n\n# Select",
    ),
    "own organization": (
        "mix.exs",
        project(', package: [organization: "zeta"]'),
        'package: [organization: "zeta"]',
    ),
    "changing value": ("mix.exs", project(", built: System.os_time()"), PIN),
    "keyword list": ("config/config.exs", "[shop: [a: 1]]\n", "true)\n\n[shop: [a: 1]]\n"),
    "prod that exits": (
        "config/config.exs",
        "import Config\r\nif config_env() == :prod, do: System.halt(1)\r\n",
        "halt(1)\r\n\r\n# Select",
    ),
    "Latin-1": ("rebar.config.script", f'{LATIN_1}"Zo\udceb", CONFIG.', f"{LATIN_1}%% Select"),
    "empty hex term": ("rebar.config", "{hex, []}.", f"{{hex, [{REPOS}]}}."),
}


def neighbors(file):
    return {"mix.exs": project()} if file.endswith(".exs") else {"rebar.config": ""}


@pytest.mark.parametrize("case", EDITS)
def test_the_script_edits_supported_project_files_automatically(machine, case):
    file, source, expected = EDITS[case]
    write(machine, neighbors(file) | {file: source})

    printed = machine.run(EDIT)

    assert expected in read(machine, file), printed
    assert file != "mix.exs" or read(machine, file).count('["hexhub", ') == 12
    assert not re.search("still needs|was not changed", printed)


def test_a_library_that_cannot_be_edited_is_reported_as_public(machine):
    write(machine, {"mix.exs": project(", package: Map.new(links: %{})")})
    printed = machine.run(EDIT)
    assert "publishes the package publicly" in printed
    assert "was not changed" not in printed


def test_a_ci_job_does_not_upgrade_a_working_project(machine):
    write(machine, {"mix.exs": project()})
    machine.run(f"CI=true {EDIT}")
    current = read(machine, "config/config.exs")
    older = current.replace("Process.put(:hub_selected, true)", "")
    write(machine, {"config/config.exs": older})
    machine.run(f"CI=true {EDIT}")
    assert read(machine, "config/config.exs") == older != current


MANUAL = {
    "computed options": ("mix.exs", module("def project, do: Keyword.new(app: :shop)")),
    "shared list": (
        "mix.exs",
        module("@a []\ndef project, do: [app: :shop, hex: @a, aliases: @a, docs: @a]"),
    ),
    "configuration that fails": ("config/config.exs", 'raise "no"\n'),
    "nested hex term": ("rebar.config", "{profiles, [{a, [\n{hex, [b]}]}]}.\n{hex, [c]}.\n"),
}


@pytest.mark.parametrize("case", MANUAL)
def test_an_unsafe_edit_is_left_to_the_user_and_fails_the_setup(machine, case):
    file, source = MANUAL[case]
    write(machine, neighbors(file) | {file: source})

    output = machine.try_run(EDIT)

    assert (output.code, read(machine, file)) == (1, source), output.text
    assert f"Add the lines above to {file}" in output.text
    machine.run("! grep -r api_url: .")


def test_the_alias_loads_the_configuration_once_and_retains_runtime_values(machine):
    once = "import Config\n{:ok, _} = Agent.start(fn -> 1 end, name: :secrets)\n"
    selector = setup_script.render_file("selector.exs", URL)
    show = 'fn _ -> IO.puts("database=#{Application.get_env(:shop, :database)}") end'
    aliases = f'aliases: [reset: ["app.config", "deps.get", {show}]]'
    files = {
        "mix.exs": project(f', version: "1.0.0", {aliases}'),
        "config/config.exs": f"{once}config :shop, database: :default\n{selector}",
        "config/runtime.exs": "import Config\nconfig :shop, database: :runtime\n",
    }
    write(machine, files)

    machine.run(EDIT)

    assert ALIAS in read(machine, "mix.exs")
    assert "database=runtime" in machine.run("HUB_PROFILE=off HEX_OFFLINE=1 mix reset")


def test_an_unattended_setup_without_a_selector_names_both_options(machine):
    write(machine, {"rebar.config": ""})
    output = machine.try_run("CI=true escript ~/script edit acme")
    assert (output.code, re.findall(r"--\w+", output.stderr)) == (1, ["--yes", "--machine"])


@pytest.mark.parametrize("width", [80, 200])
def test_edits_pass_the_formatter_and_are_not_repeated(machine, width):
    machine.run(f"mix new . && sed -i 's/^\\[$/[line_length: {width},/' .formatter.exs")
    machine.run(f"mix format && {EDIT} && mix format --check-formatted")
    assert machine.run(EDIT).strip() == "This project selects the profile."


@pytest.mark.parametrize(("url", "width"), [(URL, 80), (FORMER, 98)])
@pytest.mark.parametrize("release", [releases.V0_6_0, releases.V0_7_0])
def test_a_released_selector_is_upgraded_in_place(machine, release, url, width):
    around = "import Config\n\n{}\nconfig :shop, a: 1\n"
    files = {
        ".formatter.exs": f'[inputs: ["config/*"], line_length: {width}]',
        "mix.exs": project(f', hex: [api_url: "{url}/api"]'),
        "config/config.exs": around.format(released_selector(release, url)),
        "config/new.exs": around.format(setup_script.render_file("selector.exs", url)),
    }
    write(machine, files)

    machine.run(f"HUB_PROFILE=off mix format && {EDIT}")

    assert read(machine, "config/config.exs") == read(machine, "config/new.exs")
    assert read(machine, "mix.exs").count("api_url") == 1


def test_the_options_of_0_11_0_are_upgraded_to_the_current_ones(machine):
    released = (
        f'# Makes editors fetch from the hub.\naliases: [\n"deps.get": [\n{RELEASED_STEP},\n'
        '"deps.get"\n]\n],\napp:'
    )
    machine.run(f"mix new . && cp -r . ~/new && (cd ~/new && {EDIT})")
    write(machine, {"mix.exs": read(machine, "mix.exs").replace("app:", released)})

    machine.run(f"mix format && {EDIT} && mix format --check-formatted")

    upgraded, new = (read(machine, f"{each}/mix.exs").splitlines() for each in (".", "../new"))
    assert sorted(line.rstrip(",") for line in upgraded) == sorted(line.rstrip(",") for line in new)


PHOENIX = 'import Config\n\n# Must remain at the bottom.\nimport_config "#{config_env()}.exs"\n'


@pytest.mark.parametrize("files", [{}, {"config/config.exs": PHOENIX, "config/dev.exs": "[]\n"}])
def test_removing_the_listed_lines_restores_a_project(machine, files):
    machine.run("mix new .")
    write(machine, files | {"rebar.config": "{deps, []}.\n"})
    machine.run(f"cp -r . ~/before && {EDIT}")
    assert not files or read(machine, "config/config.exs").endswith(PHOENIX[13:])
    listing = re.compile(r"^  (\S+?):(\d*)", re.M)

    listed = listing.findall(machine.run("escript ~/script added"))
    moved = machine.try_run(f"sed -i s/hexhub.platform/new/g ~/script && {EDIT}")

    assert (moved.code, listing.findall(moved.text)) == (1, listed[:-1])  # without the organization
    for file, line in reversed(listed):
        machine.run(f"sed -i {line}d {file}" if line else f"rm {file}")
    machine.run("diff -rNB ~/before .")


def test_nested_projects_without_a_selector_are_named(machine):
    folders = (".", "nx", "libs/exla", "deps/jason", "apps/a", "ready")
    write(machine, {f"{each}/mix.exs": project() for each in folders})
    write(machine, {"ready/config/config.exs": setup_script.render_file("selector.exs", URL)})
    assert "directories: libs/exla, nx\n" in machine.run("escript ~/script nested")


def test_a_monorepos_root_names_its_projects_but_a_home_directory_does_not(machine):
    write(machine, {"libs/core/mix.exs": project()})
    assert "directories: libs/core\n" in machine.run("escript ~/script nested")
    assert machine.run('cp ~/script . && HOME="$PWD" escript script nested') == ""


def test_a_line_with_other_code_is_not_listed_as_a_whole(machine):
    write(machine, {"mix.exs": project(", hex: [http_timeout: 60]")})
    printed = machine.run(f"{EDIT} && escript ~/script added")
    (number,) = [
        at for at, line in enumerate(read(machine, "mix.exs").split("\n"), 1) if PIN in line
    ]
    assert f"only this part of line {number}: {PIN}" in printed
