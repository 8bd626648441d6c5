"""The issuer URLs under which this hub has known its SSO providers.

Identities and SCIM matches are keyed by a hash of the URL, which cannot be rewritten without the
claim. A provider that moves therefore retains its earlier URLs, and lookups try each of them.
"""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime

import msgspec

from cluster import Transaction, View
from hexhub.domain.core import audit
from hexhub.domain.core.audit import Origin
from hexhub.domain.core.sso_issuers import REPLACED, RETIRED, SETTING, load, load_retired
from hexhub.errors import Invalid, Unavailable
from hexhub.schema import Setting

ADVICE = (
    "If the provider only moved, run `hexhub sso move`. "
    "If it was replaced by another one, run `hexhub sso move --new-provider`"
)


class IssuerChanged(Unavailable):
    """The user is known under another issuer URL. A directory repeats a request after a 503."""

    def __init__(self, earlier: str) -> None:
        super().__init__(f"This user belongs to the earlier issuer {earlier}. {ADVICE}.")


def _store(tx: Transaction, known: dict[str, str]) -> None:
    if known != load(tx):
        tx.put(Setting(name=SETTING, value=msgspec.json.encode(known)))


def urls(view: View, issuer: str) -> list[str]:
    """Return every URL of the provider at `issuer`, starting with that one."""
    known = load(view)
    own = known.get(issuer) or issuer
    return [issuer, *(url for url, id in known.items() if id == own and url != issuer)]


def undecided(view: View, issuer: str) -> list[str]:
    """Return the earlier URLs for which no operator has stated whether they are this provider's."""
    own = urls(view, issuer)
    return [url for url, id in load(view).items() if id != REPLACED and url not in own]


def replaced(view: View, issuer: str) -> list[str]:
    """Return the URLs of the providers that an operator declared to be different ones."""
    return [url for url, id in load(view).items() if id == REPLACED and url != issuer]


def succeeds(view: View, issuer: str, earlier: str) -> bool:
    """Whether the provider at `earlier` was replaced, and the one at `issuer` was not."""
    known = load(view)
    return known.get(earlier) == REPLACED and known.get(issuer) != REPLACED


def unknown(view: View, issuers: Iterable[str]) -> list[str]:
    """Return the URLs that were never registered."""
    return sorted(set(issuers) - load(view).keys())


def register(tx: Transaction, *issuers: str) -> None:
    """Remember that accounts are matched under these URLs."""
    _store(tx, load(tx) | {url: url for url in unknown(tx, issuers)})


def move(
    tx: Transaction, origin: Origin, issuer: str, earlier: str | None, now: datetime, *, same: bool
) -> list[str]:
    """Decide whether `earlier`, or every undecided URL, is the provider at `issuer`.

    Returns those URLs. Raises Invalid (field `from`).
    """
    tx.mark_revocation()
    known = load(tx)
    chosen = [earlier] if earlier else undecided(tx, issuer)
    if earlier and (earlier not in known or earlier == issuer):
        others = ", ".join(url for url in known if url != issuer) or "none"
        raise Invalid({"from": f"is not an earlier issuer of this hub (earlier issuers: {others})"})
    # Equal subjects of two different providers would open each other's accounts.
    if same and len({known[url] for url in chosen}) > 1:
        raise Invalid({"from": f"name the provider's earlier URL, one of {', '.join(chosen)}"})
    own = known.get(issuer) or issuer
    if same:
        chosen = list(dict.fromkeys(url for each in chosen for url in urls(tx, each)))
    chosen = [url for url in chosen if url != issuer]
    _store(tx, known | {issuer: own} | dict.fromkeys(chosen, own if same else REPLACED))
    if chosen:
        params: audit.Params = {"issuer": issuer, "from": chosen, "new_provider": not same}
        audit.record(tx, origin, "sso.move", params, now)
        if not same:
            retired = load_retired(tx) | {url for url in chosen if known[url] != REPLACED}
            tx.put(Setting(name=RETIRED, value=msgspec.json.encode(sorted(retired))))
    return chosen
