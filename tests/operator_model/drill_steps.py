"""Restore drills: a copy with another name and address uses production's backups and bucket."""

import json
from contextlib import contextmanager

from tests.hexhub.packages import package
from tests.operator_model.data_steps import TAKE_OVER, back_up, take_over, use_carelessly
from tests.operator_model.ledger import ORGANIZATION, checksum, tarball_path
from tests.operator_model.membership_steps import succeed
from tests.operator_model.site import PATIENCE_S
from tests.support.polling import until


@contextmanager
def _drill(site, random):
    """Restore the newest backup on a new machine, which may have a route to production."""
    if site.backed_up is None:
        back_up(site, random)
    route = {} if random.random() < 0.5 else {"CLUSTER_NODES": None}
    drill = site.add_machine("drill", **route)
    drill.command("backup", "restore", str(site.backups), *site.passphrase_option)
    drill.start()
    yield drill
    site.check()  # while the drill runs
    drill.erase()


def _ownership(node):
    """The states of the storage and the backup directory."""
    locations = json.loads(succeed(node, "takeover", "--dry-run", "--json").stdout)
    return {locations[each]["ownership"] for each in ("storage", "backups")}


def _assert_owner(site):
    for node in site.live(site.voters):
        until(lambda node=node: _ownership(node) == {"owned"}, f"{node.name} owns", PATIENCE_S)


def drill_untouched(site, random):
    """Only read from the drill. Production needs no takeover afterwards."""
    with _drill(site, random) as drill:
        until(lambda: drill.state().get("state") == "copy", "the drill is a copy", PATIENCE_S)
        response = drill.request("GET", tarball_path("pkg0"), key=site.key)
        assert (response.status, checksum(response.body)) == (200, site.ledger.releases["pkg0"])
    _assert_owner(site)


def drill_carelessly(site, random):
    """Publish, remove, sweep and back up on the drill."""
    with _drill(site, random) as drill:
        assert drill.publish(package("rehearsal"), site.key, ORGANIZATION).status != 500
        use_carelessly(drill)
    node = random.choice(site.live(site.voters))
    if _ownership(node) != {"owned"}:  # the drill has registered as a second writer
        succeed(node, *TAKE_OVER)
    _assert_owner(site)


def drill_with_takeover(site, random):
    """Take over on the drill by mistake. Production keeps serving, and takes its locations back.

    The drill may now delete, so it is given nothing to delete. The takeover also starts a backup,
    which may expire production's.
    """
    with _drill(site, random) as drill:
        cluster = drill.cluster_id()
        site.history.owners.add(cluster)
        succeed(drill, *TAKE_OVER)
        until(lambda: site.history.created_by(cluster), "a backup", PATIENCE_S)
        site.history.release_older()
        assert {each.state()["state"] for each in site.live()} == {"active"}
    take_over(site, random.choice(site.live(site.voters)))
    site.history.release_older()
    _assert_owner(site)
