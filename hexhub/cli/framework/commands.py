"""The table of top-level commands, whose modules are imported on first use.

Some commands need the whole application, which takes five times as long to import as the rest:
`hexhub rules list` should not wait for it.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, MutableMapping
from importlib import import_module
from typing import Any

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.framework.groups import ALIASES, Command

COMMAND_MODULES: Mapping[str, tuple[str, ...]] = {
    "advisory": ("security.advisory",),
    "apply": ("automation.hub_config",),
    "audit": ("maintenance.audit",),
    "backup": ("maintenance.backup",),
    "check": ("security.check",),
    "client": ("accounts.client",),
    "cluster": ("maintenance.cluster", "maintenance.cluster_recovery"),
    "completion": ("documentation.completion",),
    "compact": ("maintenance.compact",),
    "config": ("server.config", "server.config_init"),
    "doctor": ("doctor",),
    "downloads": ("security.download_history",),
    "export": ("automation.hub_config",),
    "gen-config": ("server.gen_config", "server.service"),
    "health": ("diagnostics.health",),
    "help": ("documentation.help",),
    "webhook": ("automation.webhooks",),
    "import": ("imports.importing", "imports.import_hub"),
    "issuer": ("security.trusted_publishing",),
    "job": ("jobs",),
    "key": ("accounts.key",),
    "login": ("accounts.login",),
    "logout": ("accounts.login",),
    "man": ("documentation.manual",),
    "mcp": ("automation.mcp",),
    "mirror": (
        "mirroring.bundle_export",
        "mirroring.bundle_import",
        "mirroring.complete",
        "mirroring.overrides",
        "mirroring.sources",
    ),
    "network": ("accounts.network",),
    "announcement": ("maintenance.announcement",),
    "org": (
        "accounts.org",
        "accounts.members",
        "accounts.invitations",
        "packages.publishing",
        "packages.removals",
    ),
    "package": (
        "packages.package",
        "packages.package_export.command",
        "packages.publishing",
        "packages.removals",
    ),
    "policy": ("security.policy",),
    "public-key": ("packages.public_key",),
    "publish": ("packages.publish",),
    "publisher": ("security.trusted_publishing",),
    "quota": ("packages.quota",),
    "retention": ("packages.retention",),
    "routes": ("documentation.routes",),
    "rules": ("security.rules",),
    "secret": ("server.secret",),
    "serve": ("server.serve",),
    "service": ("server.service_install", "server.service_rotation"),
    "signing-key": ("security.signing_key",),
    "sso": ("accounts.sso", "accounts.scim"),
    "status": ("diagnostics.status",),
    "storage": ("maintenance.storage",),
    "tables": ("maintenance.tables",),
    "takeover": ("maintenance.takeover",),
    "vendor": ("mirroring.upstream",),
    "user": ("accounts.user",),
    "verify": ("security.verify",),
    "version": ("documentation.version",),
    "whoami": ("accounts.login",),
}
"""The first module has the command (in its COMMANDS), the others add subcommands to it."""

SECTIONS: Mapping[str, Mapping[str, str]] = {
    "Server": {
        "serve": "Run a node in the foreground.",
        "service": "Install the systemd service and rotate its root secret.",
        "config": "Show, validate and reload settings.",
        "gen-config": "Generate load balancer, systemd or Compose files.",
        "status": "Summarize the cluster, problems, mirror and backups.",
        "health": "Check the health of a node.",
        "doctor": "Diagnose problems and suggest fixes.",
        "cluster": "Manage cluster membership and node maintenance.",
    },
    "Remote administration": {
        "login": "Log in to a hub as an administrator.",
        "logout": "Revoke a login and delete its stored credentials.",
        "whoami": "Show the hub, user and permission that commands use.",
    },
    "Users and access": {
        "user": "Manage user accounts.",
        "org": "Manage organizations, members and invitations.",
        "key": "Manage API keys.",
        "sso": "Manage single sign-on (SSO) and SCIM.",
        "client": "Manage OAuth clients.",
        "network": "Block IP addresses or exempt them from rate limits.",
    },
    "Packages": {
        "package": "Manage packages, approvals and reserved names.",
        "publish": "Publish a package tarball.",
        "mirror": "Manage the mirror's cached packages and allowed sources.",
        "vendor": "Mirror vendor repositories and hex.pm organizations.",
        "import": "Import packages from another registry or a backup.",
        "retention": "Manage retention policies for old releases.",
        "quota": "Manage repository quotas.",
        "public-key": "Print the registry's public key in PEM format.",
    },
    "Supply chain security": {
        "check": "Check a lock file for vulnerable releases.",
        "verify": "Verify a tarball's checksum and build provenance.",
        "advisory": "Add security advisories and accept known risks.",
        "rules": "Block releases by name, age, advisory or license.",
        "policy": "Manage signed dependency policies.",
        "publisher": "Manage trusted publishers (CI without API keys).",
        "issuer": "Manage OIDC issuers for trusted publishing.",
        "signing-key": "List and rotate the registry signing key.",
    },
    "Data and maintenance": {
        "backup": "Create, list, verify and restore backups.",
        "takeover": "Make this hub the owner of its storage and backups.",
        "storage": "Verify, clean up and migrate object storage.",
        "tables": "Check and rebuild the database tables.",
        "compact": "Reclaim unused disk space in the database and Raft log.",
        "job": "List, follow and stop long-running jobs.",
        "secret": "Rotate the root secret and repair encrypted values.",
        "audit": "Export and verify the audit log.",
        "downloads": "List which credentials downloaded which releases.",
        "announcement": "Manage the announcement that Hex clients display.",
    },
    "Automation": {
        "apply": "Apply configuration files (configuration as code).",
        "export": "Print the hub's configuration as YAML for `apply`.",
        "webhook": "Manage webhooks.",
        "mcp": "Run an MCP server over stdio for a coding assistant.",
    },
    "Reference": {
        "help": "Show help for a command.",
        "man": "Print the man page.",
        "completion": "Print a shell completion script.",
        "routes": "List HTTP routes and their required permissions.",
        "version": "Print the HexHub version.",
    },
}
"""The grouping in `--help` and docs/reference/cli.md. It repeats the summaries, so `--help` imports no command."""

EXIT_CODES = {
    ExitCode.SUCCESS: "success",
    ExitCode.FAILURE: "failure",
    ExitCode.USAGE: "usage error",
    ExitCode.NOT_FOUND: "not found",
    ExitCode.PERMISSION_DENIED: "permission denied",
    ExitCode.INVALID: "invalid, blocked by a rule, or already exists",
    ExitCode.UNAVAILABLE: "node unreachable, no quorum, or check incomplete",
    ExitCode.CORRUPT: "corrupt or modified data",
    ExitCode.PARTIAL: "partial success; the output lists what remains",
    ExitCode.PLAN_HAS_CHANGES: "the plan has changes (`apply --plan --exit-code`)",
    ExitCode.INTERRUPTED: "interrupted",
}


def find_command(path: str) -> Command | None:
    """Import the command that `path` begins with, such as `user create` or an alias of it."""
    first, *rest = path.split()
    command: Any = Commands().get(ALIASES.get(first, first))
    for word in rest:
        command = getattr(command, "commands", {}).get(word, command)
    return command if isinstance(command, Command) else None


class Commands(MutableMapping[str, click.Command]):
    """A read-only mapping that imports each command when click looks it up."""

    def __getitem__(self, word: str) -> click.Command:
        home, *_ = [import_module(f"hexhub.cli.{name}") for name in COMMAND_MODULES[word]]
        declared: tuple[Command, ...] = home.COMMANDS
        command = next(command for command in declared if command.name == word)
        command.mount(word)
        return command

    def __iter__(self) -> Iterator[str]:
        return iter(COMMAND_MODULES)

    def __len__(self) -> int:
        return len(COMMAND_MODULES)

    def __setitem__(self, word: str, command: click.Command) -> None:
        raise TypeError("add a command to COMMAND_MODULES")

    def __delitem__(self, word: str) -> None:
        raise TypeError("remove a command from COMMAND_MODULES")
