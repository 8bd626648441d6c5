"""Every mix setup on /setup works with each Hex client, lasts, and sends nothing private to hex.pm.

Each setup runs the displayed commands in an empty home directory, against three nodes behind the
generated HAProxy configuration. A proxy decrypts, records and refuses all outside requests.
"""

from __future__ import annotations

import re
import shutil
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass, field
from email.utils import parsedate_to_datetime
from hashlib import sha256
from pathlib import Path

import pytest
import yaml

from hexhub.formats.packages.tarball import read_metadata
from tests.deploy.generated_config import generated
from tests.end_to_end.support import balancers, hex_clients
from tests.end_to_end.support.blocking_proxy import blocking_proxy
from tests.end_to_end.support.ci_claims import JOB
from tests.end_to_end.support.clean import Machine
from tests.end_to_end.support.device_flow import shown_address
from tests.end_to_end.support.fake_time import Clock
from tests.end_to_end.support.mirror_settings import mirroring
from tests.end_to_end.support.mix import write_project
from tests.end_to_end.support.person import Person
from tests.ports import free_port
from tests.support import members, setup_page
from tests.support.issuer import issuing_beside
from tests.support.node import COMMAND_S, PASSWORD, RunningNode
from tests.support.packages import Requirement, mix_project, tarball
from tests.support.polling import until
from tests.support.processes import Started

pytestmark = pytest.mark.subject("setup")

LAPTOP, BY_HAND = "mix, Laptop: Run once", "mix, Laptop, Publish a package: Publish"
WORKLOAD = "mix, CI, GitHub.*workload identity"
TESTED_ELSEWHERE = (
    "One private repository|Transparent mirror|Renovate|mix, CI, .*with an API key"
    "|mix, CI, Application documentation"
)
"""By test_plain_setup.py, test_developer_guide.py, test_onboarding.py and the journeys, or only for the public repository."""


def library(name, **requirements):
    deps = ", ".join(
        f'{{:{each}, "~> 1.0"' + (', organization: "acme"}' if source == "acme" else "}")
        for each, source in requirements.items()
    )
    needs = {
        each: Requirement("~> 1.0", repository=source) for each, source in requirements.items()
    }
    return tarball(name, "1.0.0", mix_project(name, "1.0.0", f"[{deps}]"), requirements=needs)


MIRRORED, PUBLIC = library("soil"), library("moss", soil="hexpm")
VAULT, LEDGER = library("vault"), library("ledger", vault="acme", soil="hexpm")


def hexpm_lock():
    """The mix.lock that Hex wrote while `ledger` was in a hex.pm organization."""

    def needs(name, repository):
        return f'{{:{name}, "~> 1.0", [hex: :{name}, repo: "{repository}", optional: false]}}'

    def entry(name, data, repository, deps=""):
        inner, outer = read_metadata(data).inner_checksum.hex(), sha256(data).hexdigest()
        fields = f':hex, :{name}, "1.0.0", "{inner}", [:mix], [{deps}], "{repository}", "{outer}"'
        return f'  "{name}": {{{fields}}},\n'

    deps = f"{needs('soil', 'hexpm')}, {needs('vault', 'hexpm:acme')}"
    entries = (
        entry("ledger", LEDGER, "hexpm:acme", deps),
        entry("soil", MIRRORED, "hexpm"),
        entry("vault", VAULT, "hexpm:acme"),
    )
    return "%{\n" + "".join(entries) + "}\n"


@dataclass
class Lab:
    """A hub, a client, and the steps that the hub's setup pages display."""

    folder: Path
    client: hex_clients.HexClient
    stack: ExitStack
    closed: bool
    steps: dict[tuple[str, str], str] = field(default_factory=dict)
    used: set[tuple[str, str]] = field(default_factory=set)

    @property
    def repositories(self):
        """The repositories to set up. On a closed hub, an organization's setup has every step."""
        return ("acme",) if self.closed else ("acme", "hexpm")

    def start(self):
        stack, folder, port = self.stack, self.folder, free_port()
        self.url = f"http://127.0.0.1:{port}"
        self.clock = Clock(folder / "clock")
        # Reading the file for every call would take most of the test's time.
        del self.clock.settings["FAKETIME_NO_CACHE"]
        self.clock.settings["FAKETIME_CACHE_DURATION"] = "1"
        self.outside = stack.enter_context(blocking_proxy(folder))
        self.issuer = stack.enter_context(issuing_beside())
        self.issuer.claims = JOB
        (folder / "upstream").mkdir()
        upstream = RunningNode(folder / "upstream", {})
        stack.callback(upstream.stop)
        upstream.create_user("author")
        upstream.must_publish(MIRRORED, upstream.create_key("author", "api"))
        (folder / "upstream.pem").write_text(upstream.public_key())
        settings = mirroring(upstream.url, folder / "upstream.pem") | {
            "HEXHUB_URL": self.url,
            "HEXHUB_README_PICTURES": "false",
            "BEHIND_PROXY": "127.0.0.1",
            "ANONYMOUS_READ": str(not self.closed).lower(),
        }
        self.nodes = members.start(folder, 3, **settings, **self.clock.settings)
        stack.callback(self.nodes.stop)
        self.nodes.wait_until_healthy()
        servers = (f"--node=127.0.0.1:{node.port}" for node in self.nodes)
        self.balancer = stack.enter_context(
            balancers.running("haproxy", generated("haproxy", *servers), folder / "balancer", port)
        )
        self._fill(self.nodes.leader)

    def _fill(self, node):
        node.create_user("mara")
        node.create_organization("acme", admin="mara")
        self.publisher = node.create_key("mara", "api", "repositories")
        for data, repository in ((PUBLIC, None), (VAULT, "acme"), (LEDGER, "acme")):
            node.must_publish(data, self.publisher, repository)
        node.must_publish(library("open_core"), self.publisher)
        node.command("issuer", "add", "ci", self.issuer.url, "--kind", "github")
        for package in ("acme/core", "open_core"):
            node.command(
                "publisher", "add", package, "--issuer", "ci", "--claim", "repository=acme/core"
            )
        permissions = [{"domain": "repository", "resource": "acme"}]
        self.key = node.operator("POST", "/keys", name="ci", org="acme", permissions=permissions)[
            "secret"
        ]
        self.browser = Person(self.balancer)
        self.browser.sign_in("mara", PASSWORD)
        for repository in ("acme", "hexpm"):
            page = self.browser.get(f"/setup?repository={repository}").body.decode()
            for label, text in setup_page.blocks(page).items():
                self.steps[repository, label] = text

    def advance_clock(self, hours):
        """Move the hub's clock, and that of clients with `clock.settings`, past every token's end."""
        self.clock.set(f"+{hours}h")

        def has_advanced(node):
            date = parsedate_to_datetime(node.request("GET", "/health/live").headers["date"])
            return date.timestamp() - time.time() > hours * 3600 - 60

        running = [node for node in self.nodes if node.runs]
        until(lambda: all(map(has_advanced, running)), "the clocks have advanced")

    def step(self, repository, label):
        """The one displayed snippet whose label matches."""
        (found,) = [key for key in self.steps if key[0] == repository and re.match(label, key[1])]
        self.used.add(found)
        return self.steps[found]

    def machine(self, name, dependency, app="app", version="0.1.0"):
        """An empty home directory and a project."""
        project = write_project(self.folder / name, app, version, f"[{dependency}]")
        if "organization:" in dependency:
            (project / "mix.lock").write_text(hexpm_lock())
        variables = self.client.environment | self.outside.environment
        return Machine(self.folder / name / "home", project, variables)

    def run(self, machine, script, key=None):
        """Run a snippet, without the step that would replace the client under test."""
        script = setup_page.without_installation(script)
        return machine.run(re.sub(r"\bKEY\b", key or self.key, script))

    def sign_in(self, machine, script):
        """Run a snippet that signs in, and respond as the developer."""
        if "hex.user auth" in script and self.client.version < (2, 4):
            machine.run(f"{script} <<< $'mara\\n{PASSWORD}\\nlocal\\nlocal'")
            return
        with Started(
            ["bash", "-c", script],
            cwd=machine.directory,
            env=machine.environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        ) as process:
            consent = self.browser.get(shown_address(process))
            self.browser.submit(consent, "/oauth/device/authorize", decision="approve")
            printed, _ = process.communicate(timeout=COMMAND_S)
        assert process.returncode == 0, printed


@dataclass
class Build:
    """A configured machine, and the script that it runs for every build."""

    machine: Machine
    script: str
    packages: set[str]
    uses_key: bool = True
    disposable: bool = False
    """Whether each build starts with an empty home directory, so that no token can expire in it."""

    def fetch(self, lab):
        """Fetch with empty caches, because Hex hides errors behind cached entries."""
        home, project = self.machine.home, self.machine.directory
        for cache in (project / "deps", *home.rglob("packages")):
            shutil.rmtree(cache, ignore_errors=True)
        for registry in home.rglob("cache.*"):
            registry.unlink()
        printed = lab.run(self.machine, self.script)
        assert {each.name for each in (project / "deps").iterdir()} == self.packages, printed
        if "ledger" in self.packages:
            assert (project / "mix.lock").read_text() == hexpm_lock()


def parse_workflow(lab, text):
    """Return a CI workflow's commands, its runner's variables, and the audiences of its tokens."""
    workflow = yaml.safe_load(text)
    (job,) = workflow.get("jobs", workflow).values()
    step = job["steps"][-1] if "steps" in job else {"run": job["script"][0]}
    variables = {"CI": "true"}
    for name, value in step.get("env", {}).items():
        variables[name] = value.replace("${{ secrets.HUB_KEY }}", lab.key)
    if "script" in job and "id_tokens" not in job and "--public" not in text:
        variables["HUB_KEY"] = lab.key  # GitLab exports a stored variable to every job
    if "id-token: write" in text or "enable-openid-connect" in text:
        variables["ACTIONS_ID_TOKEN_REQUEST_URL"] = f"{lab.issuer.url}/job-token?v=1"
        variables["ACTIONS_ID_TOKEN_REQUEST_TOKEN"] = "of this job"
    audiences = {name: token["aud"] for name, token in job.get("id_tokens", {}).items()}
    return step["run"].strip(), variables, audiences


def distinct_workflows(lab, repository, labels):
    """Omit a workflow that runs the same commands with the same variables as an earlier one."""
    parsed = [parse_workflow(lab, lab.step(repository, label)) for label in labels]
    return [label for at, label in enumerate(labels) if parsed[at] not in parsed[:at]]


def workflow_script(lab, machine, text):
    """Return the commands of a CI workflow, and set the variables that its runner would set."""
    commands, variables, audiences = parse_workflow(lab, text)
    for name, audience in audiences.items():
        variables[name] = lab.issuer.sign(audience, jti=str(machine.home), **JOB)
    machine.environment |= variables
    return commands.replace("mix test", "")


def docker_script(lab, machine, text):
    """Translate a Dockerfile, and check that its layer keeps no key or token."""
    secret = lab.folder / f"{machine.home.parent.name}.secret"
    secret.write_text(lab.key)
    steps = " && ".join(f"({step})" for step in setup_page.docker_steps(text, secret))
    return f"{steps} && ! grep -rE '{lab.key}|access_token' --exclude=hexhub-setup ~"


def job_script(lab, machine, text):
    machine.environment["HUB_KEY"] = lab.key
    return text


def fetching_setups(lab):
    """Yield a function for each setup, which configures a machine and returns its build."""

    def ci(name, repository, label, dependency, packages, translate):
        def configure():
            machine, text = lab.machine(name, dependency), lab.step(repository, label)
            disposable = translate is not job_script
            return Build(machine, translate(lab, machine, text), packages, disposable=disposable)

        return configure

    def developer(name, repository, dependency, packages, *, hex_sign_in=False):
        def configure():
            machine = lab.machine(name, dependency)
            text = setup_page.with_options(lab.step(repository, LAPTOP), "--yes --no-install")
            if repository == "hexpm":
                machine.run(setup_page.with_options(text, "--public"))
            else:
                lab.sign_in(machine, text)
            if hex_sign_in:  # as the manual describes it for publishing
                lab.sign_in(machine, "mix hex.user auth")
            return Build(machine, "mix deps.get", packages, uses_key=not hex_sign_in)

        return configure

    def mirror():
        machine = lab.machine("mirror", '{:soil, "~> 1.0"}')
        # The mock upstream cannot sign with the key of hex.pm.
        machine.run(f"mix hex.repo set hexpm --public-key {lab.folder}/upstream.pem")
        return Build(machine, lab.step("hexpm", "Transparent mirror") + "\nmix deps.get", {"soil"})

    examples = {"acme": ("vault", {"vault"}), "hexpm": ("moss", {"moss", "soil"})}
    for repository in lab.repositories:
        package, packages = examples[repository]
        dependency = lab.step(repository, "mix, Laptop, Add a dep").replace("my_package", package)
        project = dependency, packages
        yield developer(f"{repository}-mix", repository, *project)
        labels = [f"mix, CI, {each}.*: Run the tests" for each in ("GitHub", "GitLab")]
        for number, label in enumerate(distinct_workflows(lab, repository, labels)):
            yield ci(f"{repository}-workflow{number}", repository, label, *project, workflow_script)
        if repository == "acme":
            dependency = lab.step("acme", "organization: Keep").replace("my_package", "ledger")
            project = dependency, {"ledger", "vault", "soil"}
            yield developer("sign-in", "acme", *project, hex_sign_in=True)
        yield ci(f"{repository}-ci", repository, "mix, CI: Run", *project, job_script)
        yield ci(f"{repository}-docker", repository, "mix, Docker:", *project, docker_script)
    if not lab.closed:
        yield mirror


def publishing_setups(lab):
    """Yield the repository, label and a new version for each displayed way to publish."""
    workflows = [f"mix, CI, {each}.*stored secret" for each in ("GitHub", "GitLab", "Forgejo")]
    for repository in lab.repositories:
        labels = [BY_HAND, *distinct_workflows(lab, repository, workflows)]
        for number, label in enumerate(labels if lab.closed else [*labels, WORKLOAD], 1):
            lab.step(repository, label)
            if label != WORKLOAD or lab.client.version >= (2, 6):
                yield repository, label, f"1.{number}.0"


def publish(lab, repository, label, version):
    """Publish a release with its documentation. A CI job first fetches a dependency."""
    text, app, dependency = lab.step(repository, label), "open_core", '{:moss, "~> 1.0"}'
    if repository == "acme":
        source = "organization" if label == WORKLOAD else "repo"
        app, dependency = "core", f'{{:vault, "~> 1.0", {source}: "acme"}}'
    machine = lab.machine(f"{app}-{version}", "" if label == BY_HAND else dependency, app, version)
    if label == BY_HAND:
        lab.run(machine, text, lab.publisher)
    else:
        lab.run(machine, workflow_script(lab, machine, text))
    path = f"/api/repos/{repository}/packages/{app}/releases/{version}"
    release = lab.balancer.request("GET", path, key=lab.publisher).json()
    assert release["has_docs"], label
    assert release["provenance"]["kind"] == ("key" if label == BY_HAND else "ci"), label
    if label == WORKLOAD:  # Hex exchanges the token itself, so the job only downloads the script
        (line,) = re.findall(r".*(?:curl|KEY).*", text)
        assert re.fullmatch(r" *curl -fsSO \S+/hexhub-setup", line)


def in_parallel(function, items):
    with ThreadPoolExecutor(2) as pool:
        return list(pool.map(function, items))


@pytest.mark.timeout(1800)  # it starts Erlang up to 200 times
@pytest.mark.parametrize("hub", ["open", "closed"])
@pytest.mark.parametrize("client", hex_clients.WITH_EXTRA)
def test_every_documented_setup(client, hub, tmp_path):
    with ExitStack() as stack:
        lab = Lab(tmp_path, hex_clients.require(client), stack, closed=hub == "closed")
        lab.start()

        builds = in_parallel(lambda configure: configure(), fetching_setups(lab))
        in_parallel(lambda build: build.fetch(lab), builds)
        in_parallel(lambda setup: publish(lab, *setup), publishing_setups(lab))
        displayed = {key for key, text in lab.steps.items() if re.search(r"\bmix [hd]", text)}
        unused = {key for key in displayed if key[0] in lab.repositories} - lab.used
        assert {key for key in unused if not re.match(TESTED_ELSEWHERE, key[1])} == set()
        assert lab.outside.possible_leaks() == []

        # Every token has expired, on the clocks of both the hub and the clients.
        lab.advance_clock(1)
        builds = [each for each in builds if not each.disposable]
        for build in builds:
            build.machine.environment |= lab.clock.settings
        in_parallel(lambda build: build.fetch(lab), builds)
        assert lab.outside.possible_leaks() == []

        # Builds with an API key continue without a quorum, and need new tokens again.
        survivor, *others = lab.nodes
        for node in others:
            node.stop()
        until(lambda: not survivor.state()["quorum"], "the quorum is lost")
        lab.advance_clock(2)
        in_parallel(lambda build: build.fetch(lab), [each for each in builds if each.uses_key])
        assert lab.outside.possible_leaks() == []
        assert not any("Traceback" in node.log_text() for node in lab.nodes)
