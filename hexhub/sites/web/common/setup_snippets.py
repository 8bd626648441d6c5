"""Presents snippets in the web UI: the steps on each tab of the setup page."""

from __future__ import annotations

from dataclasses import dataclass, replace

from hexhub import snippets
from hexhub.domain.operations import upstreams
from hexhub.hub import Hub
from hexhub.schema import PUBLIC, NamedUpstream
from hexhub.snippets import Target

TRUSTED_NOTE = (
    "First add the source repository as a trusted publisher of the package or organization."
)
DOCKER_NOTE = "Build with --secret id=hub_key,env=HUB_KEY. No layer stores the key."
SIGN_IN_NOTE = (
    "This replaces hex.pm on your machine, also for publishing. If you are signed in to hex.pm, "
    "first run mix hex.user deauth, and mix hex.organization deauth for each organization."
)
ORGANIZATION_TAB = "mix (organization:)"
REPO_ONLY_NOTE = (
    f"For organization: dependencies, fetch with the commands under {ORGANIZATION_TAB}, "
    "or Hex requests them from hex.pm."
)
UPSTREAM_NOTE = (
    "Use your API key for this hub, not the vendor's. mix.exs and mix.lock stay the same."
)
DEPENDABOT_NOTE = (
    "Dependabot runs mix.exs files, also those of Git dependencies, and refuses to do so with a "
    "registry unless you allow it. That code can read the key, so use one that can only fetch."
)
MCP_NOTE = "Use an API key with the mcp permission, which can only read packages and documentation."


@dataclass(frozen=True, slots=True)
class Step:
    """A rendered snippet with its heading."""

    title: str
    text: str
    note: str = ""


def old_hex_note(url: str) -> str:
    """Return the replacement for `--no-oauth-exchange`. The stored key outlives a Hex upgrade."""
    return (
        "With Hex 2.3 or older, omit --no-oauth-exchange and first run mix hex.config api_url "
        f"{url}/api, or a later Hex version sends the key to hex.pm."
    )


def target_of(hub: Hub, repository: str, read_key: str = snippets.KEY_PLACEHOLDER) -> Target:
    """Return the hub URL, repository and keys that are substituted into setup snippets."""
    public_key = hub.keys.public_key_pem.decode()
    anonymous_read = hub.anonymous.reads_hosted
    return Target(hub.url, repository, hub.keys.fingerprint, public_key, anonymous_read, read_key)


def snippet(name: str, hub: Hub, repository: str = PUBLIC, policy: str = "POLICY") -> str:
    """Render the named client setup snippet for a repository. Templates call this."""
    return snippets.render(name, replace(target_of(hub, repository), policy=policy))


def gate(url: str, repository: str, *, closed: bool = False) -> Step:
    """Build the setup instruction for failing a CI build on a vulnerable lock file."""
    target = Target(url, repository, anonymous_read=not closed)
    return Step(
        "Fail the build on a critical advisory",
        snippets.render("lock-check", target),
        f"HUB_KEY needs only the permission project:{repository}/my_app." if target.private else "",
    )


def tools(target: Target, gleam_entries: str | None = None) -> dict[str, list[Step]]:
    """Return the setup instructions and snippets for a repository, by tool (such as `mix`).

    `gleam_entries` replaces the example dependency with those of a real package.
    """

    def step(name: str, action: str, note: str = "") -> Step:
        file = snippets.CATALOG[name].file
        text = snippets.render(name, target)
        if "--no-oauth-exchange" in text:
            note = f"{note} {old_hex_note(target.url)}".strip()
        if target.private and "mix deps.get" in text and f"hex.repo add {PUBLIC} " not in text:
            note = f"{note} {REPO_ONLY_NOTE}".strip()
        return Step(f"{action} in {file}" if file else action, text, note)

    def with_key(note: str) -> str:
        return note if target.needs_key else ""

    publish = f"Publish to {target.repository}" if target.private else "Publish publicly"
    trusted = f"{publish} without a stored secret"
    has_key = target.publish_key != snippets.KEY_PLACEHOLDER
    publish_note = (
        "The command contains your new API key."
        if has_key
        else "Replace KEY with an API key that has write permission."
    )
    if not target.private:
        publish_note += " Everyone who can read this hub can download the source code."
    secret_note = with_key("Store an API key that can fetch packages as the secret HUB_KEY.")
    rebar3_key = step(
        "rebar3-key",
        "Store the API key",
        "If the file exists, add the entry to its map. "
        "Never put a key in rebar.config: rebar3 publishes that file with the package.",
    )
    gleam_key = step("gleam-key", "Store the API key", "Restrict the file with chmod 600 ~/.netrc.")
    gleam_dependency = step(
        "gleam-dependency",
        "Add a dependency",
        "Versions are pinned, not resolved. List every package from this hub under [dependencies], "
        "including transitive ones. Each package's page shows its complete list.",
    )
    organization = [
        step("organization-dependency", "Keep each dependency", "mix.lock needs no change either."),
        step("mix-sign-in", "Developers: sign in", SIGN_IN_NOTE),
        step(
            "organization-fetch",
            "CI: fetch with an API key",
            "Use an organization key. Run the commands before every fetch, "
            "because Hex 2.6 keeps the authorization for only 25 minutes.",
        ),
        step("organization-docker", "Docker: fetch dependencies", DOCKER_NOTE),
    ]
    workload = step(
        "github-workload",
        f"{publish} with Hex 2.6 workload identity",
        f"{TRUSTED_NOTE} Private dependencies must use organization: instead of repo:.",
    )
    return {
        "mix": [
            step("mix-repository", "Add the repository"),
            step("mix-dependency", "Add a dependency"),
            step(
                "mix-publish",
                publish,
                f"{publish_note} This also publishes documentation, which needs ex_doc in deps. "
                "Without it, run mix hex.publish package.",
            ),
        ],
        **({ORGANIZATION_TAB: organization} if target.private else {}),
        "rebar3": [
            step("rebar3-repository", "Add the repository", "Merge it with any existing hex term."),
            *([rebar3_key] if target.needs_key else []),
            step("rebar3-environment", "Set the repository URL", _rebar3_url_note(target)),
            step("rebar3-dependency", "Add a dependency"),
            step("rebar3-plugin", "Add the publishing plugin"),
            step(
                "rebar3-publish",
                publish,
                f"{publish_note} rebar3 does not report a pending approval or secret scan "
                "findings, so check the package page afterward.",
            ),
        ],
        "Gleam": [
            *([gleam_key] if target.needs_key else []),
            replace(gleam_dependency, text=gleam_entries or gleam_dependency.text),
            step(
                "gleam-publish",
                publish,
                f"{publish_note} Adjust the package name and version. Do not use gleam publish, which connects to hex.pm.",
            ),
            step(
                "gleam-trusted",
                f"In CI: {trusted}",
                f"HUB_TOKEN is the CI job's ID token. {TRUSTED_NOTE}",
            ),
        ],
        "Docker": [
            step(
                "docker",
                "Fetch dependencies",
                with_key(DOCKER_NOTE),
            )
        ],
        "GitHub": [
            step("github-fetch", "Fetch dependencies", secret_note),
            step("github-trusted", trusted, TRUSTED_NOTE),
            # Hex sends this credential only to organizations, so public packages must be open.
            *([workload] if target.anonymous_read else []),
        ],
        "GitLab": [
            step("gitlab-fetch", "Fetch dependencies", secret_note),
            step("gitlab-trusted", trusted, f"{TRUSTED_NOTE} The tag must be protected."),
        ],
        "Forgejo": [step("forgejo-trusted", trusted, TRUSTED_NOTE)],
        "Any CI": [gate(target.url, target.repository, closed=not target.anonymous_read)],
        "Assistants": [
            step("mcp", "Add the MCP server", f"Set HUB_KEY in your environment. {MCP_NOTE}"),
            step("mcp-cursor", "Add the MCP server"),
            step("mcp-vscode", "Add the MCP server"),
            step("mcp-stdio", "Connect over standard input and output"),
        ],
        "Renovate": [step("renovate", "Add the registry", _renovate_note(target))],
        "Dependabot": [
            step("dependabot", "Add the registry", f"{secret_note} {DEPENDABOT_NOTE}".strip())
        ],
    }


def upstream_steps(target: Target, rows: list[NamedUpstream]) -> list[Step]:
    """Return the commands that fetch from each named upstream of the target's organization."""
    steps = []
    for row in rows:
        own = replace(target, repository=row.name)
        if upstreams.is_organization(row):
            title = f'Fetch dependencies with organization: "{row.name}"'
            steps.append(Step(title, snippets.render("organization-fetch", own), SIGN_IN_NOTE))
        own = replace(own, fingerprint=upstreams.fingerprint(row))
        title = f'Fetch dependencies with repo: "{row.name}"'
        steps.append(Step(title, snippets.render("mix-upstream", own), UPSTREAM_NOTE))
    return steps


def source_steps(target: Target, *, needs_key: bool) -> list[Step]:
    """Return the commands that fetch Git dependencies, NIFs and tools from the hub."""
    git_note = "Run this in the project's directory, and again after adding a Git dependency."
    install_note = "Set HUB_KEY to your API key." if needs_key else ""
    netrc = Step("Store the API key in ~/.netrc", snippets.render("gleam-key", target))
    return [
        *([netrc] if needs_key else []),
        Step("Configure Git", snippets.render("sources-git", target), git_note),
        Step(
            "Install NIFs and tools after fetching dependencies",
            snippets.render("sources-install", target),
            install_note,
        ),
    ]


def _rebar3_url_note(target: Target) -> str:
    if not target.private:
        return ""
    note = (
        "Otherwise, rebar3 installs a package of the same name from hex.pm if the key is rejected."
    )
    if target.anonymous_read:
        return f"{note} Skip this if HEX_CDN already points at the hub."
    return f"{note} For public packages, also follow the setup under Public packages."


def _renovate_note(target: Target) -> str:
    note = "Do not set minimumReleaseAge: Renovate reads no release dates from custom registries."
    if not target.private:
        return note
    return (
        f'List each dependency that has repo: "{target.repository}" in the first rule, or Renovate '
        f"queries hex.pm for it. To update mix.lock, add the mix repository where Renovate runs. {note}"
    )
