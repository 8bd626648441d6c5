"""The setup script without a hub: static checks, crashes, project discovery and edits."""

import re
from pathlib import Path

import pytest

from hexhub.snippets import setup_script
from tests.end_to_end.support import hex_clients, rebar3
from tests.end_to_end.support.clean import Machine
from tests.support import setup_page
from tests.upgrade import releases

pytestmark = pytest.mark.release

URL, FORMER = "https://hexhub.platform.internal.example.com", "https://old.test"
SOURCES = Path(setup_script.__file__).parent
TEST_COMMANDS = """
command(["projects"], _, _) -> [print("~ts ~ts", [F, S]) || #{file := F, selector := S} <- projects()];
command(["edit" | Names], Dir, Options) ->
    Profile = #{organizations => [utf8(N) || N <- Names]}, % without a key, it requests no names
    Folders = choose_directories(Dir, Options),
    offer_selectors(Folders, file_contents(Folders), [], Dir, Profile, Options);
command(["added"], _, _) -> print("~ts", [describe_undo()]);
command(["nested"], Dir, _) -> describe_nested_projects(Dir);
command(["crash", Secret], _, _) -> hex_repositories(#{key => Secret});
"""
RELEASED_COMMAND = """
command(["edit"], Dir, Options) ->
    offer_selectors(projects(), [], Dir, #{key => nil, organizations => [<<"acme">>]}, Options);
"""
FIRST_COMMAND = 'command(["help"]'
EDIT, ASK = "escript ~/script edit acme --yes", "escript ~/script edit acme"
BLOCK = setup_script.render_file(setup_script.MIX_SELECTOR, URL)
COMMIT = "git add -A && git -c user.name=Mara -c user.email=mara@example.org commit -qm change"
CONVERT = f"git init -q && {COMMIT} && ({ASK} <<< y) && {COMMIT} && {ASK} <<< y"
REPOS = '{repos, [#{name => <<"hexpm:acme">>}]}'


@pytest.fixture(params=hex_clients.VERSIONS)
def machine(request, tmp_path):
    home = hex_clients.require(request.param).home
    path = f"{home / 'bin'}:{rebar3.path_with(request.param)}"
    machine = Machine(tmp_path, tmp_path / "shop", {"MIX_HOME": str(home), "PATH": path})
    machine.directory.mkdir()
    source = setup_script.render(URL, "", None, [FORMER])
    (tmp_path / "original").write_text(source)
    (tmp_path / "script").write_text(source.replace(FIRST_COMMAND, TEST_COMMANDS + FIRST_COMMAND))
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
    files = SOURCES.glob("*.exs")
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
UMBRELLA = {"mix.exs": project(', apps_path: "apps"'), "apps/a/mix.exs": CHILD}
PIN, SELECTS = f', hex: [api_url: "{URL}/api"]', 'hub_profile = "~/.hexhub/old.test/select.exs"'
DISCOVERY = {
    "empty": ({}, []),
    "both tools": (
        {"mix.exs": project(), "rebar.config": ""},
        ["mix.exs mix.exs", "rebar.config rebar.config.script"],
    ),
    "former umbrella": (
        {
            "mix.exs": project(', apps_path: "s"'),
            "config/config.exs": SELECTS,
            "s/a/mix.exs": CHILD,
            "s/b/mix.exs": project(),
        },
        ["mix.exs config/config.exs", "s/a/mix.exs config/config.exs", "s/b/mix.exs s/b/mix.exs"],
    ),
    "former computed path": (
        {
            "mix.exs": project(f'{PIN}, config_path: Path.join("etc", "a.exs")'),
            "etc/a.exs": SELECTS,
        },
        ["mix.exs etc/a.exs"],
    ),
    "commented path": (
        {"mix.exs": project("", '# config_path: "a.exs"'), "config/config.exs": SELECTS},
        ["mix.exs config/config.exs"],
    ),
    "both forms": (
        {"mix.exs": project(PIN) + BLOCK, "config/config.exs": SELECTS},
        ["mix.exs mix.exs"],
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


LATIN_1 = "%% -*- coding: latin-1 -*-\n"
EDITS = {
    "plain": ("mix.exs", project(), f"{project()}\n{BLOCK}"),
    "no final newline": ("mix.exs", project() + "# Zoë", f"# Zoë\n\n{BLOCK}"),
    "CRLF": ("mix.exs", project().replace("\n", "\r\n"), BLOCK.replace("\n", "\r\n")),
    "computed options": ("mix.exs", module("def project, do: Keyword.new(app: :shop)"), BLOCK),
    "functions": ("mix.exs", project(", aliases: [a: fn _ -> 1 end], b: ~r/a/"), BLOCK),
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
        f"{BLOCK}\n# Must be last.\nif false",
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
    "changing value": ("mix.exs", project(", built: System.os_time()"), BLOCK),
    "keyword list": ("config/config.exs", "[shop: [a: 1]]\n", f"{BLOCK}\n[shop: [a: 1]]\n"),
    "prod that exits": (
        "config/config.exs",
        "import Config\r\nif config_env() == :prod, do: System.halt(1)\r\n",
        "halt(1)\r\n\r\n# Select",
    ),
    "Latin-1": ("rebar.config.script", f'{LATIN_1}"Zo\udceb", CONFIG.', f"{LATIN_1}%% Select"),
    "empty hex term": ("rebar.config", "{hex, []}.", f"{{hex, [{REPOS}]}}."),
}


def neighbors(file):
    return {"mix.exs": UMBRELLA["mix.exs"]} if file.endswith(".exs") else {"rebar.config": ""}


@pytest.mark.parametrize("case", EDITS)
def test_the_script_edits_supported_project_files_automatically(machine, case):
    file, source, expected = EDITS[case]
    write(machine, neighbors(file) | {file: source})

    printed = machine.run(EDIT)

    assert expected in read(machine, file), printed
    assert "was not changed" not in printed


def test_the_block_has_at_most_18_formatted_lines(machine):
    write(machine, {"block.exs": BLOCK})
    machine.run("mix format --check-formatted block.exs")
    assert len(BLOCK.splitlines()) <= 18


def test_a_library_that_cannot_be_edited_is_reported_as_public(machine):
    write(machine, {"mix.exs": project(", package: Map.new(links: %{})")})
    printed = machine.run(EDIT)
    assert "publishes the package publicly" in printed
    assert "was not changed" not in printed


def test_a_ci_job_adds_only_required_lines(machine):
    write(machine, UMBRELLA | {"config/config.exs": "import Config\n"})
    machine.run(f"CI=true {EDIT}")
    write(machine, {"apps/b/mix.exs": CHILD, "libs/c/mix.exs": project()})
    machine.run(f"git init -q && CI=true {EDIT}")
    names = "mix.exs", "config/config.exs", "apps/a/mix.exs", "apps/b/mix.exs", "libs/c/mix.exs"
    assert [BLOCK in read(machine, name) for name in names] == [True, True, True, False, False]


MANUAL = {
    "project that fails": ("mix.exs", module('def project, do: raise("no")')),
    "nested hex term": ("rebar.config", "{profiles, [{a, [\n{hex, [b]}]}]}.\n{hex, [c]}.\n"),
}


@pytest.mark.parametrize("case", MANUAL)
def test_an_unsafe_edit_is_left_to_the_user_and_fails_the_setup(machine, case):
    file, source = MANUAL[case]
    write(machine, neighbors(file) | {file: source})

    output = machine.try_run(EDIT)

    assert (output.code, read(machine, file)) == (1, source), output.text
    assert f"Add the lines above to {file}" in output.text


def test_a_failed_edit_still_prints_the_git_command_for_the_other_projects(machine):
    file, source = MANUAL["project that fails"]
    write(machine, {f"a/{file}": project(), f"b/{file}": source, "c/rebar.config": ""})
    machine.run(f"git init -q && {COMMIT}")

    output = machine.try_run(EDIT)

    assert (output.code, "Add the lines above to b/mix.exs" in output.text) == (1, True)
    changed = machine.run("git status -s | cut -c4- | sort").split()
    assert {"a/mix.exs", "c/rebar.config.script"} <= {*changed}
    assert re.findall(r"git add (.*)", output.stdout) == [" ".join(changed)]


def test_an_umbrellas_configuration_that_fails_is_left_to_the_user(machine):
    write(machine, UMBRELLA | {"config/config.exs": 'raise "no"\n'})
    assert "config/config.exs was not changed" in machine.run(EDIT)
    assert all(BLOCK in read(machine, name) for name in UMBRELLA)


def test_an_unattended_setup_without_a_selector_names_both_options(machine):
    write(machine, {"rebar.config": ""})
    output = machine.try_run("CI=true escript ~/script edit acme")
    assert (output.code, re.findall(r"--\w+", output.stderr)) == (1, ["--yes", "--machine"])


@pytest.mark.parametrize("width", [80, 200])
def test_edits_pass_the_formatter_and_are_not_repeated(machine, width):
    machine.run(f"mix new . && sed -i 's/^\\[$/[line_length: {width},/' .formatter.exs")
    machine.run(f"mix format && {EDIT} && mix format --check-formatted")
    assert machine.run(EDIT).strip() == "This project selects the profile."


def add_former_lines(machine, release):
    source = setup_page.evaluate_in(release, f"setup_script.render({URL!r}, '')")
    script = source.replace(FIRST_COMMAND, RELEASED_COMMAND + FIRST_COMMAND)
    (machine.home / "released").write_text(script)
    machine.run("escript ~/released edit --yes")


PHOENIX = 'import Config\n\n# Must remain at the bottom.\nimport_config "#{config_env()}.exs"\n'


OWN_OPTIONS = 'hex: [http_timeout: 60],\naliases: [\n"deps.get": [\n"deps.get", "a"\n], a: ["loadconfig"]\n],\napp:'
LAYOUTS = {
    "new": "mix new .",
    "narrow": "mix new . && sed -i 's/^\\[$/[line_length: 80,/' .formatter.exs",
    "Phoenix": "mix new . && cp -r ~/config .",
    "own options": "mix new . && sed -i 's/ app:/ OWN/' mix.exs".replace(
        "OWN", OWN_OPTIONS.replace("\n", "\\n")
    ),
    "umbrella": "mix new . --umbrella && (cd apps && mix new a && mix new b)",
}
CONVERSIONS = [
    *((releases.V0_12_0, layout) for layout in LAYOUTS),
    *((release, "new") for release in (releases.V0_7_0, releases.V0_11_0)),
    (releases.V0_11_0, "own options"),
]


@pytest.mark.parametrize(
    ("release", "layout"), CONVERSIONS, ids=lambda each: releases.VERSIONS.get(each, each)
)
def test_a_converted_project_equals_a_new_one(machine, release, layout):
    write(machine, {"../config/config.exs": PHOENIX, "../config/dev.exs": "[]\n"})
    machine.run(f"{LAYOUTS[layout]} && mix format && cp -r . ~/new && (cd ~/new && {EDIT})")
    add_former_lines(machine, release)
    assert "api_url" in read(machine, "mix.exs")

    printed = machine.run(CONVERT)

    machine.run("diff -r -x .git -x _build ~/new . && mix format --check-formatted")
    assert "yourself" not in printed
    assert machine.run(ASK).strip() == "This project selects the profile."


def test_a_selector_of_0_6_0_with_a_former_host_name_is_converted(machine):
    pin, selector = setup_page.former_lines(releases.V0_6_0, FORMER)
    around = "import Config\n\n{}config :shop, a: 1\n"
    files = {
        "mix.exs": project(f", {pin} a: 1"),
        "config/config.exs": around.format(selector + "\n"),
    }
    write(machine, files)

    machine.run(CONVERT)

    assert read(machine, "config/config.exs") == around.format("")
    assert read(machine, "mix.exs") == f"{project(', a: 1')}\n{BLOCK}"


@pytest.mark.parametrize("option", ['a: [api_url: "https://a.test/api"]', 'a: ["b", "hexhub"]'])
def test_former_lines_that_cannot_be_removed_safely_all_remain(machine, option):
    write(machine, {"mix.exs": project(f", {option}")})
    add_former_lines(machine, releases.V0_12_0)

    printed = machine.run(CONVERT)

    assert re.search(r"Remove them yourself:\s+mix.exs:\d+.*config/config.exs:\d+", printed, re.S)
    assert machine.run("git status -s") == ""


def test_an_umbrella_retains_its_former_lines_until_every_block_is_committed(machine):
    machine.run(LAYOUTS["umbrella"])
    add_former_lines(machine, releases.V0_12_0)
    machine.run(f"git init -q && {COMMIT} && {ASK} <<< y")
    machine.run(COMMIT.replace("-A", "mix.exs apps/a"))

    assert "After the block in each mix.exs is committed" in machine.run(f"{ASK} <<< y")
    machine.run(f"cd apps/a && {ASK} <<< y")

    assert machine.run("git status -s") == " M apps/a/mix.exs\n M apps/b/mix.exs\n"


@pytest.mark.parametrize("is_former", [False, True])
@pytest.mark.parametrize("layout", ["new", "Phoenix", "umbrella"])
def test_removing_the_listed_lines_restores_a_project(machine, layout, is_former):
    write(machine, {"../config/config.exs": PHOENIX, "../config/dev.exs": "[]\n"})
    machine.run(f"{LAYOUTS[layout]} && echo '{{deps, []}}.' > rebar.config && cp -r . ~/before")
    if is_former:
        add_former_lines(machine, releases.V0_12_0)
    machine.run(EDIT)
    assert layout != "Phoenix" or read(machine, "config/config.exs").endswith(PHOENIX[13:])
    listing = re.compile(r"^  (\S+?):(\d*)", re.M)

    listed = listing.findall(machine.run("escript ~/script added"))
    moved = machine.try_run(f"sed -i s/hexhub.platform/new/g ~/script && {EDIT}")

    assert (moved.code, listing.findall(moved.text)) == (1, listed[:-1])  # without the organization
    for file, line in reversed(listed):
        machine.run(f"sed -i {line}d {file}" if line else f"rm {file}")
    machine.run("diff -rNB ~/before .")


def test_a_line_with_other_code_is_not_listed_as_a_whole(machine):
    pin = f'api_url: "{URL}/api",'
    write(machine, {"mix.exs": project(f", hex: [{pin} http_timeout: 60]") + BLOCK})
    assert f"only this part of line 3: {pin}" in machine.run("escript ~/script added")


def test_nested_projects_without_a_selector_are_named(machine):
    folders = (".", "nx", "libs/exla", "deps/jason", "apps/a", "former", "clones/other")
    write(machine, {f"{each}/mix.exs": project() for each in folders})
    write(machine, {"ready/mix.exs": project() + BLOCK, "former/config/config.exs": SELECTS})
    write(machine, {"clones/other/.git": ""})
    assert "directories: libs/exla, nx\n" in machine.run("escript ~/script nested")


def test_a_monorepos_root_names_its_projects_but_a_home_directory_does_not(machine):
    write(machine, {"libs/core/mix.exs": project()})
    assert "directories: libs/core\n" in machine.run("escript ~/script nested")
    assert machine.run('cp ~/script . && HOME="$PWD" escript script nested') == ""


def with_block(machine):
    return machine.run("grep -rl select.exs . | cut -c3- | sort || true").splitlines()


def test_a_repository_is_set_up_without_dependencies_fixtures_and_other_repositories(machine):
    skipped = (
        *("deps/a", "a/deps/b", "_build/a", "a/test/b", "fixtures/a", "a/test_fixtures/b"),
        *("a/priv/b", ".cache/a", "ignored/a", "module", "clone"),
    )
    included = "Zoë's app", "a", "services/deep/er/b"
    write(machine, {f"{each}/mix.exs": project() for each in (*skipped, *included)})
    write(machine, {f"all/{name}": text for name, text in UMBRELLA.items()})
    other = BLOCK.replace("select.exs", "select.script").replace("hexhub.platform", "other")
    write(machine, {".gitignore": "ignored\n", "erl/rebar.config": "", "other/mix.exs": other})
    machine.run(f"(cd module && git init -q && {COMMIT}) && git init -q && git add .")
    machine.run("git init -q clone && git rm -rq --cached clone")

    printed = machine.run("cp ~/script . && escript script edit acme --yes && rm script")

    listed = re.findall(r"(?m)^ +\d+  (.*)", printed)
    assert listed == ["Zoë's app", "a", "all", "erl", "services/deep/er/b"]
    expected = [f"{each}/mix.exs" for each in (*included, "all", "all/apps/a")]
    assert sorted(with_block(machine)) == sorted(expected)
    assert ("Created erl/rebar.config.script" in printed, printed.count("cond do")) == (True, 1)
    assert "Projects to set up" not in machine.run(EDIT)


@pytest.mark.parametrize(
    ("reply", "expected"),
    [("y", "a/ b/ ./"), ("n", "./"), ("", "./"), ("2", "b/ ./"), ("1, 3", "a/"), ("4\n3", "a/ ./")],
)
def test_the_user_can_omit_projects(machine, reply, expected):
    write(machine, {f"{each}/mix.exs": project() for each in ".ab"})
    machine.run(f"{ASK} <<< '{reply}\ny'")
    assert with_block(machine) == [f"{each}mix.exs".lstrip("./") for each in expected.split()]


def test_outside_a_repository_yes_does_not_accept_nested_projects(machine):
    write(machine, {f"{each}/mix.exs": project() for each in ".a"})
    machine.run(EDIT)
    assert with_block(machine) == ["mix.exs"]
