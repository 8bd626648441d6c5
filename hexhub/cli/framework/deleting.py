"""Confirmation prompt, `--yes` and `--dry-run` for destructive commands."""

from __future__ import annotations

import sys
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import wraps
from typing import Any

import click

from hexhub.cli.framework.node import Failed, Options, print_warnings, show


@dataclass(frozen=True)
class Consent:
    """The `--yes` and `--dry-run` flags, passed to commands as `consent`."""

    yes: bool
    dry_run: bool

    def confirm(
        self, what: str, as_json: bool, *, asks_always: bool = False, warnings: Sequence[str] = ()
    ) -> bool:
        """Return whether to delete `what`. Raises Failed if the user declines.

        Non-interactive callers are not prompted unless `asks_always` is set.
        """
        preview = {"would_delete": what, **({"warnings": list(warnings)} if warnings else {})}
        if self.dry_run:
            show(preview, as_json, f"would delete {what}")
            return False
        if self.yes or not (asks_always or at_terminal()):
            return True
        print_warnings(preview)
        if confirm(f"Delete {what}?"):
            return True
        raise Failed("nothing was deleted")


def confirm(question: str, *, abort: bool = False) -> bool:
    """Ask a yes-or-no question, and name the hub if it is remote. `abort` raises Abort for no."""
    return click.confirm(with_hub_url(question), abort=abort, err=True)


def with_hub_url(text: str) -> str:
    """Prefix a remote hub's URL, so that the user notices a command for the wrong hub."""
    options = click.get_current_context().find_object(Options)
    return f"[{options.hub_url}] {text}" if options is not None and options.is_remote else text


def at_terminal() -> bool:
    """Return whether the command is running interactively."""
    return sys.stdin.isatty()


def confirmation_options(command: Callable[..., None]) -> Callable[..., None]:
    """Add `--yes` and `--dry-run` to a command, and pass them as `consent`."""

    @wraps(command)
    def consented(*arguments: Any, yes: bool, dry_run: bool, **options: Any) -> None:
        command(*arguments, consent=Consent(yes, dry_run), **options)

    dry = click.option("--dry-run", is_flag=True, help="Only show what would be deleted.")
    return click.option("--yes", is_flag=True, help="Do not ask for confirmation.")(dry(consented))
