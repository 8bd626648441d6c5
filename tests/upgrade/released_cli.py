"""Runs the CLI of a given release."""

import sys

from tests.support.node import run


def hexhub(root, node, *arguments, **environment):
    """Run the CLI of the checkout at `root` against a node."""
    command = [sys.executable, "-m", "hexhub", *arguments]
    return run(command, cwd=root, environment=node.environment | environment)
