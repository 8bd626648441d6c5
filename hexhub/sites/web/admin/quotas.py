"""The repository quota form."""

from __future__ import annotations

from contextlib import suppress

from hexhub.domain.catalog import quotas
from hexhub.errors import Invalid, NotFound
from hexhub.formats.configuration.sizes import describe_size, parse_size
from hexhub.http.call import Call
from hexhub.sites.web.common import form_errors, lockouts
from hexhub.sites.web.common.form_pipelines import form_text

DIGITS_MAX = 9
NO_REPOSITORY = "Repository not found. Check the name."


async def put(call: Call) -> dict[str, str]:
    """Set a quota, or remove it if both limits are blank. Return errors by field."""
    repository, store = form_text(call, "repository"), call.hub.store
    try:
        size, packages = _size(call), _number(call, "packages")
        if size is None and packages is None:
            with suppress(NotFound):
                await store.transact(quotas.remove, call.origin, repository, call.now)
        else:
            await lockouts.transact(
                call, quotas.put, call.origin, repository, size, packages, call.now
            )
    except Invalid as error:
        return form_errors.field_messages(error.errors, bytes="mebibytes")
    except NotFound:
        return {"repository": NO_REPOSITORY}
    form_errors.warn_of_digit_groups(form_text(call, "mebibytes"))
    return {}


def _size(call: Call) -> int | None:
    """Parse the optional size. Raises Invalid."""
    typed = form_text(call, "mebibytes").strip()
    size = parse_size(typed, bare="M")
    if typed and size is None:
        raise Invalid({"mebibytes": f"must be a size {describe_size(bare='M')}"})
    if size and size > quotas.BYTES_MAX:
        raise Invalid({"mebibytes": "is too large (a bare number is in MiB)"})
    return size


def _number(call: Call, field: str) -> int | None:
    """Parse an optional integer field. Raises Invalid."""
    typed = form_text(call, field).strip()
    if not typed:
        return None
    if not typed.isascii() or not typed.isdigit() or len(typed) > DIGITS_MAX:
        raise Invalid({field: "must be a whole number"})
    return int(typed)
