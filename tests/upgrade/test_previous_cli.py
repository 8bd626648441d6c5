"""The previous release's CLI works with a new node, and the new CLI with its node."""

import json
import sys

from tests.hexhub.packages import package
from tests.ports import free_ports
from tests.support.members import MemberNode
from tests.support.node import ROOT, RunningNode, run
from tests.support.polling import until
from tests.upgrade import releases

# The commands come from that release's own tree and examples. Their absolute paths move below the
# folder in the first argument.
RUN_COMMANDS = """
import json, shlex, sys
import click
from click.testing import CliRunner
from hexhub.cli import hexhub
from hexhub.cli.common.failures import Failed
try:
    from hexhub.cli.framework.examples import examples_for
except ModuleNotFoundError:  # since 0.9.0, each command has its own
    def examples_for(path):
        command = hexhub
        for name in path.split():
            command = command.get_command(click.Context(command), name)
        return command.examples

CHANGING = "org key client issuer publisher network notice package quota retention rules sso".split()
READING = {"list", "show", "status", "export", "doctor", "allowed", "reserved", "staged", "clashes"}

def paths(group):
    context = click.Context(group)
    for name in group.list_commands(context):
        command = group.get_command(context, name)
        yield from ([name, *rest] for rest in (paths(command) if isinstance(command, click.Group) else [[]]))

every = list(paths(hexhub))
changes = [
    [sys.argv[1] + word if word.startswith("/") else word for word in shlex.split(line)[1:]]
    for path in every
    if path[0] in CHANGING and path[-1] not in ("delete", "scan")
    for line in examples_for(" ".join(path))
]
reads = [[*path, *option] for path in every if path[-1] in READING for option in ([], ["--json"])]
codes = {}
for words in changes + reads:
    try:
        result = CliRunner().invoke(hexhub, words, catch_exceptions=False)
    except Failed as error:
        result = error
    codes[" ".join(words).replace(sys.argv[1], "")] = result.exit_code
print(json.dumps(codes))
"""


def exit_codes(folder, node_code, cli_code):
    folder.mkdir()
    node = RunningNode(folder, {}, node_code)
    try:
        node.create_user("mara")
        node.create_user("nora")
        node.command("org", "create", "acme", "--admin", "mara")
        key = node.create_key("mara", "api")
        for version in ("1.0.0", "1.2.0"):
            assert node.publish(package("core", version), key, "acme").status == 201
        if node_code == ROOT:  # a permission that the CLI of 0.5.0 does not know
            node.command("key", "create", "new", "--org", "acme", "--preset", "publish-only")
        (folder / "srv").mkdir()
        command = [sys.executable, "-c", RUN_COMMANDS, str(folder)]
        done = run(command, cwd=cli_code, environment=node.environment)
        assert done.code == 0, done.text
        return json.loads(done.stdout.splitlines()[-1])
    finally:
        assert node.stop() == 0


@releases.previous
def test_the_exit_codes_are_those_of_its_own_node(tmp_path, release):
    previous = releases.check_out(release)
    expected = exit_codes(tmp_path / "old", previous, previous)
    assert expected["export --json"] == 0
    assert expected["package export /srv/hex"] == 0
    assert (tmp_path / "old/srv/hex").is_dir()
    assert list(expected.values()).count(0) > 60
    assert exit_codes(tmp_path / "new", ROOT, previous) == expected


@releases.previous
def test_the_new_cli_shows_why_a_node_has_not_started(tmp_path, release):
    own, absent = free_ports(2)
    settings = {
        "CLUSTERING_ENABLED": "true",
        "CLUSTER_PORT": str(own),
        "CLUSTER_NODES": f"hub1@127.0.0.1:{own},hub2@127.0.0.1:{absent}",
    }
    node = MemberNode(tmp_path / "hub1", "hub1", settings, releases.check_out(release))
    try:
        node.root = ROOT  # only the CLI
        reason = "waiting for 1 more node"
        until(lambda: reason in node.try_command("cluster", "status").stdout, reason)
    finally:
        node.stop()
