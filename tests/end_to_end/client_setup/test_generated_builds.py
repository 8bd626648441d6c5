"""Every step of the generated workflows and of a Phoenix image, in a project that has a selector."""

import itertools
import re
import shutil

import pytest

from hexhub.snippets import CATALOG, Target, profile_name, render
from tests.end_to_end.support import workflows
from tests.end_to_end.support.ci_claims import JOB
from tests.end_to_end.support.mix import write_project
from tests.end_to_end.support.setup_lab import fetched, running_lab
from tests.support import matrix, setup_page
from tests.support.issuer import issuing_beside
from tests.support.packages import mix_project, tarball
from tests.upgrade import releases

pytestmark = pytest.mark.subject("setup")

WORKFLOWS = [name for name, each in CATALOG.items() if re.search("workflows|gitlab", each.file)]
WORKFLOWS.remove("github-docs")  # it needs ExDoc, so the journeys run it
DEPS = '[{:ex_core, "~> 1.0", organization: "acme"}, {:ex_mirrored, "~> 1.0"}]'
FORMER = {"0.6.0": releases.V0_6_0, "0.12.0": releases.V0_12_0}
RUNS = itertools.count()


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    folder = tmp_path_factory.mktemp("lab")
    with running_lab(folder, "current", "true") as lab, issuing_beside() as lab.issuer:
        lab.issuer.claims = JOB
        lab.node.command("issuer", "add", "ci", lab.issuer.url, "--kind", "github")
        claim = "repository=acme/core"
        lab.node.command("publisher", "add", "acme/core", "--issuer", "ci", "--claim", claim)
        lab.key = lab.node.create_key("mara", "api", "repositories", name="ci")
        lab.fetch_key = lab.node.create_key("mara", "repositories", name="fetch")
        yield lab


def committed_project(lab, folder, version, deps, selector="current"):
    project, url = write_project(folder, "core", version, deps), lab.node.url
    if selector == "current":
        setup_page.commit_block(project, render("mix-selector", Target(url, "acme")))
    else:
        setup_page.commit_former_lines(project, FORMER[selector], url)
    return project


def run_job(lab, runner, text, source):
    job, variables = workflows.only_job(text), {}
    secrets = {"HUB_KEY": lab.fetch_key, "HUB_PUBLISH_KEY": lab.key}
    if "steps" not in job:
        scoped = secrets if "environment" in job else {"HUB_KEY": lab.fetch_key}
        variables = {
            name: lab.issuer.sign(token["aud"], jti=str(source), **JOB)
            for name, token in job.get("id_tokens", {}).items()
        } or scoped
    elif re.search("id-token: write|enable-openid-connect", text):
        variables["ACTIONS_ID_TOKEN_REQUEST_URL"] = f"{lab.issuer.url}/job-token?v=1"
        variables["ACTIONS_ID_TOKEN_REQUEST_TOKEN"] = "of this job"
    workflows.run_job(runner, job, source, secrets, variables)


def empty_machine(lab, name):
    machine = lab.machine(name)
    machine.run("rm -r ./*")
    return machine


@pytest.mark.parametrize(
    "selector", matrix.cases(["current", *FORMER], routine=["current", "0.6.0"])
)
@pytest.mark.parametrize("workflow", WORKFLOWS)
def test_a_workflow_passes_twice_with_its_cache(lab, tmp_path, workflow, selector):
    text = render(workflow, Target(lab.node.url, "acme"))
    profile = f"~/.hexhub/{profile_name(lab.node.url)}"
    if selector == "0.6.0":  # the reference's step for that selector
        text = text.replace("setup-beam@v1\n", 'setup-beam@v1\n        env: {HUB_PROFILE: "off"}\n')
    if workflow.startswith("gitlab"):  # it caches only paths in the project
        text = setup_page.with_options(text, "--dir .hub").replace(profile, "./.hub")
        profile = ".hub"
    for is_cached in (False, True):
        version = f"1.0.{next(RUNS)}"
        source = committed_project(lab, tmp_path / version, version, DEPS, selector)
        runner = empty_machine(lab, version)
        if is_cached:
            runner.run(f"mkdir -p {profile}/cache; cp -r {tmp_path}/packages {profile}")

        run_job(lab, runner, text, source)

        runner.run(f"cp -r {profile}/packages {tmp_path}")
        assert fetched(runner, "mix") == {"core": "acme", "mirrored": "upstream"}
        path = f"/api/repos/acme/packages/core/releases/{version}"
        status = lab.node.request("GET", path, key=lab.key).status
        assert status == (404 if workflow.endswith("fetch") else 200)


FETCH, COMPILE = "RUN mix deps.get --only $MIX_ENV\n", "RUN mix deps.compile\n"
INSTALL = "RUN mix local.hex --force && mix local.rebar --force\n"
PHOENIX = f"""\
{INSTALL}ENV MIX_ENV=prod
COPY mix.exs mix.lock ./
{FETCH}RUN mkdir config
COPY config/config.exs config/$MIX_ENV.exs config/
{COMPILE}COPY lib lib
RUN mix compile
COPY config/runtime.exs config/
RUN mix release
"""
"""The order of the build stage that `mix phx.gen.release --docker` generates."""


def build_release(lab, name, dockerfile, source):
    """Return the release's configuration, and the value that a dependency compiled in."""
    image, secret = empty_machine(lab, name), lab.folder / "hub_key"
    if INSTALL in dockerfile:  # the hub stands in for hex.pm
        image.environment["HEX_BUILDS_URL"] = lab.node.url
    secret.write_text(lab.key)
    copy = rf'RUN to="$PWD"; cd {source}; cp -r \1 "$to/\2"'
    for step in setup_page.docker_steps(re.sub(r"COPY (.*) (\S+)", copy, dockerfile), secret):
        image.run(step)
    release = "_build/prod/rel/core"
    assert not (image.directory / "deps/ex_mirrored").exists()
    return image.run(
        f"cat {release}/releases/*/sys.config; {release}/bin/core eval 'IO.puts(Tuned.value())'"
    )


def test_a_phoenix_image_has_the_same_configuration_as_without_the_hub(tmp_path):
    code = 'defmodule Tuned do @v Application.get_env(:tuned, :v); def value, do: "v=#{@v}" end'
    files = mix_project("tuned", "1.0.0") | {"lib/tuned.ex": code.encode()}
    package = tarball("tuned", "1.0.0", files, build_tools=["mix"])
    local = write_project(tmp_path, "tuned", "1.0.0")
    (local / "lib/tuned.ex").write_text(code)
    plain = write_project(tmp_path / "plain", "core", "1.0.0", f'[{{:tuned, path: "{local}"}}]')
    with running_lab(tmp_path, "current", "false", [package]) as lab:
        lab.open_page()
        deps = '[{:tuned, "~> 1.0"}, {:ex_mirrored, "~> 1.0", only: :dev}]'
        source = committed_project(lab, tmp_path / "source", "1.0.0", deps)
        imports = 'import Config\nimport_config "prod.exs"\n'
        (source / "config").mkdir()
        (source / "config/config.exs").write_text(imports)
        (source / "config/prod.exs").write_text("import Config\nconfig :tuned, v: 7\n")
        (source / "config/runtime.exs").write_text("import Config\n")
        shutil.copytree(source / "config", plain / "config")
        for project in (source, plain):
            (project / "mix.lock").write_text("%{}\n")
        edited = (
            PHOENIX.replace(INSTALL, "")
            .replace(FETCH, "")
            .replace(COMPILE, f"{lab.block('mix, Docker')}\n{COMPILE}")
        )

        with_hub = build_release(lab, "edited", edited, source)

        assert "v=7" in with_hub
        assert with_hub == build_release(lab, "stock", PHOENIX, plain)
