"""The topology of "Expand the production setup", after an operator has let its settings drift."""

import base64

from tests.operator_model.backup_history import KEEP
from tests.operator_model.site import NAMES, PATIENCE_S, USER, Site
from tests.support.node import PASSWORD
from tests.support.polling import until

STRICT = ("hub1", "hub4")
"""Only these machines disable Basic authentication."""
BASIC = "Basic " + base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()


class ManualSite(Site):
    """Each machine has its own backup directory, retention and passphrase."""

    shares_backups = False

    def add_machine(self, name, **settings):
        number = len(self.machines)
        backups, keep = self.folder / f"backups-{number}", KEEP + number % 2
        if name in NAMES:
            self.history.watch(self.add_volume(backups), keep)
        own = {
            "HEXHUB_BACKUP_DIR": str(backups),
            "HEXHUB_BACKUP_KEEP": str(keep),
            "HEXHUB_BACKUP_PASSPHRASE_FILE": None,
            "HEXHUB_BACKUP_PASSPHRASE": f"the passphrase of machine {number}",
            "BASIC_AUTH": "false" if name in STRICT else None,
        }
        return super().add_machine(name, **own | settings)

    def set_join_targets(self):
        """From its next start, each voter names the previous one in CLUSTER_JOIN."""
        for number, voter in enumerate(self.voters):
            voter.environment["CLUSTER_JOIN"] = self.voters[number - 1].address

    def check(self, *, everywhere=False):
        self.set_join_targets()
        super().check(everywhere=everywhere)
        for node in self.live():
            self._check_settings(node)

    def _check_settings(self, node):
        is_strict = any(each.name in STRICT for each in (node, *self.voters))
        status = 401 if is_strict else 200

        def follows_voters():
            differences = node.operator("GET", "/cluster")["setting_differences"]
            is_reported = any(each["setting"] == "HEXHUB_BACKUP_PASSPHRASE" for each in differences)
            return (
                is_reported == (len(self.voters) > 1)
                and node.status("/api/users/me", BASIC) == status
            )

        until(follows_voters, f"{node.name} reports differences, and returns {status}", PATIENCE_S)


class ListedSite(ManualSite):
    """Every voter has the same CLUSTER_JOIN, which also lists unused names and former members."""

    @property
    def member_list(self):
        return self.settings["CLUSTER_NODES"]

    def set_join_targets(self):
        for voter in self.voters:
            voter.environment["CLUSTER_JOIN"] = self.member_list
            voter.environment.pop("CLUSTER_NODES", None)
