"""The content of the setup page: one panel for each tool and place, and the sections below them."""

from __future__ import annotations

from dataclasses import dataclass, replace

from hexhub import snippets
from hexhub.sites.web.common.setup_snippets import Step, gate
from hexhub.snippets import Secret, Target, dependency_bots, recipes

TOOLS = {"mix": "mix", "rebar3": "rebar3", "gleam": "Gleam"}
PLACES = {"laptop": "Laptop", "docker": "Docker", "ci": "CI"}

GLEAM_NOTE = "This covers only Git dependencies. Gleam always fetches Hex packages from hex.pm."
PROFILE_NOTE = (
    "It sets up this machine, and makes the project use the hub. "
    "Your other projects and your hex.pm sign-in are not affected."
)
UNDO_NOTE = "Run this in each project to also list the lines that the setup added to it."
SELECTOR_NOTES = {
    "mix": "The setup command offers to add this block at the end of the file. Commit it.",
    "rebar3": "The setup command offers to add these lines. Commit them, with git add for a new file.",
}
GUARD_NOTE = "Merge this with any aliases of the project function. Remove any api_url option."
PACKAGE_NOTE = "With organization:, a forgotten option cannot make the source public."
SIGN_IN_NOTE = (
    "In a project that selects the hub, Hex signs you in through the browser. "
    "This needs Hex 2.4 or later and two-factor authentication. Otherwise, use an API key as below."
)
REBAR3_ORGANIZATIONS_NOTE = (
    "List only the organizations that this project uses, in one hex term. "
    "rebar3 takes a package from the first one that has its name."
)
TRUSTED_NOTE = (
    "First add the source repository as a trusted publisher of the package or organization."
)
PUBLISH_KEY_NOTE = f"Store an API key of the publish-only preset as the secret {Secret.PUBLISH}."
GITLAB_SCOPE_NOTE = (
    "Make that variable protected and masked, with the environment scope release, "
    "or every job receives it. Protect the tags too."
)
DOCS_NOTE = (
    "First publish a placeholder release, as the manual's Application documentation describes, and "
    f"replace its name here. Store a publish key for only that package as the secret {Secret.DOCS}."
)
NIX_NOTE = (
    "Add these attributes to mixRelease, and replace lib.fakeHash with the hash that Nix reports."
)
MCP_NOTE = "Use an API key with the mcp permission, which can only read packages and documentation."


@dataclass(frozen=True, slots=True)
class Panel:
    """The steps for a tool in a place. `folded` has the optional ones, by heading."""

    tool: str
    place: str
    steps: list[Step]
    folded: dict[str, list[Step]]

    @property
    def label(self) -> str:
        """The prefix that makes the accessible names of its snippets unique."""
        return f"{TOOLS[self.tool]}, {PLACES[self.place]}"


def panels(target: Target, gleam_entries: str | None = None) -> list[Panel]:
    """Return every panel. `gleam_entries` replaces the example dependency."""
    found = []
    for tool in TOOLS:
        dependency = _dependency(target, tool, gleam_entries)
        laptop = {"Publish a package": _publish(target, tool)}
        if _uses_profile(target, tool):
            laptop = {
                "Select the hub in a project": [
                    _step(target, f"{tool}-selector", "Select the profile", SELECTOR_NOTES[tool])
                ],
                **laptop,
                "Check the setup": [_step(target, "profile-status", "Run in the project")],
            }
        note = UNDO_NOTE if _uses_profile(target, tool) else ""
        if (undo := _step(target, f"{tool}-undo", "Remove the configuration", note)).text:
            laptop["Undo the setup"] = [undo]
        if tool == "gleam" and gleam_entries:
            steps = [*_laptop(target, tool), dependency]
        else:
            steps, laptop = _laptop(target, tool), {"Add a dependency": [dependency], **laptop}
        found += [
            Panel(tool, "laptop", steps, laptop),
            Panel(tool, "docker", [_docker(target, tool)], {}),
            Panel(tool, "ci", [_ci(target, tool)], _workflows(target, tool)),
        ]
    return found


def plain_setup(target: Target) -> dict[str, list[Step]]:
    """Return the steps of the plain setup by heading, if the hub offers it beside the profile."""
    if not (target.has_open_mirror or (target.private and target.has_upstream)):
        return {}
    plain = target.with_plain_setup()
    return {
        "Laptop": [*_laptop(plain, "mix"), _dependency(plain, "mix", None)],
        "Publish a package": _publish(plain, "mix"),
        "Docker": [_docker(plain, "mix")],
        "CI": [_ci(plain, "mix")],
        **_mix_workflows(plain),
        "Undo the setup": [_step(plain, "mix-undo", "Remove the configuration")],
    }


def _uses_profile(target: Target, tool: str) -> bool:
    return tool == "rebar3" or (tool == "mix" and recipes.replaces_hexpm(target))


def organization_style(target: Target) -> list[Step]:
    """Return the steps for dependencies with `organization:`."""
    note = "mix.lock stays the same. Use one style for all packages of an organization."
    steps = [_step(target, "organization-dependency", "Keep each dependency", note)]
    if not recipes.replaces_hexpm(target):
        note = "This hub has no upstream, so packages that are only on hex.pm become unavailable."
        steps += [
            _step(target, "profile", "Set up a laptop", PROFILE_NOTE, note),
            _step(target, "profile-machine", "Set up a CI job that has HUB_KEY"),
        ]
    return steps


def sections(target: Target) -> dict[str, dict[str, list[Step]]]:
    """Return the folded steps of each section after the panels, by heading."""
    partial = {}
    if target.private and not target.has_open_mirror:
        note = "mix then fetches public packages from hex.pm, without the hub's cache and rules."
        step = _step(target, "mix-repository", f"Add {target.repository} to mix", note)
        partial["One private repository only"] = [step]
    if target.has_open_mirror:
        note = (
            "Serves only hex.pm packages, with their original signatures and without an API key. "
            "It applies to every mix and rebar3 project that does not select the profile."
        )
        partial["Transparent mirror for mix and rebar3"] = [
            _step(target, "mirror", "Use the mirror", note)
        ]
    bots = dependency_bots.bot_steps(target)
    return {
        "Alternatives": partial,
        "Dependency bots": {
            bot: [_step(target, *step) for step in bots if step[0].startswith(bot.lower())]
            for bot in ("Renovate", "Dependabot")
        },
        "Assistants": {
            "MCP server": [
                _step(
                    target, "mcp", "Add the server", f"Set HUB_MCP_KEY in your shell. {MCP_NOTE}"
                ),
                _step(target, "mcp-cursor", "Add the server"),
                _step(target, "mcp-vscode", "Add the server"),
                _step(target, "mcp-stdio", "Connect over standard input and output"),
            ]
        },
    }


def _step(target: Target, name: str, action: str, *notes: str) -> Step:
    file = snippets.CATALOG[name].file
    title = f"{action} in {file}" if file else action
    return Step(title, snippets.render(name, target), " ".join(filter(None, notes)))


def _coverage_note(target: Target, tool: str) -> str:
    if tool == "gleam":
        return GLEAM_NOTE
    if target.has_upstream:
        return ""
    if tool == "mix" and not recipes.replaces_hexpm(target):
        return "This hub has no upstream, so public packages still come from hex.pm."
    return "This hub has no upstream, so packages that are only on hex.pm become unavailable."


def _key_note(target: Target, note: str) -> str:
    if not target.needs_key:
        return ""
    if target.other_organizations:
        return f"{note} An organization key reads only its own packages, so select one organization in the sidebar."
    return note


def _laptop(target: Target, tool: str) -> list[Step]:
    notes = [_coverage_note(target, tool)]
    lacks_key = target.read_key == snippets.KEY_PLACEHOLDER
    if _uses_profile(target, tool):
        sign_in = "The command signs you in through the browser." if lacks_key else ""
        public = "" if target.needs_key else "Without an account, add --public to its second line."
        notes = [sign_in, public, PROFILE_NOTE, *notes]
    elif lacks_key and target.needs_key:
        notes.insert(0, "Replace KEY with an API key of the fetch preset.")
    scope = "in each project" if _uses_profile(target, tool) else "on each machine"
    setup = _step(target, f"{tool}-laptop", f"Run once {scope}", *notes)
    if not setup.text:
        setup = replace(setup, title="No configuration is needed")
    if not target.has_sources:
        return [setup]
    title = "Fetch in a project that has Git dependencies or other downloads"
    note = "Git uses the hub only for this command, so your own clones are not affected."
    return [setup, _step(target, f"{tool}-project", title, note)]


def _docker(target: Target, tool: str) -> Step:
    return _step(
        target,
        f"{tool}-docker",
        "Fetch dependencies",
        "Add this after copying the project and lock files, and any config/ directory.",
        "In Phoenix's Dockerfile, delete the steps with mix local.hex and mix deps.get, "
        "and add this before RUN mix deps.compile."
        if tool == "mix"
        else "",
        _key_note(target, "Build with --secret id=hub_key,env=HUB_KEY. No layer stores the key."),
        "The image needs Git 2.31 or later." if target.has_sources else "",
        "It also needs curl." if target.has_sources and not _uses_profile(target, tool) else "",
        _coverage_note(target, tool),
    )


def _ci(target: Target, tool: str) -> Step:
    return _step(
        target,
        f"{tool}-ci",
        "Run at the start of each job",
        _key_note(target, "Store an organization key of the fetch preset as the secret HUB_KEY."),
        "Outside GitHub Actions, repeat the env.sh line in each step that starts a new shell."
        if _uses_profile(target, tool)
        else "",
        "On a machine that also uses a hex.pm account or organization, set HEX_HOME to an empty "
        "directory for the whole job."
        if target.prefers_plain and target.has_open_mirror
        else "",
        _coverage_note(target, tool),
    )


def _dependency(target: Target, tool: str, gleam_entries: str | None) -> Step:
    if tool != "gleam":
        note = REBAR3_ORGANIZATIONS_NOTE if tool == "rebar3" and target.private else ""
        return _step(target, f"{tool}-dependency", "Add a dependency", note)
    note = (
        "Versions are pinned, not resolved. List every package from this hub under [dependencies], "
        "including transitive ones. Each package's page shows its complete list."
    )
    step = _step(target, "gleam-dependency", "Add a dependency", note)
    return replace(step, text=gleam_entries or step.text)


def _publish_title(target: Target) -> str:
    return f"Publish to {target.repository}" if target.private else "Publish publicly"


def _publish(target: Target, tool: str) -> list[Step]:
    tool_notes = {
        "mix": "This also publishes documentation, which needs ex_doc in deps. "
        "Without it, run mix hex.publish package.",
        "rebar3": "rebar3 does not report secret scan findings, so check the package page.",
        "gleam": "Adjust the package name and version. Do not use gleam publish, which connects to hex.pm.",
    }
    publish = _step(
        target,
        f"{tool}-publish",
        _publish_title(target),
        "Replace KEY with an API key of the publish-only preset."
        if target.publish_key == snippets.KEY_PLACEHOLDER
        else "The command contains your new API key.",
        "" if target.private else "Everyone who can read this hub can download the source code.",
        tool_notes[tool],
    )
    if tool == "gleam":
        return [publish]
    if tool == "mix":
        return [*_prepare_mix_publish(target), publish]
    note = (
        "Merge the second line with any existing hex term. Before rebar3 3.27.1, use the plugin "
        'version "7.1.0". After changing the version, delete _build: an outdated plugin can '
        "write your keys to rebar3.crashdump."
    )
    if not target.has_upstream:
        note += (
            " This hub has no upstream, so it cannot serve the plugin. Put rebar3_hex and its"
            " dependencies in _checkouts, or ask an administrator to import them."
        )
    return [_step(target, "rebar3-plugin", "Add the publishing plugin", note), publish]


def _prepare_mix_publish(target: Target) -> list[Step]:
    package = _step(target, "mix-package", "Name the organization", PACKAGE_NOTE)
    steps = [package] if target.private else []
    if recipes.replaces_hexpm(target):
        return [*steps, Step("Run mix hex.publish", "", SIGN_IN_NOTE)]
    return [*steps, _step(target, "mix-publish-guard", "Prevent publishing to hex.pm", GUARD_NOTE)]


def _trusted_title(target: Target) -> str:
    return f"{_publish_title(target)} without a stored secret"


def _workflows(target: Target, tool: str) -> dict[str, list[Step]]:
    if tool == "gleam":
        note = f"HUB_TOKEN is the CI job's ID token. {TRUSTED_NOTE}"
        return {
            "Trusted publishing": [_step(target, "gleam-trusted", _trusted_title(target), note)]
        }
    if tool == "rebar3":
        return {}
    check = gate(target)
    groups = {**_mix_workflows(target), "Vulnerability gate": [check]}
    if target.private:
        upload = _step(target, "github-docs", "Upload on every merge", DOCS_NOTE)
        groups["Application documentation"] = [upload]
    return groups


def _mix_workflows(target: Target) -> dict[str, list[Step]]:
    trusted, with_key = _trusted_title(target), f"{_publish_title(target)} with an API key"
    nix_key = _key_note(target, "Set HUB_KEY in the environment of the Nix daemon.")
    workload = _step(
        target,
        "github-workload",
        f"{_publish_title(target)} with Hex 2.6 workload identity",
        f"{TRUSTED_NOTE} Private dependencies must use organization: instead of repo:.",
    )
    return {
        "GitHub Actions": [
            _step(target, "github-fetch", "Run the tests"),
            _step(target, "github-trusted", trusted, TRUSTED_NOTE),
            _step(target, "github-publish", with_key, PUBLISH_KEY_NOTE),
            # Hex sends this credential only to organizations, so public packages must be open.
            *([workload] if target.anonymous_read and not target.prefers_plain else []),
        ],
        "GitLab CI": [
            _step(target, "gitlab-fetch", "Run the tests"),
            _step(target, "gitlab-trusted", trusted, TRUSTED_NOTE, "The tag must be protected."),
            _step(target, "gitlab-publish", with_key, PUBLISH_KEY_NOTE, GITLAB_SCOPE_NOTE),
        ],
        "Forgejo Actions": [_step(target, "forgejo-trusted", trusted, TRUSTED_NOTE)],
        "Nix": [_step(target, "mix-nix", "Fetch dependencies", NIX_NOTE, nix_key)],
    }
