"""The stored choice whether the hub accepts new public packages, and its migration."""

from __future__ import annotations

import msgspec

from cluster import Transaction
from hexhub.schema.base import PUBLIC
from hexhub.schema.operations import Setting
from hexhub.schema.rules import Quota

PUBLIC_PACKAGES = "public_packages"
"""The key in the settings table."""
ALLOW, REFUSE = "allow", "refuse"


def convert_zero_quota(tx: Transaction) -> None:
    """Replace a public quota of zero packages with the choice that it stood for."""
    quota = tx.get(Quota, PUBLIC)
    if quota is None or quota.packages != 0:
        return
    tx.put(Setting(name=PUBLIC_PACKAGES, value=REFUSE.encode()))
    if quota.bytes is None:
        tx.delete(quota)
    else:
        tx.put(msgspec.structs.replace(quota, packages=None))
