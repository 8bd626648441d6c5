"""A laptop that is in use, between two hubs and a stand-in for hex.pm that has the private names."""

import re
import shutil
import subprocess
import sys
from contextlib import ExitStack, contextmanager
from functools import cached_property
from pathlib import Path

from hexhub.http import negotiation
from tests.end_to_end.support import hex_clients, rebar3
from tests.end_to_end.support.clean import Machine
from tests.end_to_end.support.mirror_settings import mirroring
from tests.end_to_end.support.mix import write_project
from tests.end_to_end.support.person import Person
from tests.end_to_end.support.recording_network import Network, forward_to
from tests.end_to_end.support.setup_lab import fetched, packages
from tests.support import setup_page
from tests.support.node import COMMAND_S, PASSWORD, RunningNode
from tests.support.packages import rebar3_project, tarball
from tests.support.processes import Started
from tests.support.source_registry import PEM, Registry
from tests.upgrade import releases

HUB, SECOND, HEXPM = "hub.test", "second.test", ("hex.pm", "repo.hex.pm")
SAVED = f"escript ~/.hexhub/{HUB}/hexhub-setup"
PERSONAL = "personal-credential"
STRAY = {
    "HEX_API_KEY": PERSONAL,
    "HEX_API_URL": "https://hex.pm/api",
    "HEX_REPOS_KEY": PERSONAL,
    "HEX_TRUSTED_MIRROR": "https://repo.hex.pm",
    "HEX_CDN": "https://repo.hex.pm",
}
MIX_SELECTOR = "mix, Laptop, Select the hub in a project: Select"
PUBLISH = "mix hex.publish package --organization acme --yes"
DEPS = '{:ex_core, "~> 1.0", organization: "acme"}, {:ex_open, "~> 1.0"}'
EDITOR = """elixir -e 'Mix.start(); Mix.Local.append_archives(); {}
Mix.Project.in_project(:shop, ".", fn _ -> Enum.each(~w(deps.get loadconfig), &Mix.Task.run/1) end)'"""
COMMIT = "git -c user.name=Mara -c user.email=mara@example.org commit -qm change"
FETCH = {"mix": "mix deps.get", "rebar3": "rebar3 get-deps"}


def plugin(name):
    source = f'-module({name}). -export([init/1]). init(S) -> io:format("{name} ran~n"), {{ok, S}}.'
    files = rebar3_project(name, "1.0.0") | {f"src/{name}.erl": source.encode()}
    return tarball(name, "1.0.0", files)


def hexpm_registry():
    public = Registry("hexpm")
    native = rebar3_project("native", "1.0.0") | {"rebar.config": b"{plugins, [builder]}.\n"}
    for body in (*packages("open", "hex.pm"), plugin("global_tool"), plugin("builder")):
        public.add(body)
    public.add(tarball("native", "1.0.0", native, build_tools=["rebar3"]))
    return public.build()


def add_namesakes(public):
    """After the private packages, because a hub refuses a name that its upstream already has."""
    organization = Registry("acme", "/repos/acme")
    for body in packages("core", "namesake"):
        public.add(body)
        organization.add(body)
    public.build().files |= organization.build().files


class World:
    def __init__(self, stack, folder, version):
        self.version, self.registry = version, hexpm_registry()
        self._folder = folder
        (folder / "hexpm.pem").write_bytes(PEM)
        settings = mirroring(stack.enter_context(self.registry.serve()), folder / "hexpm.pem")
        self.hubs, self.secrets = {}, {HUB: set(), SECOND: set()}
        for host, anonymous_read in ((HUB, "false"), (SECOND, "true")):
            (folder / host).mkdir()
            own = {"HEXHUB_URL": f"https://{host}", "ANONYMOUS_READ": anonymous_read}
            self.hubs[host] = node = RunningNode(folder / host, settings | own)
            stack.callback(node.stop)
            node.create_user("mara")
            node.create_organization("acme", admin="mara")
            for body in packages("core", host):
                node.must_publish(body, self.key(host, "api"), "acme")
        add_namesakes(self.registry)
        servers = {host: forward_to(node) for host, node in self.hubs.items()}
        servers["new.test"] = self._renamed_hub
        network = Network(folder, servers | dict.fromkeys(HEXPM, self._hexpm))
        self.network = stack.enter_context(network.serve())
        self.browser = Person(self.hubs[HUB])
        self.browser.sign_in("mara", PASSWORD)
        self.page = self.read_setup_pages()

    @cached_property
    def prepared_laptop(self):
        """A laptop on which the setup ran in the work project."""
        laptop = Laptop(self, self._folder / "prepared")
        laptop.set_up()
        return laptop

    @contextmanager
    def restarted(self, **settings):
        """Run the first hub with other settings."""
        node, page = self.hubs[HUB], self.page
        original = node.environment
        try:
            node.environment = original | settings
            node.stop()
            node.restart()
            self.page = self.read_setup_pages()
            yield
        finally:
            node.environment, self.page = original, page
            node.stop()
            node.restart()

    def _renamed_hub(self, request):
        request.host = HUB  # for the check of credentials; the Host header is unchanged
        return self.network.servers[HUB](request)

    def _hexpm(self, request):
        if request.host == "repo.hex.pm":
            status, _, body = self.registry.respond(request.path.partition("?")[0], None)
            return status, {"etag": f'"{hash(body)}"'}, body
        token = {"access_token": PERSONAL, "token_type": "bearer", "expires_in": 1800}
        token["refresh_token"] = PERSONAL
        status = 200 if request.path.endswith("/oauth/token") else 404
        headers = {"content-type": "application/vnd.hex+erlang"}
        return status, headers, negotiation.encode(token, negotiation.ERLANG)

    def key(self, host=HUB, permission="repository:acme", *more):
        secret = self.hubs[host].create_key("mara", permission, *more)
        self.secrets[host].add(secret)
        return secret

    def accepts(self, key):
        return self.hubs[HUB].request("GET", "/repos/acme/names", key=key).status == 200

    def read_setup_pages(self):
        return "".join(self.browser.get(path).body.decode() for path in ("/setup", "/setup/plain"))

    def block(self, label, host=HUB):
        text = setup_page.without_installation(setup_page.block(self.page, label))
        return text.replace(HUB, host)

    @property
    def tools_of_old_setups(self):
        """From 3.28.1, rebar3 rejects the hub's key until the user repeats the setup."""
        return ["mix"] if rebar3.has_root_keys(self.version) else list(FETCH)

    def released_script(self, release):
        values = f"https://{HUB}", self.hubs[HUB].public_key()
        return setup_page.evaluate_in(release, f"setup_script.render(*{values!r})")

    def block_of_0_5_0(self, name, host=HUB):
        node = self.hubs[host]
        values = (f"https://{host}", "acme", node.fingerprint(), node.public_key(), False)
        target = f"Target(*{values!r}, {self.key(host)!r})"
        code = f"from hexhub.snippets import Target, render; print(render({name!r}, {target}))"
        folder = releases.check_out(releases.V0_5_0)
        text = subprocess.check_output([sys.executable, "-c", code], cwd=folder, text=True)
        return setup_page.without_installation(text)


@contextmanager
def running_world(folder, version):
    with ExitStack() as stack:
        world = World(stack, folder, version)
        yield world
        assert not any("Traceback" in node.log_text() for node in world.hubs.values())


class Laptop(Machine):
    """Every command fails the test if it sends a hub's credential to another host."""

    def __init__(self, world, folder):
        self.world, self.requests = world, []
        client, authority = hex_clients.require(world.version), str(world.network.authority)
        path = f"{client.home / 'bin'}:{rebar3.path_with(world.version)}"
        variables = {"MIX_HOME": str(client.home), "PATH": path, **STRAY}
        variables |= {"MIX_REBAR3": shutil.which("rebar3", path=path)}
        variables |= dict.fromkeys(("https_proxy", "HTTPS_PROXY"), world.network.proxy)
        variables |= dict.fromkeys(("HEX_CACERTS_PATH", "CURL_CA_BUNDLE"), authority)
        super().__init__(folder / "Zoë O'Neil", folder, variables)
        self.profile = self.home / ".hexhub" / HUB
        secret, pem = f'<<"{PERSONAL}">>', f'<<"{PEM.decode()}">>'
        token = (
            f"#{{access_token => {secret}, refresh_token => {secret}, expires_at => 4102444800}}"
        )
        self.write(
            ".hex/hex.config",
            f"{{api_key, {secret}}}.\n{{'$oauth_token', {token}}}.\n{{'$repos', #{{"
            f'<<"hexpm">> => #{{public_key => {pem}}}, <<"hexpm:acme">> => #{{auth_key => {secret}}}'
            "}}.\n",
        )
        entry = f"#{{repo_key => {secret}, api_key => {secret}}}"
        self.write(
            ".config/rebar3/hex.config",
            f'#{{<<"hexpm">> => {entry}, <<"hexpm:acme">> => {entry}}}.\n',
        )
        self.write(
            ".config/rebar3/rebar.config",
            f'{{plugins, [global_tool]}}.\n{{ssl_cacerts_path, "{authority}"}}.\n'
            f'{{hex, [{{repos, [#{{name => <<"hexpm">>, repo_root_keys => undefined,'
            f" repo_public_key => {pem}}}]}}]}}.\n",
        )
        self.add_project("open_source", "", "")
        self.add_project("client", '{:ex_core, "~> 1.0", organization: "acme"},', "erl_core,")
        self.add_project("work", '{:ex_core, "~> 1.0", repo: "acme"},', "erl_core,")

    def write(self, name, text):
        (self.home / name).parent.mkdir(parents=True, exist_ok=True)
        (self.home / name).write_text(text)

    def add_project(self, name, mix, erlang):
        self.directory = write_project(self.home, name, "1.0.0", f'[{mix} {{:ex_open, "~> 1.0"}}]')
        self.write(f"{name}/rebar.config", f"{{deps, [{erlang} erl_open]}}.\n")

    def check_out(self, name, deps, options=None):
        """Enter a mix project in which a teammate has committed the selector, or else `options`."""
        self.directory = write_project(self.home, name, "1.0.0", f"[{deps}]")
        if options is None:
            setup_page.commit_block(self.directory, self.world.block(MIX_SELECTOR))
        else:
            setup_page.commit_options(self.directory, options)

    def without_stray_variables(self):
        for name in STRAY:
            del self.environment[name]
        return self

    def expire_sign_in(self):
        """Also remove the API key, which Hex would prefer."""
        self.run("sed -i '1d; s/4102444800/1000/' ~/.hex/hex.config")

    def enter(self, project):
        self.directory = self.home / project
        return self

    def personal_files(self):
        files = [self.home / ".hex/hex.config", *self.home.glob(".config/rebar3/*")]
        return {file: file.read_bytes() for file in files}

    def all_files(self):
        files = (each for each in self.home.rglob("*") if each != self.directory / "hexhub-setup")
        return {file: file.is_file() and file.read_bytes() for file in files}

    def stored_key(self):
        return re.search(r'\bkey =>\s*<<"(\w+)">>', (self.profile / "profile.config").read_text())[
            1
        ]

    def try_run(self, script):
        self.world.network.requests.clear()
        output = super().try_run(script)
        self.requests = list(self.world.network.requests)
        for host, secrets in self.world.secrets.items():
            others = [each for each in self.requests if each.host != host]
            leaks = [each for each in others if any(map(each.contains, secrets))]
            assert not leaks, (script, leaks)
            assert not any(secret in output.text for secret in secrets)
        return output

    @property
    def contacted(self):
        return {each.host for each in self.requests}

    def set_up(self, host=HUB, key=None):
        """Run the displayed command in the current project, and accept the offered lines."""
        block = self.world.block("mix, Laptop: Run once", host)
        return self.run(f"export HUB_KEY={key or self.world.key(host)}\n({block}) <<< y")

    def copy_profile(self, *projects):
        """Copy the result of a setup, for a test whose subject is a later command."""
        source = self.world.prepared_laptop.home
        for name in (".hexhub", *projects):
            shutil.copytree(source / name, self.home / name, dirs_exist_ok=True)
        for file in filter(Path.is_file, self.profile.rglob("*")):
            file.write_bytes(
                file.read_bytes().replace(bytes(source.parent), bytes(self.home.parent))
            )

    def sign_in(self, script, decision="approve"):
        """Run a command that waits for the browser, and return its exit code and output."""
        pipes = {
            "stdin": subprocess.DEVNULL,
            "stdout": subprocess.PIPE,
            "stderr": subprocess.STDOUT,
        }
        command, browser = ["bash", "-c", script], self.world.browser
        with Started(
            command, cwd=self.directory, env=self.environment, text=True, **pipes
        ) as process:
            url = next(
                word for line in process.stdout for word in line.split() if "user_code=" in word
            )
            consent = browser.get(url)
            browser.submit(consent, "/oauth/device/authorize", decision=decision)
            printed, _ = process.communicate(timeout=COMMAND_S)
        return process.returncode, printed

    def fetch(self, tool, prefix=""):
        """Fetch without a lock file or cached packages, and return the output and the origins."""
        homes = "~/.hex ~/.hexhub/* ~/.cache/rebar3 ~/.hexhub/*/cache"
        clear = f'for home in {homes}; do rm -rf "$home"/{{packages,cache.*,hex}}; done'
        output = self.try_run(f"rm -rf deps _build *.lock; {clear}\n{prefix}\n{FETCH[tool]}")
        return output, fetched(self, tool)

    def assert_uses(self, host, prefix="", tools=FETCH):
        for tool in tools:
            output, origins = self.fetch(tool, prefix)
            assert origins == {"core": host, "open": "hex.pm"}, output.text
            assert self.contacted == {host}, self.requests
            assert not any(each.contains(PERSONAL) for each in self.requests), self.requests

    def assert_stops(self, tools=FETCH):
        for tool in tools:
            output, origins = self.fetch(tool)
            assert (output.code, origins, self.requests) == (1, {}, []), output.text
            assert f"https://{HUB}/setup" in output.text

    def assert_fetches(self, script):
        """The script fetches `DEPS` with mix, and only from the hub."""
        self.run(f"rm -rf deps mix.lock\n{script}")
        assert fetched(self, "mix") == {"core": HUB, "open": "hex.pm"}
        assert self.contacted == {HUB}
        assert not any(each.contains(PERSONAL) for each in self.requests)

    def assert_stopped(self, script, message=f"https://{HUB}/setup"):
        output = self.try_run(script)
        assert (output.code, self.requests) == (1, []), output.text
        assert message in output.text

    def assert_open_source_builds_without_the_hub(self):
        previous = self.directory
        with self.world.network.replaced(HUB):
            for tool in FETCH:
                output, origins = self.enter("open_source").fetch(tool)
                assert origins == {"open": "hex.pm"}, output.text
                assert self.contacted <= set(HEXPM)
                assert tool == "mix" or "global_tool ran" in output.text
                self.run(f"{tool} compile")
        self.directory = previous

    def interruptions(self, arguments):
        """Run the script repeatedly, and stop it after one more change to a file each time."""
        source = self.run(f"curl -fsS https://{HUB}/hexhub-setup")
        stop = (
            'put(n, [x | [x || is_list(get(n)), _ <- get(n)]]), os:getenv("STOP") /= '
            "integer_to_list(length(get(n))) orelse halt(9)"
        )
        change = r"file:(rename\(Temporary, File|del_dir_r\(File)\)"
        source, count = re.subn(change, rf"begin {stop}, \g<0> end", source)
        assert count == 2
        (self.home.parent / "interrupted").write_text(source)
        backup = self.home.with_name("backup")
        shutil.rmtree(backup, ignore_errors=True)
        shutil.copytree(self.home, backup, symlinks=True)
        for number in range(1, 100):
            output = self.try_run(f"STOP={number} escript ~/../interrupted {arguments}")
            if output.code != 9:
                assert (output.code, number > 2) == (0, True), output.text
                return
            yield number
            shutil.rmtree(self.home)
            shutil.copytree(backup, self.home, symlinks=True)
