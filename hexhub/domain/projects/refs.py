"""The Git refs under which a project stores lock files: branches, tags and merge requests.

A branch or tag is stored under its short name. If that name belongs to a ref of the other type, it
retains its `refs/` prefix, so that neither replaces the other.
"""

from __future__ import annotations

import re
from typing import Literal

from cluster import View
from hexhub.domain.core.actors import Actor
from hexhub.errors import BadParameter
from hexhub.schema import ProjectLock

MAIN = ("main", "master", "trunk")
DEVELOP = ("develop", "development", "dev")
"""Without one of `MAIN`, these precede the oldest branch, which is often the one that added the job."""
LENGTH_MAX = 200
BRANCHES, TAGS = "refs/heads/", "refs/tags/"
_ENDS_IN_VERSION = re.compile(r"(?:[0-9]\.[0-9]++(?:\.[0-9]++[-+][\w.+-]{1,64})?|\bv[0-9]++)\Z")
_MERGE_REQUEST = re.compile(
    r"refs/(pull|merge-requests)/[0-9]+(/\w+)?|(refs/heads/)?gh-readonly-queue/.+"
)
_MALFORMED = re.compile(
    r"[\s~^:?*\[\\]|\.\.|@\{|//|\A/|[/.]\Z"  # Git forbids these
    r"|(\A|/)\$"  # a variable that was not expanded
    r"|\A(refs/(heads|tags)/)?HEAD\Z|\Arefs(/[^/]*)?\Z"
)


def validate(ref: str) -> None:
    """Raise BadParameter unless an upload may use this ref. Nothing is trimmed or corrected."""
    if not ref:
        raise BadParameter("ref", "is empty, as with an unset CI variable. Name the branch or tag")
    if len(_short_name(ref)) > LENGTH_MAX or not ref.isprintable():
        raise BadParameter("ref", f"must be at most {LENGTH_MAX} printable characters")
    if _MALFORMED.search(ref):
        raise BadParameter(
            "ref",
            f"must name a branch, tag or merge request, but is {ref!r}. Send a URL-encoded "
            "Git ref, such as refs/heads/main, refs/tags/v1.4.0 or refs/pull/12/merge. "
            "With the generated command, set HUB_REF",
        )


def default_for(actor: Actor) -> str:
    """Return the ref of an upload that names none: a CI job's merge request, or `main`."""
    key = actor.key or actor.exchanged_key
    ref = key.provenance.ref if key and key.provenance else None
    return ref if ref and _MERGE_REQUEST.fullmatch(ref) else MAIN[0]


def _short_name(ref: str) -> str:
    return re.sub(r"\Arefs/(heads|tags)/", "", ref)


def _names_tag(ref: str) -> bool:
    return ref.startswith(TAGS) or ("/" not in ref and bool(_ENDS_IN_VERSION.search(ref)))


def is_tag(lock: ProjectLock) -> bool:
    """Whether this is a release's lock file, which never expires."""
    if lock.ref in MAIN:  # 0.12.0 stored a tag of that name over the branch
        return False
    return _names_tag(lock.ref) if lock.is_tag is None else lock.is_tag


def type_of(lock: ProjectLock) -> Literal["branch", "tag", "merge_request"]:
    """Return the type of a stored ref."""
    if is_tag(lock):
        return "tag"
    return "merge_request" if _MERGE_REQUEST.fullmatch(lock.ref) else "branch"


def describe(lock: ProjectLock) -> str:
    """Return the type and name of a stored ref, such as `tag v1.4.0`."""
    return f"{type_of(lock).replace('_', ' ')} {lock.ref}"


def has_other_type(lock: ProjectLock | None, *, as_tag: bool) -> bool:
    """Whether a stored ref is known to have the other type. Before 0.12.0, none was recorded."""
    return lock is not None and lock.is_tag is not None and is_tag(lock) != as_tag


def resolve(view: View, organization: str, project: str, given: str) -> tuple[str, bool]:
    """Return the name under which a ref is or would be stored, and whether it is a tag."""
    if len(name := _short_name(given)) > LENGTH_MAX:  # too long for a key
        raise BadParameter("ref", f"must be at most {LENGTH_MAX} printable characters")
    if (stored := view.get(ProjectLock, organization, project, given)) is not None:
        return given, is_tag(stored)
    as_tag = _names_tag(given)
    is_taken = (
        not name
        or name.startswith("refs/")
        or (as_tag and name in MAIN)
        or has_other_type(view.get(ProjectLock, organization, project, name), as_tag=as_tag)
    )
    return given if is_taken else name, as_tag
