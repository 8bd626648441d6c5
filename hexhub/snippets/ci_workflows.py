"""Workflows for GitHub Actions, Forgejo Actions and GitLab CI.

Commands are YAML block scalars: as a plain scalar, a command that contains `: ` is a mapping.
"""

from __future__ import annotations

from dataclasses import replace
from textwrap import indent

from hexhub.schema import PUBLIC
from hexhub.snippets import commands, recipes, setups
from hexhub.snippets.target import Secret, Target

IMAGE = "elixir:1.18"
ON_TAG = 'name: Publish\non:\n  push:\n    tags: ["v*"]\n'
CHECKOUT = "- uses: actions/checkout@v7\n"
FORGEJO_CHECKOUT = "- uses: actions/checkout@v4\n"
"""Later versions require Node.js 24, and a Forgejo job uses the older one from Debian."""
SETUP_BEAM = """\
- uses: erlef/setup-beam@v1
  with:
    otp-version: "27"
    elixir-version: "1.18"
"""
GITLAB_PUBLISH = f"publish:\n  image: {IMAGE}\n  rules:\n    - if: $CI_COMMIT_TAG\n"


def token_exchange(target: Target) -> str:
    """Return commands that exchange the ID token in HUB_TOKEN for an API key, or show the error."""
    return (
        "HEX_API_KEY=$(curl -sS --retry 3 -H 'Content-Type: application/json'"
        ' -d "{\\"jwt\\":\\"$HUB_TOKEN\\"}" \\\n'
        f"  {target.url}/api/trusted-publishing/token | jq -sre 'last | .token // error(tojson)')"
    )


def github_fetch(target: Target) -> str:
    """A GitHub workflow that fetches dependencies from the hub and runs the tests."""
    steps = _github_steps(target) + _fetch_step(target, "mix test")
    return "name: Test\non: push\n" + _job("test", "runs-on: ubuntu-latest", steps)


def github_publish(target: Target) -> str:
    """A GitHub workflow that publishes a tag with a stored API key."""
    # The dependencies compile in the step that lacks the publishing key.
    steps = _github_steps(target) + _fetch_step(_own_organization(target), "mix deps.compile")
    steps += _run([_publish_with_secret(target)]) + _secret(Secret.PUBLISH)
    return ON_TAG + _job("publish", "runs-on: ubuntu-latest", steps)


def github_docs(target: Target) -> str:
    """A GitHub workflow that uploads an application's documentation on every merge."""
    build = "mix docs --formatter html", "tar -czf docs.tgz -C doc ."
    release = f"repos/{target.repository}/packages/{target.repository}_shop/releases/0.1.0"
    upload = (
        f'curl -sS --fail-with-body --retry 3 -H "Authorization: ${Secret.DOCS}" \\\n'
        "  -H 'Content-Type: application/octet-stream' --data-binary @docs.tgz \\\n"
        f"  {target.url}/api/{release}/docs"
    )
    steps = _github_steps(target) + _fetch_step(_own_organization(target), *build)
    job = _job("docs", "runs-on: ubuntu-latest", steps + _run([upload]) + _secret(Secret.DOCS))
    return f"name: Docs\non:\n  push:\n    branches: [main]\nconcurrency: docs\n{job}"


def github_trusted(target: Target) -> str:
    """A GitHub workflow that publishes a tag with trusted publishing."""
    return _github_with_id_token(target, _trusted_step(target))


def github_workload(target: Target) -> str:
    """A GitHub workflow that fetches and publishes with the workload identity of Hex 2.6."""
    publish = commands.mix_task(target, "hex.publish") + " --yes"
    prepare = recipes.machine_profile(replace(target, repository=PUBLIC))
    step = _run([*prepare, "mix deps.get", publish])
    return _github_with_id_token(
        target, f"{step}  env:\n    HEX_WORKLOAD_IDENTITY_AUDIENCE: {target.url}\n"
    )


def _github_steps(target: Target) -> str:
    mirror = f"    hexpm-mirrors: {target.url}\n" if target.has_upstream else ""
    return CHECKOUT + SETUP_BEAM + mirror


def _fetch_step(target: Target, *build: str) -> str:
    step = _run([*setups.job_steps("mix", target), *build])
    return step + _secret(Secret.FETCH) if target.needs_key else step


def _secret(name: Secret) -> str:
    return f"  env:\n    {name}: ${{{{ secrets.{name} }}}}\n"


def _github_with_id_token(target: Target, step: str) -> str:
    steps = _github_steps(target) + step
    job = _job("publish", "runs-on: ubuntu-latest\nenvironment: release", steps)
    return f"{ON_TAG}permissions:\n  contents: read\n  id-token: write\n{job}"


def forgejo_trusted(target: Target) -> str:
    """A Forgejo workflow that publishes a tag with trusted publishing."""
    # The checkout action needs Node.js, which neither the runner nor the image provides.
    install = "- run: apt-get update && apt-get install -y curl jq nodejs\n"
    steps = install + FORGEJO_CHECKOUT + _trusted_step(target)
    job = _job("publish", f"runs-on: docker\ncontainer: {IMAGE}", steps)
    return f"{ON_TAG}enable-openid-connect: true\n{job}"


def gitlab_fetch(target: Target) -> str:
    """A GitLab job that fetches dependencies from the hub and runs the tests."""
    return f"test:\n  image: {IMAGE}\n" + _script([*setups.job_steps("mix", target), "mix test"])


def gitlab_publish(target: Target) -> str:
    """A GitLab job that publishes with a stored API key, which only its environment receives."""
    script = [*setups.job_steps("mix", _own_organization(target)), _publish_with_secret(target)]
    return f"{GITLAB_PUBLISH}  environment: release\n{_script(script)}"


def gitlab_trusted(target: Target) -> str:
    """A GitLab job that publishes with trusted publishing."""
    script = ["apt-get update && apt-get install -y jq", *_publish_trusted(target)]
    return (
        f"{GITLAB_PUBLISH}  id_tokens:\n    HUB_TOKEN:\n      aud: {target.url}\n{_script(script)}"
    )


def gleam_trusted(target: Target) -> str:
    """The CI commands that publish a Gleam package with trusted publishing."""
    return f"{token_exchange(target)}\n{commands.gleam_publish_curl(target, '$HEX_API_KEY')}"


def _own_organization(target: Target) -> Target:
    """A package depends only on its own organization, which is all that the job's key reads."""
    vendors = tuple(each for each in target.vendors if each.organization == target.repository)
    return replace(target, other_organizations=(), vendors=vendors)


def _publish_with_secret(target: Target) -> str:
    return commands.mix_publish(replace(target, publish_key=f'"${Secret.PUBLISH}"'))


def _publish_trusted(target: Target) -> list[str]:
    """Fetch and publish with the key that the job's ID token obtains."""
    return [
        token_exchange(target),
        f'export HUB_KEY="$HEX_API_KEY" HEX_API_KEY HEX_API_URL={target.url}/api',
        *setups.job_steps("mix", _own_organization(target)),
        commands.mix_task(target, "hex.publish") + " --yes",
    ]


def _trusted_step(target: Target) -> str:
    request_token = (
        'HUB_TOKEN=$(curl -fsS -H "Authorization: bearer $ACTIONS_ID_TOKEN_REQUEST_TOKEN" \\\n'
        f'  "$ACTIONS_ID_TOKEN_REQUEST_URL&audience={target.url}" | jq -re .value)'
    )
    return _run([request_token, *_publish_trusted(target)])


def _run(lines: list[str]) -> str:
    return "- run: |\n" + indent("\n".join(lines), "    ") + "\n"


def _job(name: str, runner: str, steps: str) -> str:
    return f"jobs:\n  {name}:\n{indent(runner, ' ' * 4)}\n    steps:\n{indent(steps, ' ' * 6)}"


def _script(lines: list[str]) -> str:
    return "  script:\n    - |\n" + indent("\n".join(lines), " " * 6)
