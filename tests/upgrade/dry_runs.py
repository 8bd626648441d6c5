"""Previews the upgrade of a stopped node."""

from click.testing import CliRunner

from hexhub.cli import hexhub


def dry_run(node, *options):
    result = CliRunner(env=node.environment).invoke(hexhub, ["serve", "--dry-run", *options])
    assert result.exit_code == 0, result.output
    return result.stdout
