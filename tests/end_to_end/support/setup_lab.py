"""A hub, its origins and client projects for the setup tests."""

from contextlib import ExitStack, contextmanager

from hexhub.formats.crypto import signing_key
from tests.end_to_end.support import hex_clients, rebar3
from tests.end_to_end.support.blocking_proxy import blocking_proxy
from tests.end_to_end.support.clean import Builds, Machine
from tests.end_to_end.support.mirror_settings import mirroring
from tests.end_to_end.support.mix import write_project
from tests.end_to_end.support.person import Person
from tests.support import setup_page
from tests.support.node import PASSWORD, RunningNode
from tests.support.packages import mix_project, rebar3_project, tarball
from tests.support.source_registry import PEM, Registry

ORIGINS = {
    "mirrored": "upstream",
    "hosted": "hexpm",
    "core": "acme",
    "forked": "acme",
    "tools": "zeta",
    "pro": "oban",
}
"""The repository that each dependency must come from. The upstream also has `forked`."""
LANGUAGES = {"ex": mix_project, "erl": rebar3_project}


def packages(name, origin):
    """An Elixir and an Erlang package, with a file that names their repository."""
    for prefix, project in LANGUAGES.items():
        files = project(f"{prefix}_{name}", "1.0.0") | {"ORIGIN": origin.encode()}
        yield tarball(f"{prefix}_{name}", "1.0.0", files)


def selector(*organizations):
    entries = ", ".join(f'#{{name => <<"hexpm:{each}">>}}' for each in organizations)
    return f"{{hex, [{{repos, [{entries}]}}]}}.\n"


class Lab:
    """A hub with an upstream, two organizations and a vendor, and a member who reads /setup."""

    def __init__(self, stack, folder, version, anonymous_read, extra_packages=(), **own):
        self.folder, self.version = folder, version
        self.hex = hex_clients.require(version)
        self.builds = Builds(hex_home=self.hex.home)
        self.outside = stack.enter_context(blocking_proxy(folder))
        upstream, vendor = Registry("hexpm"), Registry("oban", key=signing_key.generate())
        for name in ("mirrored", "forked", "blocked"):
            for body in packages(name, "upstream"):
                upstream.add(body)
        for body in extra_packages:
            upstream.add(body)
        for body in packages("pro", "oban"):
            vendor.add(body)
        upstream.files |= self.builds.files
        (folder / "upstream.pem").write_bytes(PEM)
        settings = mirroring(stack.enter_context(upstream.build().serve()), folder / "upstream.pem")
        self.settings = settings | {"ANONYMOUS_READ": anonymous_read} | own
        self.node = node = RunningNode(folder, self.settings)
        stack.callback(node.stop)
        node.create_user("mara")
        publisher = node.create_key("mara", "api")
        for name in ("acme", "zeta"):
            node.create_organization(name, admin="mara")
        for prefix in LANGUAGES:
            node.command("package", "allow", f"acme/{prefix}_forked", "--wins", "own")
            node.command("rules", "deny", f"{prefix}_blocked")
        for name, origin in ORIGINS.items():
            for body in packages(name, origin) if origin in ("hexpm", "acme", "zeta") else ():
                node.must_publish(body, publisher, None if origin == "hexpm" else origin)
        for prefix in LANGUAGES:  # only now, or the hub refuses the original's version
            node.command("package", "allow", f"acme/{prefix}_forked", "--wins", "upstream")
        url = stack.enter_context(vendor.build().serve())
        node.command(
            "upstream", "add", "oban", url, "--org", "zeta", "--fingerprint", vendor.fingerprint
        )
        self.browser = Person(node)
        self.browser.sign_in("mara", PASSWORD)

    def open_page(self):
        """Generate a key on the page, as a new member does."""
        self.page = self.browser.submit(self.browser.get("/setup"), "/setup/key").body.decode()
        self.key = self.block("New API key")

    def block(self, label):
        """The displayed commands, for a user who accepts the offered lines."""
        text = setup_page.block(self.page, label)
        return f"(\n{text}\n) <<< y" if "Laptop: Run once" in label else text

    def doctor(self):
        """The command that runs the diagnostic script."""
        (self.folder / "doctor.sh").write_text(self.node.command("doctor", "client") + "\n")
        return f"sh {self.folder}/doctor.sh"

    def machine(self, name, mix=(), erlang=(), gleam=""):
        """An empty home, and one project for all tools, with `ORIGINS` and these dependencies."""
        entries = [
            f'{{:ex_{each}, "~> 1.0", repo: "{origin.replace("upstream", "hexpm")}"}}'
            for each, origin in ORIGINS.items()
        ]
        deps = f"[{', '.join([*entries, *mix])}]"
        project = write_project(self.folder / name, "shop", "1.0.0", deps)
        (project / "src").mkdir()
        (project / "src/shop.app.src").write_text('{application,shop,[{vsn,"1.0.0"}]}.\n')
        deps = ", ".join([*(f"erl_{each}" for each in ORIGINS), *erlang])
        (project / "rebar.config").write_text(f"{{deps, [{deps}]}}.\n{selector('acme', 'zeta')}")
        toml = f'name = "shop"\nversion = "1.0.0"\n[dependencies]\n{gleam}\n'
        (project / "gleam.toml").write_text(toml)
        path = f"{self.hex.home / 'bin'}:{rebar3.path_with(self.version)}"
        temporary = self.folder / name / "tmp"  # an image's layer includes it
        temporary.mkdir()
        variables = self.outside.environment | {"PATH": path, "TMPDIR": str(temporary)}
        machine = Machine(self.folder / name / "home", project, variables)
        if machine.verifies_build_lists():
            (machine.home / "builds.pem").write_bytes(self.builds.public_key)
            machine.run("mix local.public_keys --force ~/builds.pem")
        return machine


@contextmanager
def running_lab(*arguments, **settings):
    with ExitStack() as stack:
        lab = Lab(stack, *arguments, **settings)
        yield lab
        assert lab.outside.requests == []
        assert "Traceback" not in lab.node.log_text()


def fetched(machine, tool):
    pattern = "deps/ex_*/ORIGIN" if tool == "mix" else "_build/default/lib/erl_*/ORIGIN"
    files = machine.directory.glob(pattern)
    return {file.parent.name.partition("_")[2]: file.read_text() for file in files}


def replace_in(file, old, new):
    assert old in file.read_text()
    file.write_text(file.read_text().replace(old, new))


def assert_builds(machine, tool, prefix):
    """Compile without the key, in a new shell."""
    if tool == "Gleam":
        machine.run("gleam check && test -d build/packages/glee -a -d build/packages/my_package")
    else:
        machine.run(f"{prefix} && {tool} compile")
        assert fetched(machine, tool) == ORIGINS
