"""The real rebar3_hex publishes with the commands on /setup."""

import pytest

from tests.end_to_end.support import rebar3
from tests.end_to_end.support.setup_lab import running_lab
from tests.support import setup_page
from tests.support.packages import rebar3_project

pytestmark = pytest.mark.subject("setup")


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    packages = rebar3.plugin_packages()
    if not packages:
        pytest.skip("no distribution has rebar3_hex: set TEST_REBAR3_HEX")
    with running_lab(tmp_path_factory.mktemp("lab"), "current", "false", packages) as lab:
        yield lab


@pytest.mark.parametrize("repository", ["acme", "hexpm"])
def test_the_plugin_publishes_a_release_with_docs_and_retires_it(lab, repository):
    page = lab.browser.get(f"/setup?repository={repository}").body.decode()
    name, key = f"lib_{repository}", lab.node.create_key("mara", "api", name=f"to-{repository}")
    reader = lab.node.create_key("mara", "repositories", name=f"from-{repository}")
    laptop = lab.machine(repository)
    laptop.run("rm -r mix.exs lib src/*")
    for path, content in rebar3_project(name, "1.0.0").items():
        (laptop.directory / path).write_bytes(content)
    (laptop.directory / f"src/{name}.app.src").write_text(
        f'{{application, {name}, [{{description, "A test"}}, {{vsn, "1.0.0"}},'
        ' {licenses, ["MIT"]}, {links, []}, {applications, [kernel, stdlib]}]}.\n'
    )
    terms, publish = (
        setup_page.block(page, f"rebar3, Laptop, Publish a package: {step}")
        for step in ("Add", "Publish")
    )
    (laptop.directory / "rebar.config").write_text(terms + "\n")
    setup = setup_page.with_options(setup_page.block(page, "rebar3, Laptop: Run once"), "--yes")
    laptop.run(f"export HUB_KEY={reader}\n{setup_page.without_installation(setup)}")
    publish = publish.replace("=KEY", f"={key}")

    laptop.run(publish)
    retire = f"retire {name} 1.0.0 invalid --message broken"
    laptop.run(publish.replace("publish", retire).replace(" --yes", ""))

    path = f"/api/repos/{repository}/packages/{name}/releases/1.0.0"
    release = lab.node.request("GET", path, key=key).json()
    assert (release["has_docs"], release["retirement"]["message"]) == (True, "broken")
    assert not (laptop.directory / "rebar3.crashdump").exists()
