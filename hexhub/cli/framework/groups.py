"""The classes of commands and groups. They add targets, examples, job output and aliases."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple, TypeVar

import click

from hexhub.cli.framework.node import Options
from hexhub.cli.framework.targets import ONE_NODE, Target

F = TypeVar("F", bound=Callable[..., object])
ALIASES = {
    "add": "create",
    "create": "add",
    "delete": "remove",
    "remove": "delete",
    "ls": "list",
    "organization": "org",
    "rule": "rules",
    "unreserve": "release",
    "hook": "webhook",
    "webhooks": "webhook",
    "notice": "announcement",
    "upstream": "vendor",
}
"""Alternative spellings. An alias applies only where no command has that name."""


def help_paragraphs(command: click.Command) -> list[str]:
    """Return a command's help as unwrapped paragraphs. The first one is its summary."""
    return [" ".join(part.split()) for part in inspect.cleandoc(command.help or "").split("\n\n")]


def example(arguments: str) -> Callable[[F], F]:
    """Add an example to a command's help, the man page and the reference."""

    def decorate(function: F) -> F:
        vars(function).setdefault("examples", []).insert(0, arguments)
        return function

    return decorate


class JobResult(NamedTuple):
    """A job's JSON. `arguments` has its path parameters, and the flags that were set."""

    value: Any
    as_json: bool
    arguments: dict[str, Any]


class Command(click.Command):
    """`show_job` prints the result for `job attach`, if the command's route runs as a job."""

    def __init__(
        self,
        *arguments: Any,
        target: Target | None = None,
        show_job: Callable[[JobResult], None] | None = None,
        **attributes: Any,
    ) -> None:
        super().__init__(*arguments, **attributes)
        self.show_job, self._own_target, self._function = show_job, target, self.callback
        if not isinstance(self, click.Group) or self.invoke_without_command:
            self.callback = self._run

    def mount(self, path: str, inherited: Target = ONE_NODE) -> None:
        """Complete the command and its subcommands for a path such as `user create`."""
        self.path, self.target = path, self._own_target or inherited
        self.examples = [
            f"hexhub {path} {each}" for each in getattr(self._function, "examples", ())
        ]
        self.epilog = "Exit codes: 0 success, 1 failure, 2 usage error (more: `hexhub --help`)."
        if self.examples:  # click does not rewrap a paragraph that starts with \b
            self.epilog = "\n  ".join(["\b\nExamples:", *self.examples]) + f"\n\n{self.epilog}"
        for name, subcommand in getattr(self, "commands", {}).items():
            if not self.hidden:  # a hidden group shares the commands of a visible one
                subcommand.mount(f"{path} {name}", self.target)

    def _run(self, /, **parameters: Any) -> object:
        if options := click.get_current_context().find_object(Options):
            self.target.select(options, self.path)
        return self._function and self._function(**parameters)


class CommandGroup(Command, click.Group):
    """Resolves aliases, and wraps long summaries where click would truncate them."""

    command_class = Command
    group_class = type  # nested groups use this class too

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """Return the subcommand with this name or alias, or None."""
        return self.commands.get(cmd_name) or self.commands.get(ALIASES.get(cmd_name, ""))

    def sections(self) -> Mapping[str, Mapping[str, str]]:
        """Return the command names and summaries to list under each heading of the help."""
        visible = {name: each for name, each in sorted(self.commands.items()) if not each.hidden}
        return {"Commands": {name: help_paragraphs(each)[0] for name, each in visible.items()}}

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the subcommands and their summaries to the help, grouped by section."""
        width = max(map(len, self.commands))  # aligns the summaries across sections
        for heading, summaries in self.sections().items():
            rows = [(name.ljust(width), summary) for name, summary in summaries.items()]
            with formatter.section(heading):
                formatter.write_dl(rows)
