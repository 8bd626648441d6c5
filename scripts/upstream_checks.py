"""The checks of check_upstream.py. Each returns its result, or raises StepFailed."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from dataclasses import dataclass
from functools import cached_property, partial
from typing import Any

from hexhub.snippets import Target, recipes, render
from scripts.temporary_clients import Machine
from scripts.temporary_hub import StepFailed, TemporaryHub

PACKAGE = "telemetry"
"""An Erlang package without dependencies, which both clients can fetch."""
PLUGIN = "pc"
"""The rebar3 plugin that most NIFs need. Without C sources, it compiles nothing."""
ORGANIZATION, PRIVATE_PACKAGE = "acme", "hexhub_check_private"
CLIENTS = {"mix": ("mix deps.get", "mix.lock"), "rebar3": ("rebar3 get-deps", "rebar.lock")}
FIRST_HEX_WITH_WAIT = (2, 7)


@dataclass
class Lab:
    """The hub and its clients. `pem` is the public key of an upstream other than hex.pm."""

    machine: Machine
    hub: TemporaryHub
    pem: str | None
    versions: str

    @cached_property
    def organization(self) -> Target:
        """An organization with a key, which is created on first use."""
        run = self.hub.command
        run("user", "create", "mara", "--email", "mara@example.com")
        run("org", "create", ORGANIZATION, "--admin", "mara")
        key = run("key", "create", "check", "--user", "mara", "--preset", "publish-only")
        fingerprint = run("public-key", "--fingerprint")
        return Target(self.hub.url, ORGANIZATION, fingerprint, read_key=key, publish_key=key)

    @cached_property
    def organization_with_release(self) -> Target:
        """The same organization, after mix has published the private package."""
        self.publish("1.0.0")
        return self.organization

    def publish(self, version: str, options: str = "") -> None:
        """Publish a release of the private package."""
        command = render("mix-publish", self.organization)
        command = command.replace("hex.publish", f"hex.publish package{options}")
        package = 'package: [licenses: ["MIT"], links: %{}, files: ["mix.exs"]]'
        project = _mix_project(PRIVATE_PACKAGE, version, f'description: "A check", {package}')
        self.machine.run(f"publish-{version}", command, {"mix.exs": project})


def _mix_project(app: str, version: str, options: str) -> str:
    return f"""\
defmodule Check.MixProject do
  use Mix.Project
  def project, do: [app: :{app}, version: "{version}", {options}]
end
"""


def _consumer(package: str, options: str = "") -> dict[str, str]:
    return {
        "mix.exs": _mix_project("check", "1.0.0", f'deps: [{{:{package}, ">= 0.0.0"{options}}}]'),
        "rebar.config": f"{{deps, [{package}]}}.\n",
    }


def _profile(target: Target) -> str:
    """The setup's own check has a separate result, so that it cannot hide that of a real fetch."""
    return "\n".join(recipes.machine_profile(target, " --no-check"))


def check_public(client: str, prefix: str, lab: Lab) -> str:
    """Follow the manual's setup for a route, and fetch the upstream's package."""
    command, lock_file = CLIENTS[client]
    target, files = Target(lab.hub.url, "hexpm"), _consumer(PACKAGE)
    if prefix:
        script = f"{_profile(target)}\n{command}"
    elif client == "mix":
        script = f"{render('mirror', target)}\n{command}"
        if lab.pem is not None:
            files["upstream.pem"] = lab.pem
            script = f"mix hex.repo set hexpm --public-key upstream.pem\n{script}"
    else:
        script = render("mirror-rebar3", target)
        if lab.pem is not None:
            keys = f'repo_public_key => <<"{lab.pem}">>, repo_root_keys => undefined'
            entry = f'#{{name => <<"hexpm">>, {keys}}}'
            files["rebar.config"] += f"{{hex, [{{repos, [{entry}]}}]}}.\n"
    name, start = f"{client}-{'repo' if prefix else 'transparent'}", len(lab.hub.read_log())
    lab.machine.run(name, script, files)
    lock = lab.machine.run(name, f"cat {lock_file}", {})
    path = verify_origin(lab.hub, lab.hub.read_log()[start:], prefix, lock)
    return f"passed: the hub served {path}"


def verify_origin(
    hub: TemporaryHub, records: Sequence[Mapping[str, Any]], prefix: str, lock: str
) -> str:
    """Return the tarball's path, if the log and the lock file show that the hub supplied it."""
    served = [each.get("path", "") for each in records if each.get("status") == 200]
    tarballs = [each for each in served if re.match(f"{prefix}/tarballs/{PACKAGE}-", each)]
    if f"{prefix}/packages/{PACKAGE}" not in served or not tarballs:
        raise StepFailed(f"the client bypassed this route: the hub served only {served}")
    body = hub.download(tarballs[0])
    if body is None or hashlib.sha256(body).hexdigest() not in lock.lower():
        raise StepFailed(f"the lock file lacks the checksum of the hub's {tarballs[0]}")
    return str(tarballs[0])


def check_setup(client: str, lab: Lab) -> str:
    """Run the setup's own check, which exits with 0 if it cannot interpret the client's output."""
    script = render("profile-machine", Target(lab.hub.url, "hexpm"))
    files = {"rebar.config": ""} if client == "rebar3" else {}
    output = lab.machine.run(f"{client}-setup", script, files)
    name = "Hex" if client == "mix" else client
    if not (found := re.search(rf"(?m)^{name} .*fetched and verified.*", output)):
        raise StepFailed(f"the setup verified no registry entry:\n{output}")
    return f"passed: {found[0]}"


def check_private(option: str, lab: Lab, *, plain: bool = False) -> str:
    """Fetch a private package that names its organization with `repo` or `organization`."""
    target, start = lab.organization_with_release, len(lab.hub.read_log())
    setup = render("plain-laptop", target) if plain else _profile(target)
    lab.machine.run(
        f"private-{'plain' if plain else option}",
        f"export HUB_KEY={target.read_key}\n{setup}\nmix deps.get",
        _consumer(PRIVATE_PACKAGE, f', {option}: "{ORGANIZATION}"'),
    )
    if not (paths := _served(lab.hub, start, f"/tarballs/{PRIVATE_PACKAGE}-1.0.0.tar")):
        raise StepFailed("the hub served no private tarball")
    return f"passed: the hub served {paths[0]}"


def _served(hub: TemporaryHub, start: int, suffix: str) -> list[str]:
    paths = [each.get("path", "") for each in hub.read_log()[start:] if each.get("status") == 200]
    return [path for path in paths if path.endswith(suffix)]


def check_blocked(client: str, lab: Lab) -> str:
    """Block a package that the client has locked and cached."""
    name, command = f"{client}-blocked", CLIENTS[client][0]
    setup = _profile(Target(lab.hub.url, "hexpm"))
    lab.machine.run(name, f"{setup}\n{command}", _consumer(PACKAGE))
    lab.hub.command("rules", "deny", PACKAGE)
    try:
        output = lab.machine.run(name, f". ~/.hexhub/*/env.sh\nrm -rf deps _build\n! {command}", {})
    finally:
        lab.hub.command("rules", "remove", f"deny {PACKAGE}")
    if "blocked" not in output.lower():
        raise StepFailed(f"{command} failed without reporting the block:\n{output}")
    return "passed: the client refused its cached copy"


def check_plugin(lab: Lab) -> str:
    """Compile a mix project whose dependency makes rebar3 fetch a plugin."""
    hooks = f"{{provider_hooks, [{{pre, [{{compile, {{{PLUGIN}, compile}}}}]}}]}}."
    files = {
        "mix.exs": _mix_project("check", "1.0.0", 'deps: [{:native, path: "native"}]'),
        "native/rebar.config": f"{{plugins, [{PLUGIN}]}}.\n{hooks}\n",
        "native/src/native.app.src": _rebar3_application("native"),
    }
    setup, start = _profile(Target(lab.hub.url, "hexpm")), len(lab.hub.read_log())
    lab.machine.run("mix-plugin", f"{setup}\nmix compile", files)
    if not _served(lab.hub, start, f"/repo/packages/{PLUGIN}"):
        raise StepFailed(f"rebar3 did not fetch {PLUGIN} from the hub")
    return f"passed: rebar3 fetched and ran {PLUGIN}"


def _rebar3_application(name: str) -> str:
    return (
        f'{{application, {name}, [{{description, "A check"}}, {{vsn, "1.0.0"}},'
        ' {licenses, ["MIT"]}, {links, []}, {applications, [kernel, stdlib]}]}.\n'
    )


def check_rebar3_publish(lab: Lab) -> str:
    """Publish a private package with the upstream's rebar3_hex, as the manual describes."""
    is_hexpm = lab.pem is None
    if not is_hexpm and lab.hub.download("/repo/packages/rebar3_hex") is None:
        return "skipped: this upstream does not serve rebar3_hex"
    target, name = lab.organization, "hexhub_check_erlang"
    files = {
        "rebar.config": render("rebar3-plugin", target) + "\n",
        f"src/{name}.app.src": _rebar3_application(name),
        f"src/{name}.erl": f"-module({name}).\n",
    }
    publish = render("rebar3-publish", target)
    output = lab.machine.run(
        "rebar3-publish", f"export HUB_KEY={target.read_key}\n{_profile(target)}\n{publish}", files
    )
    path = f"/repos/{ORGANIZATION}/tarballs/{name}-1.0.0.tar"
    if lab.hub.download(path, target.read_key) is None:
        raise StepFailed(f"rebar3 reported no error, but the hub lacks the release:\n{output}")
    return f"passed: the hub served {path}"


def check_wait(lab: Lab) -> str:
    """Approve a staged release only after Hex has polled it."""
    version = re.search(r"(?m)^Hex (\d+)\.(\d+)", lab.versions)
    if version and tuple(map(int, version.groups())) < FIRST_HEX_WITH_WAIT:
        return f"skipped: {version[0]} does not have this option"
    lab.hub.command("org", "publishing", lab.organization.repository, "--approvals", "1")
    start, pool = len(lab.hub.read_log()), ThreadPoolExecutor(1)
    publishing = pool.submit(lab.publish, "2.0.0", " --wait")
    pool.shutdown(wait=False)  # after an interruption, the hub must stop first to end the client
    has_polled = False
    while not wait([publishing], timeout=1).done and not has_polled:
        has_polled = bool(_served(lab.hub, start, "/2.0.0/staged"))
    if publishing.done():
        publishing.result()
        raise StepFailed("mix exited before the release was approved")
    lab.hub.command("package", "approve", f"{ORGANIZATION}/{PRIVATE_PACKAGE}", "2.0.0")
    publishing.result()
    return "passed: mix waited for the approval"


CHECKS: dict[tuple[str, str], Callable[[Lab], str]] = {
    **{
        (client, prefix or "transparent"): partial(check_public, client, prefix)
        for client in CLIENTS
        for prefix in ("", "/repo")
    },
    **{(client, "setup"): partial(check_setup, client) for client in CLIENTS},
    ("mix", "repo:"): partial(check_private, "repo"),
    ("mix", "organization:"): partial(check_private, "organization"),
    ("mix", "plain"): partial(check_private, "repo", plain=True),
    **{(client, "blocked"): partial(check_blocked, client) for client in CLIENTS},
    ("mix", "plugin"): check_plugin,
    ("rebar3", "publish"): check_rebar3_publish,
    ("mix", "--wait"): check_wait,  # last, because the organization then requires approvals
}
