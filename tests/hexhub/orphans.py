"""Finds rows whose declared parent does not exist."""

from hexhub.domain.cascade.table_lifecycles import KEEP, LIFECYCLES, ChildOf, OfPackage
from hexhub.schema import PUBLIC, Organization, Package, Publisher


def orphans(view):
    return [
        row
        for table, links in LIFECYCLES.items()
        if any(isinstance(link, ChildOf | OfPackage) for link in links)
        for row in view.scan(table)
        if not _has_parents(view, row, links)
    ]


def _has_parents(view, row, links):
    # Links through the same fields are alternatives: an owner is a user or an organization.
    found = {}
    for link in links:
        if isinstance(link, OfPackage):
            found["package"] = _has_package(view, row, link)
        elif isinstance(link, ChildOf):
            found[link.fields] = found.get(link.fields) or _has_parent(view, row, link)
    return all(found.values())


def _has_parent(view, row, link):
    values = [getattr(row, field) for field in link.fields]
    if link.delete is KEEP or values in ([None], [""], [PUBLIC]):
        return True
    key = [value.removeprefix(link.format_key("")) for value in values]
    return view.get(link.parent, *key) is not None


def _has_package(view, row, link):
    if link.remove is KEEP or view.get(Package, row.repository, getattr(row, link.name_field)):
        return True
    if row.repository != PUBLIC:
        return link.revert_private is KEEP and view.get(Organization, row.repository) is not None
    return not row.acts_for if isinstance(row, Publisher) else getattr(row, "preconfigured", False)
