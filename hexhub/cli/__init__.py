"""The `hexhub` command: its root group, global options and error handling."""

from __future__ import annotations

import sys
from collections.abc import Mapping
from typing import Any

import click

from hexhub import __version__
from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.progress import Progress
from hexhub.cli.framework import node
from hexhub.cli.framework.commands import EXIT_CODES, SECTIONS, Commands
from hexhub.cli.framework.follow_ups import with_hub
from hexhub.cli.framework.global_options import add_global_options
from hexhub.cli.framework.groups import CommandGroup
from hexhub.errors import CannotStart

MEANT = {"start": "serve", "run": "serve", "up": "serve", "init": "config init"}
"""Suggestions for commands that other tools have, which a spelling match would not find."""


COMMON_EXAMPLES = (
    ("hexhub serve", "Run a node."),
    ("hexhub status", "Check for problems."),
    ("hexhub org create acme --admin mara", "Add a private repository."),
    ("hexhub key create ci --org acme --preset fetch", "Create a key for CI."),
    ("hexhub package show acme/core", "Inspect a package."),
)


class _Hexhub(CommandGroup):
    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        with formatter.section("Examples"):
            formatter.write_dl(COMMON_EXAMPLES, col_max=50)
        super().format_options(ctx, formatter)

    def sections(self) -> Mapping[str, Mapping[str, str]]:
        return SECTIONS

    def format_epilog(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        with formatter.section("Exit codes"):
            formatter.write_dl([(str(code), text) for code, text in EXIT_CODES.items()])

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        command = super().get_command(ctx, cmd_name)
        if command is not None:
            add_global_options(command)
        return command

    def invoke(self, ctx: click.Context) -> Any:
        try:
            return super().invoke(ctx)
        except node.Failed as error:
            raise node.Failed(with_hub(str(error)), error.exit_code) from error

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        if args[0] in MEANT:
            ctx.fail(f"No such command '{args[0]}'. Did you mean 'hexhub {MEANT[args[0]]}'?")
        return super().resolve_command(ctx, args)


@click.group(
    cls=_Hexhub,
    commands=Commands(),
    context_settings={"help_option_names": ["-h", "--help"]},
)
@click.option("--data-dir", metavar="DIR", help="The data directory of the target node.")
@click.option("--config", "config_file", metavar="FILE", help="A TOML settings file.")
@click.option(
    "--hub", metavar="URL", help="Administer this hub instead of the local node.  [env: HEXHUB_HUB]"
)
@click.option("--node", metavar="NAME", help="With --hub, run the command on this cluster member.")
@click.option(
    "--hub-ca-file",
    envvar="HEXHUB_HUB_CA_FILE",
    metavar="FILE",
    help="Additional certificate authorities (PEM) for the hub.  [env: HEXHUB_HUB_CA_FILE]",
)
@click.option(
    "--hub-allow-http",
    envvar="HEXHUB_HUB_ALLOW_HTTP",
    is_flag=True,
    help="Allow unencrypted HTTP to the hub.  [env: HEXHUB_HUB_ALLOW_HTTP]",
)
@click.version_option(__version__, "--version", message="hexhub %(version)s")
@click.pass_context
def hexhub(context: click.Context, /, **global_options: Any) -> None:
    """Run and administer HexHub, a private Hex package repository.

    Most commands connect to the running node through the control socket in its DATA_DIR, or to
    the hub that --hub selects.
    Run `hexhub COMMAND --help` for options and examples.
    """
    context.obj = node.Options(**global_options, with_hub=with_hub)
    context.call_on_close(context.obj.close)


def main() -> None:
    """Run the command and exit with its code."""
    try:
        # In this mode click returns the code of an Exit exception instead of raising it.
        if code := hexhub.main(standalone_mode=False):
            sys.exit(code)
    except click.exceptions.Abort:
        _fail(_interrupted(), ExitCode.INTERRUPTED)
    except click.ClickException as error:
        error.show()
        sys.exit(error.exit_code)
    except node.Failed as error:
        _fail(str(error), error.exit_code)
    except CannotStart as error:
        _fail(str(error), ExitCode.FAILURE)
    except KeyboardInterrupt:
        _fail(_interrupted(), ExitCode.INTERRUPTED)


def _interrupted() -> str:
    reached = Progress.reached
    return f"interrupted after {reached}; run it again to resume" if reached else "interrupted"


def _fail(text: str, code: ExitCode) -> None:
    print(f"hexhub: {text}", file=sys.stderr)
    sys.exit(code)
