"""The commands that expand a production hub to a cluster."""

import re
import textwrap

from tests.deploy.manual import blocks
from tests.end_to_end.support.production_install import read_page


def private(commands):
    return commands.replace("gen-config caddy", "gen-config caddy --tls-internal")


def commands_of(page, heading):
    return [private(textwrap.dedent(each)) for each in blocks(f"operations/{page}", heading)]


def inline_command(heading, start, page="cluster-recovery.md"):
    return re.search(rf"`(\S*hexhub {start}.*?)`", read_page(page).partition(f"# {heading}\n")[2])[
        1
    ]


EXPAND, JOIN, CHECK = commands_of("cluster.md", "Expand the production setup")
