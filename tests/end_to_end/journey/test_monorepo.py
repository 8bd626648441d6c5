"""A team follows the manual with two libraries and an application in one repository."""

import re
import shlex

import pytest

from tests.end_to_end.journey import projects, steps, unexpected_warnings
from tests.end_to_end.journey.umbrella import recipe
from tests.end_to_end.support import workflows
from tests.end_to_end.support.setup_lab import replace_in
from tests.support.packages import tarball

pytestmark = pytest.mark.timeout(900)
MONOREPO = "release-jobs.md", "Publish libraries from a monorepo"
DOCS = "application-docs.md"
COMMIT = "git -c user.name=Nora -c user.email=nora@example.org commit -qm change"


def project(folder, deps, answer, package=""):
    name = folder.rpartition("/")[2]
    module = name.title()
    # ExDoc comes from ERL_LIBS instead of a dependency.
    options = f'app: :{name}, version: "1.0.0", prune_code_paths: false, deps: [{deps}]'
    if package:
        options += f', description: "A library", {package.strip().removesuffix(",")}'
    source = (
        f"defmodule {module}.MixProject do\nuse Mix.Project\ndef project, do: [{options}]\nend\n"
    )
    code = f'defmodule {module} do\n@moduledoc "About"\ndef answer, do: {answer}\nend\n'
    prefix = "" if folder == "shop" else f"{folder}/"
    return {f"{prefix}mix.exs": source, f"{prefix}lib/{name}.ex": code}


def sources(hub):
    (sibling,) = recipe(hub, *MONOREPO, "elixir")
    (package,) = recipe(hub, "publishing.md", "Publish a package", "elixir")
    test = 'defmodule ShopTest do\nuse ExUnit.Case\ntest "a", do: assert(Shop.answer() =~ "money")\nend'
    return (
        project("libs/core", '{:money, "~> 1.0"}', "Money.answer()", package)
        | project("libs/web", sibling.strip(), "Core.answer()", package),
        project("shop", '{:web, "~> 1.0", repo: "acme"}', "Web.answer()")
        | {"test/test_helper.exs": "ExUnit.start()\n", "test/shop_test.exs": test},
    )


def commit_as_printed(laptop, printed, *folders):
    command = printed.strip().splitlines()[-1]
    assert command.split() == ["git", "add", *(f"{each}mix.exs" for each in folders)]
    for folder in folders:
        laptop.run(f"cd ./{folder} && mix deps.get && git add mix.lock")
    laptop.run(f"{command} && {COMMIT}")


def create_key(hub, *section):
    (command,) = [each for each in recipe(hub, *section) if "key create" in each]
    return hub.run(shlex.join(shlex.split(command)[1:]))


def release_job(hub):
    (text,) = recipe(hub, "release-jobs.md", "Publish a tag with an API key", "yaml")
    job, (fetch, publish) = workflows.only_job(text), recipe(hub, *MONOREPO)
    first, second = job["steps"][-2:]
    first["run"] = "\n".join([*first["run"].splitlines()[:-2], fetch])
    second["run"] = publish
    return job


@pytest.mark.parametrize("hub", ["haproxy"], indirect=True)
def test_all_four_ci_recipes_work_in_one_repository(hub, admin, window):
    developer, ex_doc = window(), projects.require_ex_doc()
    steps.accept_invitation(developer, steps.invite(admin, "nora"), "nora")
    libraries, application = sources(hub)
    laptop = hub.machine("laptop", **ex_doc)
    root = laptop.directory
    projects.write(root, libraries | {".gitignore": "deps\n_build\n"})
    laptop.run(f"git init -q -b main && git add . && {COMMIT}")
    commit_as_printed(laptop, steps.set_up_laptop(developer, laptop), "libs/core/", "libs/web/")
    secrets = {
        "HUB_KEY": steps.create_ci_key(admin),
        "HUB_PUBLISH_KEY": hub.run("key create release --org acme --preset publish-only"),
        "HUB_LOCK_KEY": create_key(hub, "vulnerability-gate.md", "Upload a lock file"),
    }

    def run(name, job):
        runner = hub.machine(name, **ex_doc)
        clone = runner.home.parent / "clone"
        runner.run(f"git clone -q {root} {clone}")
        workflows.run_job(runner, job, clone, secrets)
        return runner

    for attempt in ("release", "retry"):
        run(attempt, release_job(hub))
    for library in ("core", "web"):
        path = f"/repos/acme/docs/{library}-1.0.0.tar.gz"
        assert hub.node.request("GET", path, key=secrets["HUB_KEY"]).status == 200

    projects.write(root, application)
    laptop.run(f"git add . && {COMMIT}")
    setup = steps.copy_from_setup(developer, "mix, Laptop: Run once")
    commit_as_printed(laptop, laptop.run(f"({setup}) <<< y"), "")
    assert "no selector" not in laptop.run("escript ~/.hexhub/*/hexhub-setup status")
    colleague = hub.machine("colleague")
    colleague.run(f"git clone -q {root} .")
    assert f"{hub.url}/setup" in colleague.try_run("mix deps.get").text
    steps.set_up_laptop(admin, colleague)
    colleague.run('mix deps.get && mix test && test -z "$(git status -s)"')

    (placeholder,) = recipe(hub, DOCS, "Create the placeholder release")
    publish_key = f"={secrets['HUB_PUBLISH_KEY']}"
    laptop.run("mkdir ~/empty && cd ~/empty\n" + placeholder.replace("=KEY", publish_key))
    secrets["HUB_DOCS_KEY"] = create_key(hub, DOCS, "Upload on every merge")
    (tests,) = recipe(hub, "clients.md", "Run tests in GitHub Actions", "yaml")
    (upload,) = [
        each
        for each in recipe(hub, "vulnerability-gate.md", "Upload a lock file")
        if "curl" in each
    ]
    job = workflows.only_job(tests)
    job["steps"].append({"run": upload, "env": {"HUB_LOCK_KEY": "${{ secrets.HUB_LOCK_KEY }}"}})
    runner = run("tests", job)
    (docs,) = recipe(hub, DOCS, "Upload on every merge", "yaml")
    run("docs", workflows.only_job(docs))

    assert "money" in admin.goto("/orgs/acme/projects/shop").text()
    assert admin.goto("/repos/acme/docs/acme_shop/Shop.html").ok
    assert unexpected_warnings.find(hub) == []
    assert re.findall(r"secrets\.(\w+)", tests) == ["HUB_KEY"]
    replace_in(runner.directory / "libs/core/mix.exs", '"1.0.0"', '"1.0.1"')
    refused = runner.try_run("cd libs/core && mix deps.get && mix hex.publish package --yes")
    assert refused.code != 0, refused.text
    body = tarball("core", "1.0.1", {"mix.exs": b""})
    assert hub.node.request(
        "POST", "/api/repos/acme/publish", key=secrets["HUB_KEY"], body=body
    ).status in (401, 403)
