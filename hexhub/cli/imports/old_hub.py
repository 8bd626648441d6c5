"""Derives the changes on a hub before 0.4.0, which does not report them, from its audit log."""

from __future__ import annotations

from collections import defaultdict

import msgspec

from hexhub.cli.framework.node import Options
from hexhub.domain.publishing import import_history
from hexhub.schema import AuditRecord


class OldHubLog:
    """The package records of a repository, as they were when this was created. Raises Failed."""

    def __init__(self, options: Options, repository: str) -> None:
        self._repository = repository
        self._records: dict[str, list[AuditRecord]] = defaultdict(list)
        after = 0
        while rows := options.request("GET", "/audit", query={"after": str(after)}):
            after = rows[-1]["place"]
            for row in rows:
                if row["action"] == "organization.create" and row["organization"] == repository:
                    self._records.clear()  # These belong to a deleted organization.
                elif row["package"]:
                    record = msgspec.convert(row | {"previous": None, "hash": None}, AuditRecord)
                    if import_history.concerns(record, repository):
                        record.params["package"].pop("meta", None)  # large, and not needed
                        self._records[row["package"].partition("/")[0]].append(record)

    def replay(self, name: str) -> tuple[import_history.Changes, dict[str, str]]:
        """Return the changes of a package, and the levels of its recorded owners."""
        records = sorted(self._records.get(name, ()), key=lambda each: (each.package, each.moment))
        return import_history.replay(records, self._repository)
