"""Parses boolean request parameters, and refuses safety parameters that would be ignored.

Hex's own `replace` and `transfer` are not parsed here: they must behave exactly as on hex.pm.
"""

from __future__ import annotations

import difflib
from collections.abc import Iterator

from hexhub.errors import BadParameter, BadRequest
from hexhub.formats.configuration import booleans
from hexhub.http.call import Call
from hexhub.http.routes import Handler

DRY_RUN = ("dry_run", "plan")
"""Synonyms for a preview."""
_BOOLEANS = booleans.WORDS | {"": True}
_OTHER_TOOLS = {
    "dry_run": ("dry", "preview", "noop", "whatif", "simulate", "validateonly", "checkonly"),
    "org": ("tenant", "team", "owner", "namespace", "scope"),
    "repository": ("repo",),
    "package": ("pkg", "name"),
    "ref": ("branch", "branchname", "gitbranch", "tag", "tagname", "gittag", "rev", "revision"),
    "fail": ("severity", "severitythreshold", "minseverity", "threshold", "auditlevel"),
}
"""What other tools call these parameters, in normalized form."""
_NAME_MAX = 40
_NAMES_MAX = 200
_SIMILAR = 0.75
_previewing: set[Handler] = set()


def flag(call: Call, *names: str, default: bool = False) -> bool:
    """Parse a boolean from the query or body; `names` are synonyms, and a bare `?name` is true.

    Raises BadRequest for an unreadable value, and for values that contradict each other.
    """
    values = {_boolean(name, value) for name in names for value in _values(call, name)}
    if len(values) > 1:
        raise BadRequest(f"{' or '.join(names)} is given as both true and false. Send it once.")
    return values.pop() if values else default


def dry_run(call: Call) -> bool:
    """Whether the caller requests a preview. Raises BadRequest, also for a misspelled name."""
    reject_near_misses(call, *DRY_RUN)
    return flag(call, *DRY_RUN)


def reject_near_misses(call: Call, *safety: str, known: tuple[str, ...] = ()) -> None:
    """Raise BadRequest for a parameter that resembles one of `safety`, such as `fail_on`.

    `known` are the route's other parameters, where one of them is similar.
    """
    limit_count(call)
    for name in map(str, (*call.query, *call.body)):
        if name in safety or name in known or len(name) > _NAME_MAX:
            continue
        for intended in safety:
            if resembles(name, intended):
                raise BadRequest(f"Unknown parameter {name!a}. Did you mean '{intended}'?")


def limit_count(call: Call) -> None:
    """Raise BadRequest if the request has too many parameters to compare their spelling."""
    if len(call.query) + len(call.body) > _NAMES_MAX:
        raise BadRequest(f"The request has more than {_NAMES_MAX} parameters.")


def supports_dry_run(handler: Handler) -> Handler:
    """Declare that an API handler honors `dry_run`."""
    _previewing.add(handler)
    return handler


def reject_unsupported_dry_run(call: Call) -> None:
    """Raise BadRequest when a preview is requested of a route that would make the change."""
    if call.route.method == "GET" or call.route.handler in _previewing:
        return
    names = [name for name in call.query if _normalize(name) in ("dryrun", "plan")]
    names += [name for name in DRY_RUN if name in call.body]
    if names and flag(call, *names):
        raise BadRequest("This endpoint does not support dry_run. Nothing was changed.")


def _values(call: Call, name: str) -> Iterator[object]:
    if call.body.get(name) is not None:
        yield call.body[name]
    if name in call.query:
        yield from call.request.query.getall(name, [call.query[name]])


def _boolean(name: str, value: object) -> bool:
    if isinstance(value, int) and value in (0, 1):
        return bool(value)
    parsed = _BOOLEANS.get(value.strip().lower()) if isinstance(value, str) else None
    if parsed is None:
        raise BadParameter(name, "must be true or false")
    return parsed


def _normalize(name: str) -> str:
    return "".join(filter(str.isalnum, name.lower()))


def resembles(name: str, intended: str) -> bool:
    """Whether a parameter's name is probably a misspelling or a synonym of another."""
    given, target = _normalize(name[:_NAME_MAX]), _normalize(intended)
    return (
        given.startswith(target)
        or given.endswith(target)
        or given in _OTHER_TOOLS.get(intended, ())
        or difflib.SequenceMatcher(None, given, target).ratio() >= _SIMILAR
    )
