"""The repository quota form."""

from __future__ import annotations

from hexhub.domain.catalog import quotas
from hexhub.domain.core.validation import NAME_LENGTH_MAX
from hexhub.errors import Invalid, NotFound
from hexhub.formats.configuration.sizes import describe_size, parse_size
from hexhub.http.call import Call
from hexhub.schema import Quota
from hexhub.sites.web.common import edit_forms, form_errors, lockouts
from hexhub.sites.web.common.form_pipelines import form_text

DIGITS_MAX = 9
NO_REPOSITORY = "Repository not found. Check the name."


def stored_fields(call: Call, repository: str) -> edit_forms.Fields:
    """Return a repository's limits as the form shows them."""
    quota = None
    if repository.isprintable() and len(repository) <= NAME_LENGTH_MAX:
        with call.hub.store.view() as view:
            quota = view.get(Quota, repository)
    size, packages = (quota.bytes, quota.packages) if quota else (None, None)
    return {
        "mebibytes": "" if size is None else f"{size}B" if size % 2**20 else str(size // 2**20),
        "packages": "" if packages is None else str(packages),
    }


async def put(call: Call) -> str:
    """Set a quota, or remove it if both limits are blank. Returns the outcome. Raises Invalid."""
    repository = form_text(call, "repository")
    stored = stored_fields(call, repository)
    if "edit" in call.body:
        edit_forms.merge(call, stored)
    size, packages = _size(call), _number(call, "packages")
    if "edit" not in call.body:
        if size is None and packages is None:
            raise Invalid({"mebibytes": "enter a size or a number of packages"})
        if any(
            value and form_text(call, name) not in ("", value) for name, value in stored.items()
        ):
            existing = f"/admin/repositories?edit={repository}#quota"
            edit_forms.confirm_replacement(call, f"{repository} already has a quota.", existing)
        call.body = dict(stored) | {name: value for name, value in call.body.items() if value}
        size, packages = _size(call), _number(call, "packages")
    is_removal = size is None and packages is None
    try:
        if is_removal:
            await call.hub.store.transact(quotas.remove, call.origin, repository, call.now)
        else:
            await lockouts.transact(
                call, quotas.put, call.origin, repository, size, packages, call.now
            )
    except NotFound as error:
        raise Invalid({"repository": f"{error}" if is_removal else NO_REPOSITORY}) from None
    form_errors.warn_of_digit_groups(form_text(call, "mebibytes"))
    return f"Quota of {repository} {'removed' if is_removal else 'saved'}."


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
