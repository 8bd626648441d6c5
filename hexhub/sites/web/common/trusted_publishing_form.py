"""The trusted publisher form, shared by package and organization pages."""

from __future__ import annotations

from operator import attrgetter
from typing import TYPE_CHECKING

from hexhub.domain.trusted_publishing import ci_claims, issuers, publishers
from hexhub.domain.trusted_publishing.publisher_notices import REF_PATTERN
from hexhub.errors import Invalid, NotFound
from hexhub.http.call import Call
from hexhub.schema import Issuer, Publisher
from hexhub.sites.web.common.form_pipelines import form_text

if TYPE_CHECKING:
    from cluster import Transaction, View

FIELDS = "package, issuer=CI provider, sources=Source repository, workflow, branch, environment"
ADD = "Add trusted publisher", "Trusted publisher added.", FIELDS
NAMES = {"claims": "sources"}
"""Maps domain field names to form field names."""
_TERMS = attrgetter("issuer", "claims", "workflow", "environment")


def selectable_issuers(view: View) -> list[Issuer]:
    """List the selectable issuers: those whose tokens identify the source repository."""
    return [each for each in issuers.list_all(view) if each.kind in ci_claims.IDENTITY]


async def add(call: Call, repository: str, package: str) -> Publisher:
    """Add the trusted publisher described by the form. Raises Invalid."""
    issuer = form_text(call, "issuer")
    terms = _claims(call, issuer), form_text(call, "workflow"), form_text(call, "environment")

    def create(tx: Transaction) -> Publisher:
        row = publishers.add(tx, call.origin, repository, package, issuer, *terms, None, call.now)
        others = publishers.of_package(tx, repository, row.package)
        if any(each.created_at != call.now and _TERMS(each) == _TERMS(row) for each in others):
            raise Invalid({"claims": "the package already has this trusted publisher"})
        return row

    return await call.hub.store.transact(create)


def _claims(call: Call, issuer: str) -> dict[str, str]:
    """Return the issuer's claims for the source repository and the branch. Raises Invalid."""
    with call.hub.store.view() as view:
        try:
            kind = issuers.find(view, issuer).kind
        except NotFound:
            raise Invalid({"issuer": "choose a CI system from the list"}) from None
    if (claim := ci_claims.IDENTITY.get(kind)) is None:
        raise Invalid({"issuer": "use `hexhub publisher add` for this CI system"})
    claims = {claim: form_text(call, "sources")}
    if not (branch := form_text(call, "branch").strip().removeprefix("refs/heads/")):
        return claims
    if REF_PATTERN.search(branch) or branch.startswith("refs/"):
        raise Invalid({"branch": "enter one branch, not a pattern or a tag"})
    if kind == "gitlab":  # its `ref` is the same for a tag of that name
        return claims | {"ref": branch, "ref_type": "branch"}
    return claims | {"ref": f"refs/heads/{branch}"}
