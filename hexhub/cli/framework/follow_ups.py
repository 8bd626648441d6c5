"""Makes the commands that a message suggests address the same hub as the current command."""

from __future__ import annotations

import re
import shlex

import click

from hexhub.cli.framework.commands import COMMAND_MODULES, find_command
from hexhub.cli.framework.node import Options

SUGGESTION = re.compile(
    r"(?<!\w)'[^'\n]*'"  # skips quoted arguments, which are user text
    r"|on the connected hub[^`\n]{0,200}[`\n] {0,8}hexhub "  # skips a command for the exporting hub
    r"|(?<![\w/.-])hexhub (?=(([a-z-]+)(?: [a-z-]+)?))"
)
NODE_COMMANDS = ("cluster drain", "cluster undrain", "compact", "config reload", "storage ")


def with_hub(message: str) -> str:
    """Add the current `--hub` options to each `hexhub` command in a message.

    Do not pass stored data. HEXHUB_HUB needs no option, because the next command inherits it.
    """
    context = click.get_current_context(silent=True)
    options = context.find_object(Options) if context else None
    if options is None or (options.hub is None and options.target_node is None):
        return message

    def insert_options(match: re.Match[str]) -> str:
        command = find_command(match[1]) if match[2] in COMMAND_MODULES else None
        if command is None or not command.target.uses_operator_routes:
            return match[0]
        words = ["hexhub"]
        if options.hub is not None:
            words += ["--hub", options.hub_url if options.is_remote else ""]
        if options.target_node and match[1].startswith(NODE_COMMANDS):
            words += ["--node", options.target_node]
        words += ["--hub-ca-file", options.hub_ca_file] if options.hub_ca_file else []
        words += ["--hub-allow-http"] if options.hub_allow_http else []
        return shlex.join(words) + " "

    return SUGGESTION.sub(insert_options, message)
