"""Configuration for Renovate and Dependabot. docs/dependency-bots.md lists their limits."""

from __future__ import annotations

import json

from hexhub.schema import PUBLIC
from hexhub.snippets.recipes import replaces_hexpm
from hexhub.snippets.target import Repository, Target

_READ_KEY = """\
const key = process.env.HUB_KEY;
if (!key) throw new Error("Set HUB_KEY to an API key of the hub.");
"""
# Hex 2.6 sends an organization only a token, and the hub accepts an API key in a token's place.
_ORGANIZATION_ENTRY = """\
const organization = (name) => `<<"hexpm:${name}">> => #{
  oauth_token => #{access_token => <<"${key}">>, expires_at => 4102444800}}`;
"""


def _hub_repositories(target: Target) -> list[Repository]:
    """The hub's own repositories. Mix derives `organization:` URLs from `hexpm`."""
    urls = {name: f"{target.url}/repos/{name}" for name in target.organizations}
    if replaces_hexpm(target):
        urls = {PUBLIC: f"{target.url}/repo"} | urls
    return [Repository(name, url) for name, url in urls.items()]


def _all_repositories(target: Target) -> list[Repository]:
    return [*_hub_repositories(target), *target.mirrored_repositories]


def _needs_key(target: Target) -> bool:
    return target.needs_key or bool(target.vendors)


def _renovate_rule(url: str, names: list[str]) -> str:
    match = f'\n      "matchPackageNames": {json.dumps(names)},' if names else ""
    return f"""\
    {{
      "matchDatasources": ["hex"],{match}
      "registryUrls": ["{url}"]
    }}"""


def renovate(target: Target) -> str:
    """The project's Renovate configuration, which looks up versions. The last matching rule wins."""
    # Renovate names a dependency with `organization:` NAME:ORG, and appends /repos/ORG itself.
    suffixes = [f"/:{name}$/" for name in target.hexpm_organizations]
    rules = [_renovate_rule(f"{target.url}/repo", [] if replaces_hexpm(target) else suffixes)]
    # Renovate does not parse `repo:`, and queries only one registry for each package.
    rules += [
        _renovate_rule(each.url, [f"my_{each.name}_package"])
        for each in _all_repositories(target)
        if each.name != PUBLIC
    ]
    sections = ['  "packageRules": [\n' + ",\n".join(rules) + "\n  ]"]
    if _needs_key(target):
        rule = {"hostType": "hex", "matchHost": target.url, "token": "{{ secrets.HUB_KEY }}"}
        sections.append(f'  "hostRules": [\n    {json.dumps(rule)}\n  ]')
    return "{\n" + ",\n".join(sections) + "\n}"


def renovate_self_hosted(target: Target) -> str:
    """The administrator's Renovate configuration, which lets mix update mix.lock.

    It writes hex.config because `mix hex.repo add` cannot run first: Renovate's image installs
    Elixir on demand. Without `oauth_exchange => false`, Hex exchanges the key of `hexpm` at its API.
    """
    entries = [
        f'repository("{each.name}", "{each.url}", hubPublicKey)'
        for each in _all_repositories(target)
    ]
    read_key, auth_key, secrets, organization = "", "nil", "", ""
    if _needs_key(target):
        read_key, auth_key = _READ_KEY, '<<"${key}">>'
        secrets = "\n  secrets: { HUB_KEY: key },"
    # These entries inherit the URL of `hexpm`, so they would otherwise send the key to hex.pm.
    if replaces_hexpm(target) and (names := target.hexpm_organizations):
        organization = _ORGANIZATION_ENTRY
        entries += [f'organization("{name}")' for name in names]
    listed = "".join(f"  {entry},\n" for entry in entries)
    return f"""\
const fs = require("node:fs");
const hexHome = `${{require("node:os").homedir()}}/.hex-renovate`;
{read_key}const hubPublicKey = `{target.public_key}`;

const repository = (name, url, publicKey) => `<<"${{name}}">> => #{{
  url => <<"${{url}}">>, public_key => <<"${{publicKey}}">>,
  auth_key => {auth_key}, oauth_exchange => false}}`;
{organization}const repositories = [
{listed}];
fs.mkdirSync(hexHome, {{ recursive: true, mode: 0o700 }});
fs.writeFileSync(`${{hexHome}}/hex.config`, `{{api_url, <<"{target.url}/api">>}}.
{{'$repos', #{{${{repositories.join(",")}}}}}}.
`);

module.exports = {{
  customEnvVariables: {{ HEX_HOME: hexHome }},{secrets}
  hostRules: [{{ matchHost: "{target.url}", allowInternal: true }}],
}};"""


def dependabot(target: Target) -> str:
    """The Dependabot configuration, which finds updates and changes mix.lock.

    Vendors are omitted: they are untested, and one failing registry stops every update.
    """
    # `hexpm` has the key on an open hub too, because it covers `organization:` dependencies.
    auth = "\n    auth-key: ${{ secrets.HUB_KEY }}" if _needs_key(target) else ""
    repositories = _hub_repositories(target)
    registries = "".join(
        f"""
  hub-{each.name}:
    type: hex-repository
    repo: "{each.name}"
    url: {each.url}{auth}
    public-key-fingerprint: {target.fingerprint}"""
        for each in repositories
    )
    return f"""\
version: 2
registries:{registries}
updates:
  - package-ecosystem: mix
    directory: /
    registries: [{", ".join(f"hub-{each.name}" for each in repositories)}]
    insecure-external-code-execution: allow
    schedule: {{interval: weekly}}"""


def bot_steps(target: Target) -> list[tuple[str, str, str]]:
    """The catalog name, title and note of each step on the setup page."""
    renovate_notes = ["Do not set minimumReleaseAge: Renovate reads no release dates from the hub."]
    server_notes = ["Only self-hosted Renovate can update mix.lock through the hub."]
    dependabot_notes = ["Dependabot requires HTTPS, and also requests each name from hex.pm."]
    if target.organizations or target.vendors:
        renovate_notes.insert(0, "List each dependency that has repo: in its repository's rule.")
    if _needs_key(target):
        server_notes.append("Set HUB_KEY to an API key that can only fetch: mix.exs can read it.")
        dependabot_notes.append("Store an API key that can only fetch as the secret HUB_KEY.")
    if target.vendors:
        dependabot_notes.append("It cannot update a project that uses a vendor's repo: name.")
    if not replaces_hexpm(target):
        for notes in (server_notes, dependabot_notes):
            notes.append("Declare private dependencies with repo:, not organization:.")
    return [
        ("renovate", "Look up versions", " ".join(renovate_notes)),
        ("renovate-self-hosted", "Configure lock file updates", " ".join(server_notes)),
        ("dependabot", "Add the registries", " ".join(dependabot_notes)),
    ]
