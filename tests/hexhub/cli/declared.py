"""The targets and examples that the commands declare, by path."""

from hexhub.cli.framework import targets
from hexhub.cli.framework.commands import Commands, find_command


def _walk(commands):
    for command in commands.values():
        if getattr(command, "invoke_without_command", True):
            yield command
        yield from _walk(getattr(command, "commands", {}))


_ALL = {each.path: each for each in _walk(Commands())}
LOCAL_ONLY = {path: why for path, each in _ALL.items() if (why := each.target.local_reason)}
STANDALONE = {path for path, each in _ALL.items() if each.target is targets.STANDALONE}
HUB_WIDE = {path for path, each in _ALL.items() if each.target.is_hub_wide}
EXAMPLE_ARGUMENTS = {
    path: [line.removeprefix(f"hexhub {path} ") for line in each.examples]
    for path, each in _ALL.items()
    if each.examples
}


def examples_for(path):
    return _ALL[path].examples if path in _ALL else []


def uses_operator_routes(path):
    return find_command(path).target.uses_operator_routes
