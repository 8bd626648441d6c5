"""Commands for trusted publishing: OIDC issuers and trusted publishers."""

from __future__ import annotations

import click

from hexhub.cli.framework.follow_ups import with_hub
from hexhub.cli.framework.groups import CommandGroup, example
from hexhub.cli.framework.node import Failed, Options, as_json, format_table, quote_segment, show
from hexhub.cli.framework.targets import HUB_WIDE, ONE_NODE
from hexhub.formats.text.accounts import Account
from hexhub.formats.text.plurals import pluralize

KINDS = ("github", "gitlab", "forgejo", "generic")


@click.group("issuer", cls=CommandGroup, target=HUB_WIDE)
def issuer() -> None:
    """Manage OIDC issuers for trusted publishing."""


@issuer.command("add")
@example("company https://gitlab.example.com --kind gitlab")
@click.argument("name")
@click.argument("url")
@click.option("--kind", type=click.Choice(KINDS), required=True, help="The type of CI provider.")
@as_json
@click.pass_obj
def add_issuer(options: Options, name: str, url: str, kind: str, as_json: bool) -> None:
    """Add a CI provider by its OIDC issuer URL."""
    value = options.request("POST", "/issuers", body={"name": name, "url": url, "kind": kind})
    show(
        value, as_json, with_hub(f"Added issuer {name}. To test it, run: hexhub issuer test {name}")
    )


@issuer.command("list")
@as_json
@click.pass_obj
def list_issuers(options: Options, as_json: bool) -> None:
    """List issuers."""
    value = options.request("GET", "/issuers")
    rows = [(row["name"], row["kind"], row["url"]) for row in value]
    show(value, as_json, format_table(rows, ("NAME", "KIND", "URL")))


@issuer.command("remove")
@click.argument("name")
@as_json
@click.pass_obj
def remove_issuer(options: Options, name: str, as_json: bool) -> None:
    """Remove an issuer and its trusted publishers."""
    value = options.request("DELETE", f"/issuers/{quote_segment(name)}")
    show(value, as_json, f"Removed issuer {name} and {pluralize(value['publishers'], 'publisher')}")


@issuer.command("test", target=ONE_NODE)
@click.argument("name")
@as_json
@click.pass_obj
def test_issuer(options: Options, name: str, as_json: bool) -> None:
    """Fetch an issuer's discovery document and signing keys.

    Exit code 1: the issuer is unreachable or misconfigured.
    """
    value = options.request("POST", f"/issuers/{quote_segment(name)}/test")
    if value["problem"]:
        show(value, as_json, "")
        raise Failed(value["problem"])
    show(value, as_json, f"{value['url']} is reachable and has {pluralize(value['keys'], 'key')}")


@issuer.command("map")
@example("github tlee tomas")
@click.argument("name")
@click.argument("login")
@click.argument("username")
@as_json
@click.pass_obj
def map_login(options: Options, name: str, login: str, username: str, as_json: bool) -> None:
    """Map a CI login to a user, who then cannot approve the runs that they start."""
    body = {"login": login, "username": username}
    value = options.request("POST", f"/issuers/{quote_segment(name)}/logins", body=body)
    show(value, as_json, f"Mapped the {name} login {value['login']} to {value['username']}")


@issuer.command("unmap")
@example("github tlee")
@click.argument("name")
@click.argument("login")
@as_json
@click.pass_obj
def unmap_login(options: Options, name: str, login: str, as_json: bool) -> None:
    """Remove the mapping of a CI login."""
    path = f"/issuers/{quote_segment(name)}/logins/{quote_segment(login)}"
    value = options.request("DELETE", path)
    show(value, as_json, f"Removed the mapping of the {name} login {value['login']}")


@issuer.command("logins")
@click.argument("name")
@as_json
@click.pass_obj
def list_logins(options: Options, name: str, as_json: bool) -> None:
    """List the CI logins that are mapped to users."""
    value = options.request("GET", f"/issuers/{quote_segment(name)}/logins")
    rows = [(row["login"], row["username"], row["pinned_id"] or "-") for row in value]
    text = format_table(rows, ("LOGIN", "USER", "CI USER ID")) if rows else "no logins are mapped"
    show(value, as_json, text)


@click.group("publisher", cls=CommandGroup, target=HUB_WIDE)
def publisher() -> None:
    """Manage trusted publishers (CI without API keys)."""


def _path(package: str) -> str:
    """Build the request path for `acme/core`, the public `core`, or `project:acme/shop`."""
    repository, _, name = package.rpartition("/")
    if repository.startswith("project:"):
        repository, name = repository.removeprefix("project:"), f"project:{name}"
    return f"/publishers/{quote_segment(repository or 'hexpm')}/{quote_segment(name)}"


owner_option = click.option(
    "--owner",
    metavar="NAME",
    help="The full owner that jobs act for. [default: the package's organization; else you, "
    "if you are a full owner; else the first active one]",
)


@publisher.command("add")
@example("acme/core --claim repository=acme/core --workflow publish.yml")
@example("'acme/*' --claim repository=acme/libraries --workflow publish.yml")
@click.argument("package")
@click.option("--issuer", default="github", show_default=True, help="The issuer's name.")
@click.option(
    "--claim",
    "claims",
    multiple=True,
    metavar="NAME=VALUE",
    required=True,
    help="A required token claim, such as repository=acme/core. Repeatable.",
)
@click.option("--workflow", help="The workflow file, such as publish.yml.")
@click.option("--environment", help="The deployment environment of the job.")
@click.option(
    "--fetch",
    "fetches",
    multiple=True,
    metavar="ORGANIZATION",
    help="A repository that the job may fetch from. [default: the package's own]",
)
@owner_option
@as_json
@click.pass_obj
def add_publisher(
    options: Options,
    package: str,
    issuer: str,
    claims: tuple[str, ...],
    workflow: str | None,
    environment: str | None,
    fetches: tuple[str, ...],
    owner: str | None,
    as_json: bool,
) -> None:
    """Allow a CI job to publish a package.

    PACKAGE is a name such as acme/core, or a pattern of private packages such as `acme/*` or
    `acme/billing_*`. Use project:acme/shop or `project:acme/*` to allow uploading lock files
    instead.
    """
    pairs = [claim.partition("=") for claim in claims]
    for name, equals, _ in pairs:
        if not equals:
            raise click.BadParameter(
                f"{name} has no value: write {name}=VALUE", param_hint="--claim"
            )
    if len({name for name, _, _ in pairs}) < len(pairs):
        click.echo("warning: a repeated claim matches only its last value", err=True)
    body = {
        "issuer": issuer,
        "claims": {name: value for name, _, value in pairs},
        "workflow": workflow,
        "environment": environment,
        "repositories": list(fetches),
    }
    value = options.request("POST", _path(package), body=body | ({"owner": owner} if owner else {}))
    acting = f", acting for {name}" if (name := Account(value["owner"] or "").name) else ""
    show(value, as_json, f"{issuer} jobs of {pairs[0][2]} can now publish {package}{acting}")


@publisher.command("list")
@example("'acme/*'")
@click.argument("package")
@as_json
@click.pass_obj
def list_publishers(options: Options, package: str, as_json: bool) -> None:
    """List the trusted publishers that cover a package, or any package of a pattern."""
    value = options.request("GET", _path(package))
    rows = [
        (
            row["id"],
            row["issuer"],
            " ".join(f"{name}={text}" for name, text in row["claims"].items()),
            row["workflow"] or "",
            row["environment"] or "",
            Account(row["owner"] or "").name,
            " ".join(f"{name}={each}" for name, each in row.get("grantors", {}).items()),
            f"{row['repository']}/{row['package']}",
        )
        for row in value
    ]
    head = ("ID", "ISSUER", "CLAIMS", "WORKFLOW", "ENVIRONMENT", "OWNER", "GRANTORS", "PACKAGE")
    show(value, as_json, format_table(rows, head))


@publisher.command("reassign")
@example("hexpm/acorn PUBLISHER_ID --owner mara --fetch acme")
@click.argument("package")
@click.argument("id")
@owner_option
@click.option(
    "--fetch",
    "fetches",
    multiple=True,
    metavar="ORGANIZATION",
    help="Grant the publisher's access to this repository in your name. Repeatable.",
)
@as_json
@click.pass_obj
def reassign_publisher(
    options: Options,
    package: str,
    id: str,
    owner: str | None,
    fetches: tuple[str, ...],
    as_json: bool,
) -> None:
    """Change a publisher's owner or grantors, which restarts it.

    The publisher keeps its pinned repository IDs. Without --owner, a working publisher keeps its
    owner. First check who controls the source repository.
    """
    body = {"owner": owner, "repositories": list(fetches)}
    value = options.request("POST", f"{_path(package)}/{quote_segment(id)}/reassign", body=body)
    name = Account(value["owner"] or "").name or "the first owner"
    show(value, as_json, f"Trusted publisher {id} of {package} acts for {name}")


@publisher.command("revoke")
@example("hexpm/acorn PUBLISHER_ID --fetch acme")
@click.argument("package")
@click.argument("id")
@click.option(
    "--fetch", required=True, metavar="ORGANIZATION", help="The repository that jobs fetch from."
)
@as_json
@click.pass_obj
def revoke_grant(options: Options, package: str, id: str, fetch: str, as_json: bool) -> None:
    """Revoke a publisher's access to a repository immediately."""
    path = f"{_path(package)}/{quote_segment(id)}/grants/{quote_segment(fetch)}"
    value = options.request("DELETE", path)
    show(value, as_json, f"Trusted publisher {id} of {package} can no longer fetch from {fetch}")


@publisher.command("remove")
@example("acme/core PUBLISHER_ID")
@click.argument("package")
@click.argument("id")
@as_json
@click.pass_obj
def remove_publisher(options: Options, package: str, id: str, as_json: bool) -> None:
    """Remove a trusted publisher and revoke its keys immediately."""
    value = options.request("DELETE", f"{_path(package)}/{quote_segment(id)}")
    show(value, as_json, f"Removed trusted publisher {id} from {package}")


@publisher.command("only")
@example("acme/core")
@click.argument("package")
@click.option("--off", is_flag=True, help="Allow owners to publish again.")
@as_json
@click.pass_obj
def only(options: Options, package: str, off: bool, as_json: bool) -> None:
    """Require trusted publishing for a package."""
    value = options.request("POST", f"{_path(package)}/only", body={"only": not off})
    who = "owners and trusted publishers" if off else "trusted publishers only"
    show(value, as_json, f"{package} accepts releases from {who}")


COMMANDS = (issuer, publisher)
