"""Finds the advisories that probably name the wrong repository or package."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping

from cluster import View
from hexhub.domain.accounts import viewers
from hexhub.domain.catalog.typed_packages import Intent, PackageResolver, UpstreamNames
from hexhub.domain.core.typed_names import with_suggestions
from hexhub.schema import PUBLIC, Advisory


def review(
    view: View,
    ids: Iterable[str],
    upstreams: Mapping[str, UpstreamNames],
    only: Collection[str] | None,
) -> dict[str, str]:
    """Return a warning by ID. Most public packages are unknown to a hub, so they need a namesake."""
    resolver, warnings = PackageResolver(view, viewers.UNRESTRICTED, upstreams, only), {}
    for id in ids:
        row = view.get(Advisory, id)
        for package in row.packages if row and not row.withdrawn_at else ():
            repository, _, name = package.partition("/")
            if only is not None and name not in only:
                continue  # another source's record names it
            is_public = repository == PUBLIC
            found = resolver.resolve(
                repository, name, Intent.SEARCH_OR_BLOCK, spelling=not is_public and only is None
            )
            likely = [
                f"pkg:hex/{each}"
                for each in found.suggestions
                if row and str(each) not in row.packages
            ]
            if not found.matched and (likely or not is_public):
                warnings[id] = with_suggestions(f"names {package}, which is unknown", likely)
    return warnings
